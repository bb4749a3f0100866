package view_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

const (
	served       = ""
	movedBar     = "-MOVED 5061 127.0.0.1:7001\r\n"
	movedFoo     = "-MOVED 12182 127.0.0.1:7002\r\n"
	askBar       = "-ASK 5061 127.0.0.1:7002\r\n"
	tryAgain     = "-TRYAGAIN Multiple keys request during rehashing of slot\r\n"
	crossSlot    = "-CROSSSLOT Keys in request don't hash to the same slot\r\n"
	unserved     = "-CLUSTERDOWN Hash slot not served\r\n"
	down         = "-CLUSTERDOWN The cluster is down\r\n"
	downReadOnly = "-CLUSTERDOWN The cluster is down and only accepts read commands\r\n"
)

// A decideCase is a query and the expected reply.
type decideCase struct {
	name  string
	query view.Query
	want  string
}

func checkDecisions(t *testing.T, v *view.View, questions []decideCase) {
	t.Helper()
	for _, q := range questions {
		d := v.Decide(&q.query)
		require.Equal(t, q.want == served, d.Kind == view.Serve, q.name)
		require.Equal(t, q.want, string(v.AppendError(nil, d)), q.name)
	}
}

func byteSlices(names ...string) [][]byte {
	var keys [][]byte
	for _, name := range names {
		keys = append(keys, []byte(name))
	}
	return keys
}

// existing builds a Query.Exists function for a node that has only the given keys.
func existing(names ...string) func([]byte) bool {
	return func(key []byte) bool {
		return slices.Contains(names, string(key))
	}
}

// migratingBar returns the view of node A. The slot of the key "bar" is migrating from A to B.
func migratingBar(t *testing.T) *view.View {
	v := clusterOf(nodeA)
	require.NoError(t, v.SetMigrating(slotBar, nodeB.ID))
	return v
}

// importingBar returns the view of node B, which is importing the slot of the key "bar" from
// A.
func importingBar(t *testing.T) *view.View {
	v := clusterOf(nodeB)
	require.NoError(t, v.SetImporting(slotBar, nodeA.ID))
	return v
}

// withoutSlot1 returns the view of node A in a cluster that is down, because slot 1 has no
// owner.
func withoutSlot1(t *testing.T, change func(*view.Settings)) *view.View {
	v := clusterOf(nodeA)
	require.NoError(t, v.DelSlots(1))
	s := v.Settings()
	change(&s)
	v.SetSettings(s)
	return v
}

func TestRule1CommandsWithoutKeysAreServed(t *testing.T) {
	require.Equal(t, view.Decision{}, view.New(nodeA).Decide(&view.Query{Write: true}), "cluster down")
	require.Equal(t, view.Decision{}, clusterOf(nodeR).Decide(&view.Query{Write: true}))
}

func TestRule2SettingsDecideWhileClusterIsDown(t *testing.T) {
	bar := byteSlices("bar")
	checkDecisions(t, withoutSlot1(t, func(*view.Settings) {}), []decideCase{
		{"read", view.Query{Keys: bar}, down},
		{"write", view.Query{Keys: bar, Write: true}, down},
		{"of another node", view.Query{Keys: byteSlices("foo")}, down},
		{"sharded pub/sub", view.Query{Keys: bar, ShardPubSub: true}, served},
	})
	checkDecisions(t, withoutSlot1(t, func(s *view.Settings) { s.AllowReadsWhenDown = true }), []decideCase{
		{"allowed read", view.Query{Keys: bar}, served},
		{"write, reads allowed", view.Query{Keys: bar, Write: true}, downReadOnly},
		{"EXEC is no write itself", view.Query{Keys: bar, QueuedWrite: true}, served},
		{"allowed read of another node", view.Query{Keys: byteSlices("foo")}, movedFoo},
		{"sharded pub/sub, reads allowed", view.Query{Keys: bar, ShardPubSub: true}, served},
	})
	checkDecisions(t, withoutSlot1(t, func(s *view.Settings) { s.AllowPubSubShardWhenDown, s.AllowReadsWhenDown = false, true }), []decideCase{
		{"sharded pub/sub refused", view.Query{Keys: bar, ShardPubSub: true}, down},
		{"read beside it", view.Query{Keys: bar}, served},
	})
	checkDecisions(t, withoutSlot1(t, func(s *view.Settings) { s.RequireFullCoverage = false }), []decideCase{
		{"not down at all", view.Query{Keys: bar, Write: true}, served},
	})
}

func TestRule3MigrateIsServedInMovingSlot(t *testing.T) {
	migrate := view.Query{Keys: byteSlices("bar", "{bar}2"), Write: true, Migrate: true, Exists: existing("bar")}
	checkDecisions(t, migratingBar(t), []decideCase{{"migrating", migrate, served}})
	checkDecisions(t, importingBar(t), []decideCase{{"importing", migrate, served}})
	checkDecisions(t, clusterOf(nodeB), []decideCase{{"closed", migrate, movedBar}})
}

func TestRule4MigratingSlotAnswersAsk(t *testing.T) {
	here := existing("bar", "{bar}2")
	checkDecisions(t, migratingBar(t), []decideCase{
		{"here", view.Query{Keys: byteSlices("bar"), Exists: here}, served},
		{"all here", view.Query{Keys: byteSlices("bar", "{bar}2"), Exists: here}, served},
		{"gone", view.Query{Keys: byteSlices("{bar}x"), Exists: here}, askBar},
		{"all gone", view.Query{Keys: byteSlices("{bar}x", "{bar}y"), Exists: here}, askBar},
		{"gone, to be written", view.Query{Keys: byteSlices("{bar}x"), Write: true, Exists: here}, askBar},
		{"some gone", view.Query{Keys: byteSlices("bar", "{bar}x"), Exists: here}, tryAgain},
		{"gone, with ASKING", view.Query{Keys: byteSlices("{bar}x"), Asking: true, Exists: here}, askBar},
		{"channels are no keys", view.Query{Keys: byteSlices("{bar}x"), ShardPubSub: true}, served},
		{"another slot of mine is closed", view.Query{Keys: byteSlices("b")}, served},
	})
}

func TestRule5ImportingSlotServesAfterAsking(t *testing.T) {
	here := existing("bar", "{bar}2")
	checkDecisions(t, importingBar(t), []decideCase{
		{"without ASKING", view.Query{Keys: byteSlices("bar"), Exists: here}, movedBar},
		{"with ASKING", view.Query{Keys: byteSlices("bar"), Asking: true, Exists: here}, served},
		{"one key, not here", view.Query{Keys: byteSlices("{bar}x"), Asking: true, Exists: here}, served},
		{"several, all here", view.Query{Keys: byteSlices("bar", "{bar}2"), Asking: true, Exists: here}, served},
		{"several, one not here", view.Query{Keys: byteSlices("bar", "{bar}x"), Asking: true, Exists: here}, tryAgain},
		{"several, none here", view.Query{Keys: byteSlices("{bar}x", "{bar}y"), Asking: true, Exists: here}, tryAgain},
		{"channels", view.Query{Keys: byteSlices("{bar}x", "{bar}y"), Asking: true, ShardPubSub: true}, served},
		{"channels without ASKING", view.Query{Keys: byteSlices("{bar}x"), ShardPubSub: true}, movedBar},
	})
	checkDecisions(t, clusterOf(nodeB), []decideCase{
		{"ASKING for a closed slot", view.Query{Keys: byteSlices("bar"), Asking: true}, movedBar},
	})
}

func TestRule6ReplicaServesReadsAfterReadOnly(t *testing.T) {
	checkDecisions(t, clusterOf(nodeR), []decideCase{
		{"without READONLY", view.Query{Keys: byteSlices("bar")}, movedBar},
		{"read", view.Query{Keys: byteSlices("bar"), ReadOnly: true}, served},
		{"write", view.Query{Keys: byteSlices("bar"), ReadOnly: true, Write: true}, movedBar},
		{"EXEC of a write", view.Query{Keys: byteSlices("bar"), ReadOnly: true, QueuedWrite: true}, movedBar},
		{"of another master", view.Query{Keys: byteSlices("foo"), ReadOnly: true}, movedFoo},
		{"sharded pub/sub needs no READONLY", view.Query{Keys: byteSlices("bar"), ShardPubSub: true}, served},
		{"sharded pub/sub of another master", view.Query{Keys: byteSlices("foo"), ShardPubSub: true}, movedFoo},
	})
	checkDecisions(t, clusterOf(nodeB), []decideCase{
		{"READONLY on a master", view.Query{Keys: byteSlices("bar"), ReadOnly: true}, movedBar},
	})
}

func TestRule7OwnerServes(t *testing.T) {
	checkDecisions(t, clusterOf(nodeA), []decideCase{
		{"mine", view.Query{Keys: byteSlices("bar"), Write: true}, served},
		{"another's", view.Query{Keys: byteSlices("foo")}, movedFoo},
	})
}

func TestCrossSlotComesBeforeDown(t *testing.T) {
	checkDecisions(t, withoutSlot1(t, func(*view.Settings) {}), []decideCase{
		{"down", view.Query{Keys: byteSlices("bar", "foo")}, crossSlot},
		{"mine both", view.Query{Keys: byteSlices("bar", "b")}, crossSlot},
	})
}

func TestUnservedComesBeforeCrossSlot(t *testing.T) {
	v := clusterOf(nodeA)
	require.NoError(t, v.DelSlots(slotBar))
	checkDecisions(t, v, []decideCase{
		{"first unassigned", view.Query{Keys: byteSlices("bar", "foo")}, unserved},
		{"second unassigned", view.Query{Keys: byteSlices("foo", "bar")}, crossSlot},
	})
}

// The first two keys alone would cause TRYAGAIN. The third key is in another slot, so the reply is CROSSSLOT.
func TestCrossSlotComesBeforeTryAgain(t *testing.T) {
	checkDecisions(t, migratingBar(t), []decideCase{
		{"third key", view.Query{Keys: byteSlices("bar", "{bar}x", "foo"), Exists: existing("bar")}, crossSlot},
	})
}

func TestTheSameKeyTwiceIsOneKey(t *testing.T) {
	checkDecisions(t, importingBar(t), []decideCase{
		{"repeated", view.Query{Keys: byteSlices("{bar}x", "{bar}x"), Asking: true, Exists: existing()}, served},
		{"and another", view.Query{Keys: byteSlices("{bar}x", "{bar}x", "bar"), Asking: true, Exists: existing()}, tryAgain},
	})
}

// For EXEC, the View decides based on the keys of all commands in the transaction.
func TestExecIsDecidedByAllQueuedKeys(t *testing.T) {
	checkDecisions(t, clusterOf(nodeA), []decideCase{
		{"one slot", view.Query{Keys: byteSlices("bar", "{bar}2"), QueuedWrite: true}, served},
		{"two slots of mine", view.Query{Keys: byteSlices("bar", "b"), QueuedWrite: true}, crossSlot},
	})
}

func TestExistsIsCalledOnlyForMovingSlots(t *testing.T) {
	q := view.Query{Keys: byteSlices("b"), Exists: func([]byte) bool { panic("asked") }}
	require.Equal(t, view.Decision{}, migratingBar(t).Decide(&q))
}

func TestRecheckBlockedClient(t *testing.T) {
	type args struct {
		key            string
		readOnly, read bool
	}
	check := func(v *view.View, a args, want string) {
		t.Helper()
		d := v.RecheckBlocked([]byte(a.key), a.readOnly, a.read)
		require.Equal(t, want, string(v.AppendError(nil, d)))
	}
	a := clusterOf(nodeA)
	check(a, args{key: "bar"}, served)
	check(a, args{key: "foo"}, movedFoo)

	check(importingBar(t), args{key: "bar"}, served)

	r := clusterOf(nodeR)
	check(r, args{"bar", true, true}, served)
	check(r, args{"bar", true, false}, movedBar)
	check(r, args{"bar", false, true}, movedBar)
	check(r, args{"foo", true, true}, movedFoo)

	uncovered := withoutSlot1(t, func(s *view.Settings) { s.RequireFullCoverage = false })
	require.NoError(t, uncovered.DelSlots(slotBar))
	check(uncovered, args{key: "bar"}, unserved)
	require.NoError(t, uncovered.SetImporting(slotBar, nodeB.ID))
	check(uncovered, args{key: "bar"}, served)

	check(withoutSlot1(t, func(s *view.Settings) { s.AllowReadsWhenDown = true }), args{"bar", false, true}, down)
}

func TestRedirectionsNameTheEndpoint(t *testing.T) {
	for _, test := range []struct {
		endpoint       view.EndpointType
		ip, host, want string
	}{
		{view.IP, "127.0.0.1", "b.example", "-MOVED 12182 127.0.0.1:7002\r\n"},
		{view.IP, "", "", "-MOVED 12182 :7002\r\n"},
		{view.Hostname, "127.0.0.1", "b.example", "-MOVED 12182 b.example:7002\r\n"},
		{view.Hostname, "127.0.0.1", "", "-MOVED 12182 ?:7002\r\n"},
		{view.Unknown, "127.0.0.1", "b.example", "-MOVED 12182 :7002\r\n"},
	} {
		v := clusterOf(nodeA)
		b := node(t, v, nodeB.ID)
		b.IP, b.Hostname = test.ip, test.host
		s := v.Settings()
		s.Endpoint = test.endpoint
		v.SetSettings(s)
		d := v.Decide(&view.Query{Keys: byteSlices("foo")})
		require.Equal(t, test.want, string(v.AppendError(nil, d)))
		d.Kind = view.Ask
		require.Equal(t, "-ASK"+test.want[len("-MOVED"):], string(v.AppendError(nil, d)))
	}
}

func TestDecideAllocatesNothing(t *testing.T) {
	v := migratingBar(t)
	args := byteSlices("GET", "user:1000")
	q := view.Query{Exists: existing("bar")}
	dst := make([]byte, 0, 64)
	require.Zero(t, testing.AllocsPerRun(100, func() {
		q.Keys = args[1:]
		dst = v.AppendError(dst[:0], v.Decide(&q))
	}))
}

func BenchmarkDecide(b *testing.B) {
	for _, bb := range []struct{ name, key string }{
		{"served", "bar"}, {"moved", "foo"}, {"long", "user:{1000}:followers:of:the:month"},
	} {
		b.Run(bb.name, func(b *testing.B) {
			v := clusterOf(nodeA)
			q := view.Query{Keys: byteSlices(bb.key)}
			b.ReportAllocs()
			for b.Loop() {
				v.Decide(&q)
			}
		})
	}
}
