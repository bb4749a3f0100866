//go:build integration

package client_test

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A key can be a session token, and errors end up in logs.
func TestErrorsOfBatchesShowNoKey(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		const token = "s3cr3t"
		t, ctx, codec := c.T, c.Within(time.Minute), batch.JSONCodec[float64]{}
		text, missing, down := harness.KeyOn(0, token), harness.KeyOn(1, token), harness.KeyOn(2, token)
		require.NoError(t, c.Client.Set(ctx, text, "a", 0).Err())
		require.NoError(t, c.Faults.Kill(c.Masters()[2]))
		c.Faults.Fault(clustertest.Fault{
			Match: clustertest.Selector{Command: "touch"}, Kind: clustertest.Answer,
			Reply: "-ERR unknown command 'touch', with args beginning with: '" + text + "'\r\n",
		})
		loader, err := slotmesh.NewLoader(c.Client, slotmesh.LoaderOptions[string, float64]{
			Key: func(id string) string { return id }, TTL: time.Hour, RequireCache: true, Logger: slog.New(slog.DiscardHandler),
			Load: func(context.Context, []string) (map[string]float64, error) {
				return map[string]float64{missing: math.NaN()}, nil
			},
		})
		require.NoError(t, err)
		ctx = slotmesh.WithMaxWait(ctx, 0)
		errOf := func(_ any, err error) error { return err }
		nan := func(float64, bool) (float64, error) { return math.NaN(), nil }
		for name, err := range map[string]error{
			"MGet":            c.Client.MGet(ctx, text, down).Err(),
			"unknown command": errOf(batch.Touch(ctx, c.Client, []string{text})),
			"Native":          errOf(batch.MGet(ctx, c.Client, []string{text, missing}, batch.WithStrategy(batch.Native))),
			"MGetAs":          errOf(batch.MGetAs(ctx, c.Client, codec, []string{text})),
			"MSetAs":          errOf(batch.MSetAs(ctx, c.Client, codec, []batch.Item[float64]{{Key: text, TTL: 1}})),
			"JSONMSet":        errOf(batch.JSONMSet(ctx, c.Client, []batch.Document{{Key: text}})),
			"Loader, encode":  errOf(loader.Get(ctx, []string{missing})),
			"Loader, down":    errOf(loader.Get(ctx, []string{down})),
			"Invalidate":      loader.Invalidate(ctx, down),
			"Update, decode":  errOf(slotmesh.Update(ctx, c.Client, codec, text, 0, nan)),
			"Update, encode":  errOf(slotmesh.Update(ctx, c.Client, codec, missing, 0, nan)),
		} {
			require.Error(t, err, name)
			require.NotContains(t, err.Error(), token, name)
			if partial, ok := errors.AsType[*batch.PartialError](err); ok {
				require.Contains(t, partial.Failed[0].Key, token, name)
			}
		}
	})
}
