//go:build integration

package clustertest_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
)

// setKeys sets n keys in the first slot of the first master.
func setKeys(w *rawConn, n int) {
	w.t.Helper()
	for i := range n {
		w.expectOK(fmt.Sprintf("SET %s %d", keyOf(0, fmt.Sprint("k", i)), i))
	}
}

func TestMigrateMovesSlotWithKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{InMemory: true, Replicas: 1, Password: "secret"})
		from, to, third := c.Masters()[0], c.Masters()[1], c.Masters()[2]
		source, target, other := dialAuth(t, c, from), dialAuth(t, c, to), dialAuth(t, c, third)
		setKeys(source, 250)
		source.expect(":1", "EXPIRE "+keyOf(0, "k7")+" 100")
		time.Sleep(time.Second) // virtual time: no real delay

		require.NoError(t, c.Migrate(t.Context(), slotOf(0), to))
		source.expect(":0", "CLUSTER COUNTKEYSINSLOT 0")
		target.expect(":250", "CLUSTER COUNTKEYSINSLOT 0")
		target.expect("$3 249", "GET "+keyOf(0, "k249"))
		target.expect(":99000", "PTTL "+keyOf(0, "k7"))
		target.expect(":-1", "PTTL "+keyOf(0, "k8"))
		for _, w := range []*rawConn{source, other} {
			w.expect(moved(0, to), "GET "+keyOf(0, "k0"))
		}
		for _, addr := range c.Addrs()[3:] {
			dialAuth(t, c, addr).expect(moved(0, to), "GET "+keyOf(0, "k0"))
		}
		owner, err := c.Owner(t.Context(), slotOf(0))
		require.NoError(t, err)
		require.Equal(t, to, owner)

		before := len(c.Events())
		require.NoError(t, c.Migrate(t.Context(), slotOf(0), to), "it is there already")
		require.Len(t, c.Events(), before)
		require.NoError(t, c.Migrate(t.Context(), slotOf(0), from), "and back")
		source.expect("$1 0", "GET "+keyOf(0, "k0"))
		target.expect(moved(0, from), "GET "+keyOf(0, "k0"))
	})
}

// dialAuth connects to a node whose password is "secret", and authenticates.
func dialAuth(t *testing.T, c *clustertest.Cluster, addr string) *rawConn {
	t.Helper()
	w := dial(t, c, addr)
	w.expectOK("AUTH secret")
	return w
}

func TestOpenSlotAnswersAsk(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{InMemory: true})
	ctx := t.Context()
	from, to, third := c.Masters()[0], c.Masters()[1], c.Masters()[2]
	source, target := dial(t, c, from), dial(t, c, to)
	setKeys(source, 3)
	require.NoError(t, c.BeginMigration(ctx, slotOf(0), to))
	require.ErrorContains(t, c.BeginMigration(ctx, slotOf(0), third), "is open already")
	require.ErrorContains(t, c.Migrate(ctx, slotOf(0), third), "is open", "it would go elsewhere")

	source.expect("$1 0", "GET "+keyOf(0, "k0"))
	source.expect(ask(0, to), "GET "+keyOf(0, "none"))
	target.expect(moved(0, from), "GET "+keyOf(0, "none"))
	target.expectOK("ASKING", "SET "+keyOf(0, "fresh")+" v")
	dial(t, c, third).expect(moved(0, from), "GET "+keyOf(0, "none"))

	for _, step := range []struct{ n, moved, left int }{{0, 0, 3}, {1, 1, 2}, {-1, 2, 0}, {5, 0, 0}} {
		n, err := c.MoveKeys(ctx, slotOf(0), step.n)
		require.NoError(t, err)
		require.Equal(t, step.moved, n)
		source.expect(fmt.Sprint(":", step.left), "CLUSTER COUNTKEYSINSLOT 0")
	}
	target.expect(":4", "CLUSTER COUNTKEYSINSLOT 0")
	source.expect(ask(0, to), "GET "+keyOf(0, "k0"))
	target.expect(moved(0, from), "GET "+keyOf(0, "k0"))

	require.NoError(t, c.FinishMigration(ctx, slotOf(0)))
	source.expect(moved(0, to), "GET "+keyOf(0, "k0"))
	target.expect("$1 0", "GET "+keyOf(0, "k0"))
	_, err := c.MoveKeys(ctx, slotOf(0), 1)
	require.ErrorContains(t, err, "is not open")
	require.ErrorContains(t, c.FinishMigration(ctx, slotOf(0)), "is not open")
}

func TestMigrateFinishesAnOpenSlot(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{InMemory: true})
	from, to := c.Masters()[0], c.Masters()[1]
	setKeys(dial(t, c, from), 3)
	require.NoError(t, c.BeginMigration(t.Context(), slotOf(0), to))
	require.NoError(t, c.Migrate(t.Context(), slotOf(0), to))
	dial(t, c, to).expect(":3", "CLUSTER COUNTKEYSINSLOT 0")
}

func TestMigrationContinuesAfterFailoverOfSource(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{InMemory: true, Replicas: 1})
	ctx, to := t.Context(), c.Masters()[1]
	setKeys(dial(t, c, c.Masters()[0]), 3)
	require.NoError(t, c.BeginMigration(ctx, slotOf(0), to))
	n, err := c.MoveKeys(ctx, slotOf(0), 1)
	require.NoError(t, err)
	require.Equal(t, 1, n)
	require.NoError(t, c.Promote(ctx, c.Addrs()[3]))
	require.NoError(t, c.FinishMigration(ctx, slotOf(0)))
	dial(t, c, to).expect(":3", "CLUSTER COUNTKEYSINSLOT 0")
	for _, addr := range []string{c.Masters()[0], c.Addrs()[3], c.Masters()[2]} {
		dial(t, c, addr).expect(moved(0, to), "GET "+keyOf(0, "k0"))
	}
}

func TestImpossibleMigrationChangesNothing(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{InMemory: true, Replicas: 1})
	from, to := c.Masters()[0], c.Masters()[1]
	done, cancel := context.WithCancel(t.Context())
	cancel()
	try := func(why, text string, ctx context.Context, slot uint16, to string) {
		t.Helper()
		require.ErrorContains(t, c.Migrate(ctx, slot, to), text, why)
	}
	try("a replica", "ERR", t.Context(), slotOf(0), c.Addrs()[4])
	try("no such slot", "slot 16384", t.Context(), 16384, to)
	try("no such slot", "slot 65535", t.Context(), 65535, to)
	try("the context is done", "context canceled", done, slotOf(0), to)
	require.ErrorContains(t, c.BeginMigration(t.Context(), slotOf(0), from), "already the owner")

	require.NoError(t, c.Pause(to))
	try("the target is paused", to, t.Context(), slotOf(0), to)
	require.NoError(t, c.Resume(to))
	require.NoError(t, c.Kill(to))
	try("the target is down", to+" is down", t.Context(), slotOf(0), to)
	require.NoError(t, c.Kill(from))
	try("the owner is down", "slot 0", t.Context(), slotOf(0), c.Masters()[2])

	require.NoError(t, c.Restart(t.Context(), from))
	require.NoError(t, c.Restart(t.Context(), to))
	dial(t, c, from).expectOK("SET " + keyOf(0, "k") + " v")
	dial(t, c, to).expect(moved(0, from), "GET "+keyOf(0, "k"))
}

func TestClientsSeeEveryKeyDuringMigration(t *testing.T) {
	eachClient(t, func(t *testing.T, connect newClient) {
		c := clustertest.Start(t, clustertest.Config{InMemory: true})
		ctx, client := t.Context(), connect(t, c)
		n := int64(0)
		incr := func() {
			t.Helper()
			n++
			require.Equal(t, n, client.Incr(ctx, keyOf(0, "n")).Val())
			require.NoError(t, client.Set(ctx, keyOf(0, fmt.Sprint("new", n)), n, 0).Err())
		}
		incr()
		for i := range 6 {
			require.NoError(t, c.BeginMigration(ctx, slotOf(0), c.Masters()[(i+1)%3]))
			incr()
			_, err := c.MoveKeys(ctx, slotOf(0), 1)
			require.NoError(t, err)
			incr()
			require.NoError(t, c.FinishMigration(ctx, slotOf(0)))
			incr()
		}
		for i := range n {
			key := keyOf(0, fmt.Sprint("new", i+1))
			require.Equal(t, fmt.Sprint(i+1), client.Get(ctx, key).Val(), key)
		}
	})
}
