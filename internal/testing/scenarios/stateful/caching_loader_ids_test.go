//go:build integration

package stateful_test

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A pooledID is used as a pointer, which the Loader cannot copy. A later request gives it another name.
type pooledID struct {
	mu   sync.Mutex // so that the race detector accepts this mistake
	name string
}

func (id *pooledID) get() string {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.name
}

func (id *pooledID) set(name string) {
	id.mu.Lock()
	defer id.mu.Unlock()
	id.name = name
}

// loaderOfPooledIDs returns a Loader whose query reads its ID after a second.
func loaderOfPooledIDs(c *harness.Cluster, key func(*pooledID) string) *slotmesh.Loader[*pooledID, string] {
	l, err := slotmesh.NewLoader(c.Client, slotmesh.LoaderOptions[*pooledID, string]{
		Key: key, TTL: time.Hour, LoadTimeout: time.Minute, Logger: slog.New(slog.DiscardHandler),
		Load: func(_ context.Context, ids []*pooledID) (map[*pooledID]string, error) {
			time.Sleep(time.Second)
			return map[*pooledID]string{ids[0]: "row of " + ids[0].get()}, nil
		},
	})
	require.NoError(c.T, err)
	return l
}

func TestLoadStoresNoRowUnderTheKeyOfAnotherID(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		l := loaderOfPooledIDs(c, (*pooledID).get)
		giveUpAndReuse := func(after time.Duration) {
			ctx, cancel := context.WithCancel(c.Context())
			time.AfterFunc(after, cancel)
			id := &pooledID{name: "ann"}
			_, _, err := l.GetOne(ctx, id)
			assert.ErrorIs(c.T, err, context.Canceled)
			id.set("bob")
		}
		// The caller with the latest deadline takes a failed load over. So the patient caller sees two loads fail.
		giveUpAndReuse(100 * time.Millisecond)
		c.Callers.Go(func() { pass(time.Millisecond); giveUpAndReuse(1500 * time.Millisecond) })
		for range 2 {
			row, _, err := l.GetOne(c.Context(), &pooledID{name: "ann"})
			require.NoError(c.T, err)
			require.Equal(c.T, "row of ann", row)
		}
	})
}

func TestKeyOfAPointerMayChangeWhileItsCallerWaits(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		l := loaderOfPooledIDs(c, func(id *pooledID) string { return time.Now().Format(time.TimeOnly) + id.get() })
		row, _, err := l.GetOne(c.Context(), &pooledID{name: "ann"})
		require.NoError(c.T, err)
		require.Equal(c.T, "row of ann", row)
	})
}

func TestKeyMayChangeAfterItsCallIfTheIDCannot(t *testing.T) {
	ids := map[string]any{"nil pointer": (*pooledID)(nil), "local time": time.Unix(1e9, 0), "network": netip.MustParsePrefix("127.0.0.0/8")}
	for name, id := range ids {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				l, err := slotmesh.NewLoader(c.Client, slotmesh.LoaderOptions[any, string]{
					Key: func(any) string { return time.Now().Format(time.TimeOnly) }, TTL: time.Hour, LoadTimeout: time.Minute,
					Load: func(_ context.Context, ids []any) (map[any]string, error) {
						time.Sleep(time.Second)
						return map[any]string{ids[0]: "row"}, nil
					},
				})
				require.NoError(c.T, err)
				_, _, err = l.GetOne(c.Within(100*time.Millisecond), id)
				require.ErrorIs(c.T, err, context.DeadlineExceeded)
				_, _, err = l.GetOne(c.Context(), id)
				require.NoError(c.T, err)
				require.EqualValues(c.T, 1, c.Client.Stats().Loader.Loads)
			})
		})
	}
}
