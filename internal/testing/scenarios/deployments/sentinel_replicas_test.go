//go:build integration

package deployments_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

const members = 3000

// startWithTwoReplicas returns servers with 3000 keys, one of which is the set "set" with as many members.
func startWithTwoReplicas(t *testing.T) (m monitored, replicaOnly func() *slotmesh.Client) {
	m = monitored{realcluster.Start(t, realcluster.Config{Sentinels: 1, Replicas: 2, NodeTimeout: time.Hour}), t}
	m.do(m.Masters()[0], "eval", "for i = 1, ARGV[1] do redis.call('sadd', 'set', 'm' .. i); if i > 1 then redis.call('set', i, 1) end end return 1", 0, members)
	for _, addr := range m.Addrs()[1:3] {
		m.eventually("the replica has the data", func() bool { return m.do(addr, "dbsize") == int64(members) })
	}
	return m, func() *slotmesh.Client {
		o := m.options()
		o.ReplicaOnly = true
		client := slotmesh.NewFailoverClient(o)
		t.Cleanup(func() { _ = client.Close() })
		m.eventually("two replicas", func() bool { return client.Refresh(within(t)) == nil && len(client.SlotMap().Nodes()) == 3 })
		return client
	}
}

// restartReplica restarts a replica and waits until it has the data. The server comes back as a master, which Sentinel
// would mend only after 20 seconds.
func (m monitored) restartReplica(addr string) {
	m.t.Helper()
	ctx := within(m.t)
	require.NoError(m.t, m.Restart(ctx, addr))
	host, port, _ := strings.Cut(m.Masters()[0], ":")
	m.do(addr, "replicaof", host, port)
	m.eventually("the replica is back", func() bool { size, _ := m.Do(ctx, addr, "dbsize"); return size == int64(members) })
}

func (m monitored) hasRun(addr, name string) bool {
	return strings.Contains(m.do(addr, "info", "commandstats").(string), "cmdstat_"+name+":")
}

func TestReplicaOnlyClientReadsWithoutTheMaster(t *testing.T) {
	t.Parallel()
	m, replicaOnly := startWithTwoReplicas(t)
	ctx, clients := within(t), []*slotmesh.Client{replicaOnly(), replicaOnly()}
	client, master := clients[0], m.Masters()[0]
	scans := map[string]func(c *slotmesh.Client, cursor uint64) *redis.ScanCmd{
		"scan":  func(c *slotmesh.Client, cursor uint64) *redis.ScanCmd { return c.Scan(ctx, cursor, "", 100) },
		"sscan": func(c *slotmesh.Client, cursor uint64) *redis.ScanCmd { return c.SScan(ctx, "set", cursor, "", 100) },
	}
	scanAll := func(name string, afterPage func()) (all []string) {
		for page, cursor := 0, uint64(0); page == 0 || cursor != 0; page++ {
			found, next, err := scans[name](clients[page%2], cursor).Result()
			require.NoError(t, err)
			require.Less(t, page, 500, "the scan keeps starting again")
			all, cursor = append(all, found...), next
			afterPage()
		}
		return all
	}
	for name := range scans {
		require.Len(t, scanAll(name, func() {}), members, "%s stays at one replica, even from client to client", name)
	}
	read := func() {
		require.NoError(t, client.Ping(ctx).Err())
		require.Len(t, client.Keys(ctx, "*").Val(), members)
		require.EqualValues(t, members, client.DBSize(ctx).Val())
		require.NoError(t, client.RandomKey(ctx).Err())
		tx := client.TxPipeline()
		tx.Ping(ctx)
		size := tx.SCard(ctx, "set")
		_, err := tx.Exec(ctx)
		require.NoError(t, err)
		require.EqualValues(t, members, size.Val())
	}
	read()
	for _, name := range []string{"scan", "sscan", "keys", "dbsize", "randomkey"} {
		require.False(t, m.hasRun(master, name), name)
	}
	require.True(t, m.hasRun(master, "scard"), "a transaction prefers the master")
	_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { p.Get(ctx, "2"); return p.Set(ctx, "2", "written", 0).Err() })
	require.NoError(t, err)
	require.Equal(t, "written", m.do(master, "get", "2"))

	for name := range scans {
		for _, addr := range m.Addrs()[1:3] {
			m.do(addr, "config", "resetstat")
		}
		var killed string
		all := scanAll(name, func() {
			if killed == "" {
				killed = m.Addrs()[1+slices.IndexFunc(m.Addrs()[1:3], func(addr string) bool { return m.hasRun(addr, name) })]
				require.NoError(t, m.Kill(killed))
			}
		})
		slices.Sort(all)
		require.Len(t, slices.Compact(all), members, "%s starts again if its replica is gone", name)
		m.restartReplica(killed)
	}
	require.NoError(t, m.Kill(master))
	read()
}

func TestScanInsideAScriptStaysAtOneReplica(t *testing.T) {
	t.Parallel()
	_, replicaOnly := startWithTwoReplicas(t)
	ctx, client, found := within(t), replicaOnly(), make(map[any]bool)
	for page, cursor := 0, any("0"); page == 0 || cursor != "0"; page++ {
		var scan *redis.Cmd
		read := func(c redis.Cmdable) {
			require.NoError(t, c.SCard(ctx, "set").Err())
			scan = c.EvalRO(ctx, "return redis.call('sscan', KEYS[1], ARGV[1], 'count', 100)", []string{"set"}, cursor)
		}
		if page%2 == 0 {
			read(client)
			require.NoError(t, client.Refresh(ctx))
		} else {
			_, _ = client.Pipelined(ctx, func(p redis.Pipeliner) error { read(p); return nil })
		}
		reply, err := scan.Slice()
		if redis.HasErrorPrefix(err, "unknown command") {
			t.Skip("the server has no EVAL_RO: set SLOTMESH_SERVER to Redis 7.0 or later")
		}
		require.NoError(t, err)
		cursor = reply[0]
		for _, member := range reply[1].([]any) {
			found[member] = true
		}
	}
	require.Equal(t, members, len(found))
}

func TestScriptsThatOverlapUseAllReplicas(t *testing.T) {
	t.Parallel()
	m, replicaOnly := startWithTwoReplicas(t)
	ctx, client := within(t), replicaOnly()
	script := func(c redis.Cmdable) error { return c.EvalRO(ctx, "return 1", []string{"2"}).Err() }
	if err := script(client); redis.HasErrorPrefix(err, "unknown command") {
		t.Skip("the server has no EVAL_RO: set SLOTMESH_SERVER to Redis 7.0 or later")
	}
	var waiting sync.WaitGroup
	waiting.Go(func() {
		_, _ = client.Pipelined(ctx, func(p redis.Pipeliner) error {
			p.XRead(ctx, &redis.XReadArgs{Streams: []string{"events", "$"}})
			return script(p)
		})
	})
	m.eventually("the first call waits", func() bool {
		return slices.ContainsFunc(m.Addrs()[1:3], func(addr string) bool {
			return strings.Contains(m.do(addr, "info", "clients").(string), "blocked_clients:1")
		})
	})
	m.eventually("both replicas have run a script", func() bool {
		return script(client) == nil && m.hasRun(m.Addrs()[1], "eval_ro") && m.hasRun(m.Addrs()[2], "eval_ro")
	})
	require.NoError(t, client.Close())
	waiting.Wait()
}

func TestReadOnlyScriptMovesToAnotherReplica(t *testing.T) {
	t.Parallel()
	m, replicaOnly := startWithTwoReplicas(t)
	ctx, client := within(t), replicaOnly()
	script := func() error { return client.EvalRO(ctx, "return redis.call('get', KEYS[1])", []string{"2"}).Err() }
	if err := script(); redis.HasErrorPrefix(err, "unknown command") {
		t.Skip("the server has no EVAL_RO: set SLOTMESH_SERVER to Redis 7.0 or later")
	}
	cut := m.Addrs()[1+slices.IndexFunc(m.Addrs()[1:3], func(addr string) bool { return m.hasRun(addr, "eval_ro") })]
	for _, setting := range [][]any{{"replica-serve-stale-data", "no"}, {"masteruser", "nobody"}, {"masterauth", "wrong"}} {
		m.do(cut, append([]any{"config", "set"}, setting...)...)
	}
	m.do(cut, "client", "kill", "type", "master")
	for range 4 {
		require.NoError(t, script())
	}
	require.Contains(t, m.do(cut, "info", "errorstats"), "MASTERDOWN")
}

func TestScriptLoadNeedsNoSentinelAndWorksInATransaction(t *testing.T) {
	t.Parallel()
	m := startMonitored(t, 1, "")
	ctx, client := within(t), m.connect()
	require.NoError(t, m.Pause(m.Sentinels()[0]))
	for i, transaction := range []func(func(redis.Pipeliner) error) error{
		func(f func(redis.Pipeliner) error) error { _, err := client.TxPipelined(ctx, f); return err },
		func(f func(redis.Pipeliner) error) error {
			return client.Watch(ctx, func(tx *redis.Tx) error { _, err := tx.TxPipelined(ctx, f); return err }, "k")
		},
	} {
		source := fmt.Sprint("return ", i)
		call := func(c redis.Cmdable) *redis.Cmd { return c.EvalSha(ctx, redis.NewScript(source).Hash(), []string{"k"}) }
		require.NoError(t, transaction(func(p redis.Pipeliner) error {
			p.ScriptLoad(ctx, source)
			return call(p).Err()
		}))
		m.do(m.Masters()[0], "script", "flush")
		require.EqualValues(t, i, call(client).Val(), "the client has remembered the script")
	}
	require.NoError(t, m.Resume(m.Sentinels()[0]))
}

func TestScriptLoadAsksNoSentinel(t *testing.T) {
	integration.RequireEmbedded(t)
	synctest.Test(t, func(t *testing.T) {
		servers := clustertest.Start(t, clustertest.Config{Sentinels: 1, Replicas: 1, InMemory: true})
		client := servers.Client(t, func(o *slotmesh.Options) { o.RefreshInterval = -1 })
		require.NoError(t, client.Set(t.Context(), "k", 1, 0).Err())
		time.Sleep(time.Minute) // a client of a cluster would load so old a slot map before the command
		loads := client.Stats().Refreshes
		require.NoError(t, client.ScriptLoad(t.Context(), "return 2").Err())
		require.Equal(t, loads, client.Stats().Refreshes)
	})
}

func TestSetScanStartsAgainAfterItsReplicaHasRestarted(t *testing.T) {
	t.Parallel()
	m, replicaOnly := startWithTwoReplicas(t)
	ctx, seen, n := within(t), map[string]bool{}, 0
	scan := replicaOnly().SScan(ctx, "set", 0, "", 100).Iterator()
	for member := range scan.Vals(ctx) {
		seen[member] = true
		if n++; n != members/2 {
			continue
		}
		for _, addr := range m.Addrs()[1:3] {
			m.restartReplica(addr)
		}
	}
	require.NoError(t, scan.Err())
	require.Len(t, seen, members)
}

func TestScanInAPipelineSeesItsWrite(t *testing.T) {
	t.Parallel()
	m, replicaOnly := startWithTwoReplicas(t)
	ctx, p := within(t), replicaOnly().Pipeline()
	for _, addr := range m.Addrs()[1:3] {
		m.do(addr, "client", "pause", time.Minute.Milliseconds(), "write") // so it applies nothing from its master
	}
	p.SAdd(ctx, "new", "member")
	scan := p.SScan(ctx, "new", 0, "", 10)
	_, err := p.Exec(ctx)
	require.NoError(t, err)
	found, _ := scan.Val()
	require.Equal(t, []string{"member"}, found)
}

// A page that is sent with a write, in a transaction or in Watch runs on the master, and so must the pages after it.
func TestScanMissesNothingIfSomePagesRunOnTheMaster(t *testing.T) {
	t.Parallel()
	_, replicaOnly := startWithTwoReplicas(t)
	ctx, client := within(t), replicaOnly()
	withWrite := func(page func(redis.Cmdable)) error {
		_, err := client.Pipelined(ctx, func(p redis.Pipeliner) error { p.Incr(ctx, "2"); page(p); return nil })
		return err
	}
	watch := func(page func(redis.Cmdable)) error {
		return client.Watch(ctx, func(tx *redis.Tx) error { page(tx); return nil }, "set")
	}
	var inWatch bool
	for where, onMaster := range map[string]func(page func(redis.Cmdable)) error{
		"with a write": withWrite,
		"in Watch, after one with a write": func(page func(redis.Cmdable)) error {
			if inWatch = !inWatch; inWatch {
				return watch(page)
			}
			return withWrite(page)
		},
		"in Watch": watch,
		"in a transaction": func(page func(redis.Cmdable)) error {
			_, err := client.TxPipelined(slotmesh.WithReadFrom(ctx, slotmesh.ReadMaster), func(p redis.Pipeliner) error { page(p); return nil })
			return err
		},
	} {
		for name, scan := range map[string]func(c redis.Cmdable, cursor uint64) *redis.ScanCmd{
			"SCAN":  func(c redis.Cmdable, cursor uint64) *redis.ScanCmd { return c.Scan(ctx, cursor, "", 100) },
			"SSCAN": func(c redis.Cmdable, cursor uint64) *redis.ScanCmd { return c.SScan(ctx, "set", cursor, "", 100) },
		} {
			for _, first := range []int{0, 2} {
				seen := map[string]bool{}
				for n, cursor := 0, uint64(0); n == 0 || cursor != 0; n++ {
					require.Less(t, n, members, "%s %s does not end", name, where)
					var cmd *redis.ScanCmd
					if page := func(c redis.Cmdable) { cmd = scan(c, cursor) }; n%3 == first {
						require.NoError(t, onMaster(page), "%s %s", name, where)
					} else {
						page(client)
					}
					require.NoError(t, cmd.Err())
					var found []string
					found, cursor = cmd.Val()
					for _, element := range found {
						seen[element] = true
					}
				}
				require.Equal(t, members, len(seen), "%s %s, from page %d", name, where, first)
			}
		}
	}
}

// The cursor itself says that it is a replica's, so a client that has never seen that replica knows it too.
func TestTransactionRestartsTheScanOfAReplicaThatIsGone(t *testing.T) {
	t.Parallel()
	m, replicaOnly := startWithTwoReplicas(t)
	ctx, first := within(t), replicaOnly()
	_, ofKeys := first.Scan(ctx, 0, "", members/2).Val()
	_, ofSet := first.SScan(ctx, "set", 0, "", members/2).Val()
	require.NotContains(t, []uint64{ofKeys, ofSet}, uint64(0))
	for _, addr := range m.Addrs()[1:3] {
		require.NoError(t, m.Kill(addr))
	}
	p := m.connect().TxPipeline()
	pages := []*redis.ScanCmd{p.Scan(ctx, ofKeys, "", 10*members), p.SScan(ctx, "set", ofSet, "", 10*members)}
	_, err := p.Exec(ctx)
	require.NoError(t, err)
	for _, page := range pages {
		found, _ := page.Val()
		require.Equal(t, members, len(found), page.Name())
	}
}

func TestScanFromATransactionStartsAgainAtAReplicaIfTheMasterDies(t *testing.T) {
	t.Parallel()
	m, replicaOnly := startWithTwoReplicas(t)
	ctx, client := within(t), replicaOnly()
	p := client.TxPipeline()
	firstKeys, firstMembers := p.Scan(ctx, 0, "", members/2), p.SScan(ctx, "set", 0, "", members/2)
	_, err := p.Exec(ctx)
	require.NoError(t, err)
	require.NoError(t, m.Kill(m.Masters()[0]))
	_, ofKeys := firstKeys.Val()
	_, ofSet := firstMembers.Val()
	for _, rest := range []*redis.ScanCmd{client.Scan(ctx, ofKeys, "", 100), client.SScan(ctx, "set", ofSet, "", 100)} {
		scan, seen := rest.Iterator(), map[string]bool{}
		for element := range scan.Vals(ctx) {
			seen[element] = true
		}
		require.NoError(t, scan.Err())
		require.Equal(t, members, len(seen), rest.Name())
	}
}
