package stateful_test

import (
	"context"
	"log/slog"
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

// A time.Time has a pointer, which is nil in UTC.
func TestKeyOfAnIDWithANilPointerMayChangeAfterItsCall(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		l, err := slotmesh.NewLoader(c.Client, slotmesh.LoaderOptions[time.Time, string]{
			Key: func(time.Time) string { return time.Now().Format(time.TimeOnly) }, TTL: time.Hour, LoadTimeout: time.Minute,
			Load: func(_ context.Context, days []time.Time) (map[time.Time]string, error) {
				time.Sleep(time.Second)
				return map[time.Time]string{days[0]: "row"}, nil
			},
		})
		require.NoError(c.T, err)
		day := time.Now().UTC()
		_, _, err = l.GetOne(c.Within(100*time.Millisecond), day)
		require.ErrorIs(c.T, err, context.DeadlineExceeded)
		_, _, err = l.GetOne(c.Context(), day)
		require.NoError(c.T, err)
		require.EqualValues(c.T, 1, c.Client.Stats().Loader.Loads)
	})
}
