//go:build integration

package deployments_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// monitored is a master with one replica, and their Sentinels.
type monitored struct {
	*realcluster.Cluster
	t *testing.T
}

// startMonitored starts servers whose Sentinels are patient, so that a busy machine causes no failover.
func startMonitored(t *testing.T, sentinels int, password string) monitored {
	return monitored{realcluster.Start(t, realcluster.Config{Sentinels: sentinels, Replicas: 1, NodeTimeout: time.Hour, Password: password}), t}
}

func (m monitored) options() *redis.FailoverOptions {
	return &redis.FailoverOptions{MasterName: realcluster.MasterName, SentinelAddrs: m.Sentinels()}
}

func (m monitored) connect(change ...func(*slotmesh.Options)) *slotmesh.Client {
	o := slotmesh.Options{Addrs: m.Sentinels(), MasterName: realcluster.MasterName, RefreshInterval: -1}
	for _, f := range change {
		f(&o)
	}
	return harness.Connect(m.t, o)
}

func (m monitored) do(addr string, args ...any) any {
	m.t.Helper()
	reply, err := m.Do(within(m.t), addr, args...)
	require.NoError(m.t, err)
	return reply
}

func (m monitored) eventually(what string, holds func() bool) {
	m.t.Helper()
	require.Eventually(m.t, holds, harness.Timeout, 2*time.Millisecond, what)
}

// useWithoutSlots does what only one server allows. The keys a, b and c are in different slots.
func useWithoutSlots(t *testing.T, client *slotmesh.Client) {
	ctx := within(t)
	require.True(t, client.MSetNX(ctx, "a", 1, "b", 2).Val())
	require.NoError(t, client.Rename(ctx, "b", "c").Err())
	require.EqualValues(t, 3, client.Eval(ctx, "return redis.call('get', KEYS[1]) + redis.call('get', KEYS[2])", []string{"a", "c"}).Val())
	var size *redis.IntCmd
	require.NoError(t, client.Watch(ctx, func(tx *redis.Tx) error {
		n, _ := tx.Get(ctx, "c").Int()
		_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.Set(ctx, "b", n, 0)
			p.Del(ctx, "c")
			size = p.DBSize(ctx)
			return nil
		})
		return err
	}, "a", "c"))
	require.EqualValues(t, 2, size.Val())
	require.NoError(t, client.Watch(ctx, func(tx *redis.Tx) error { return tx.Get(ctx, "a").Err() }))
	for n := range 200 { // with a cache, the client must see what its script has written to an undeclared key
		require.NoError(t, client.Eval(ctx, "return redis.call('set', 'b', ARGV[1])", []string{"a"}, n).Err())
		require.Equal(t, fmt.Sprint(n), client.Get(ctx, "b").Val())
	}

	before := client.Stats().Commands
	require.NoError(t, client.MSet(ctx, "a", "x", "b", "y", "c", "z").Err())
	require.EqualValues(t, 1, client.Stats().Commands-before, "MSET is one command")
	require.Equal(t, []any{"x", "y", "z", nil}, client.MGet(ctx, "a", "b", "c", "d").Val())
	_, err := batch.MGet(ctx, client, []string{"a", "b"})
	require.NoError(t, err)

	keys := slices.Collect(client.Scan(ctx, 0, "", 1).Iterator().Vals(ctx))
	require.ElementsMatch(t, []string{"a", "b", "c"}, keys)
	require.Equal(t, "master", client.InfoMap(ctx, "replication").Item("Replication", "role"))
	require.Len(t, client.ConfigGet(ctx, "port").Val(), 1)
	require.Contains(t, client.Info(ctx, "keyspace").Val(), "db3:keys=3")
	require.NoError(t, client.FlushDB(ctx).Err())
}

func TestThereAreNoSlotsBehindSentinels(t *testing.T) {
	t.Parallel()
	m := startMonitored(t, 1, "of-the-servers")
	m.do(m.Sentinels()[0], "acl", "setuser", "watcher", "on", ">of-the-sentinels", "allchannels", "+@all")
	fromURL, err := slotmesh.ParseURL("redis://watcher:of-the-sentinels@" + m.Sentinels()[0] + "/3?master_name=main&password=of-the-servers")
	require.NoError(t, err)
	cached := fromURL
	cached.Cache = &slotmesh.CacheOptions{}
	universal := redis.UniversalOptions{
		Addrs: m.Sentinels(), MasterName: realcluster.MasterName, DB: 3, Protocol: 2,
		Password: "of-the-servers", SentinelUsername: "watcher", SentinelPassword: "of-the-sentinels",
	}
	clients := []*slotmesh.Client{slotmesh.NewUniversalClient(&universal), slotmesh.NewFailoverClient(universal.Failover())}
	for _, o := range []slotmesh.Options{fromURL, cached, {Addrs: m.Masters(), Standalone: true, Password: "of-the-servers", DB: 3}} {
		clients = append(clients, harness.Connect(t, o))
	}
	for _, client := range clients {
		useWithoutSlots(t, client)
		require.NotContains(t, fmt.Sprintf("%+v", client), "of-the")
		require.NoError(t, client.Close())
	}
}

func TestMistakesWithSentinelsAreNamed(t *testing.T) {
	t.Parallel()
	m := startMonitored(t, 1, "secret")
	failover := func(name, password string) *slotmesh.Client {
		return slotmesh.NewFailoverClient(&redis.FailoverOptions{SentinelAddrs: m.Sentinels(), MasterName: name, SentinelPassword: password, Password: "secret"})
	}
	for _, c := range []struct {
		client *slotmesh.Client
		want   string
	}{
		{failover("other", "secret"), `asking for the master "other": ERR No such master`},
		{failover("main", ""), "check SentinelUsername and SentinelPassword"},
		{failover("main", "wrong"), "check SentinelUsername and SentinelPassword"},
		{failover("", "secret"), "FailoverOptions.MasterName is empty"},
		{slotmesh.NewFailoverClient(&redis.FailoverOptions{MasterName: "main"}), "FailoverOptions.SentinelAddrs is empty"},
		{slotmesh.NewFailoverClient(&redis.FailoverOptions{SentinelAddrs: m.Masters(), MasterName: "main", SentinelPassword: "secret"}), "unknown command"},
		{slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: m.Sentinels(), Password: "secret"}), "this is a Sentinel: use NewFailoverClient"},
		{slotmesh.NewUniversalClient(&redis.UniversalOptions{Addrs: m.Sentinels(), Password: "secret"}), "this is a Sentinel"},
	} {
		ctx := within(t)
		assert.ErrorContains(t, c.client.Get(ctx, "k").Err(), c.want)
		assert.NoError(t, ctx.Err(), "%s: the call has waited", c.want)
		require.NoError(t, c.client.Close())
	}
}

func TestPlannedSentinelFailover(t *testing.T) {
	t.Parallel()
	m := startMonitored(t, 1, "")
	ctx, client := within(t), m.connect()
	require.NoError(t, client.Set(ctx, "k", "before", 0).Err())
	m.eventually("a read from the replica", func() bool {
		return client.Get(slotmesh.WithReadFrom(ctx, slotmesh.ReadReplica), "k").Val() == "before"
	})
	sub := client.Subscribe(ctx, "news")
	defer sub.Close()
	news := sub.Channel()
	popped := make(chan error, 1)
	go func() { popped <- client.BLPop(ctx, 0, "jobs").Err() }()
	m.eventually("a blocked worker", func() bool {
		return strings.Contains(m.do(m.Masters()[0], "info", "clients").(string), "blocked_clients:1")
	})

	var old, master string
	attempts := 0
	set := func(tx *redis.Tx) (err error) {
		if attempts++; attempts == 1 {
			old, master, err = m.SentinelFailover(ctx)
			require.NoError(t, err)
			m.do(master, "rpush", "jobs", "job")
			require.NoError(t, <-popped, "the worker has followed by itself")
		}
		_, err = tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Set(ctx, "k", "after", 0).Err() })
		return err
	}
	require.Equal(t, redis.TxFailedErr, client.Watch(ctx, set, "k"))
	require.Equal(t, master, client.SlotMap().Master(0))
	require.NoError(t, client.Watch(ctx, set, "k"))
	require.Equal(t, "after", m.do(master, "get", "k"))
	require.NotContains(t, m.do(old, "info", "commandstats"), "cmdstat_set:calls=2", "the old master has got the transaction")
	for range 10 {
		require.Equal(t, "after", client.Get(slotmesh.WithReadFrom(ctx, slotmesh.PreferReplica), "k").Val(), "it is no replica yet")
	}
	m.eventually("a message from the new master", func() bool {
		require.NoError(t, client.Publish(ctx, "news", "hello").Err())
		return len(news) > 0
	})
}

func TestWriteThatWaitsForAConnectionDoesNotReachTheOldMaster(t *testing.T) {
	t.Parallel()
	m := startMonitored(t, 1, "")
	dialing, proceed := make(chan struct{}), make(chan struct{})
	holdFirst := sync.OnceFunc(func() { close(dialing); <-proceed })
	ctx, client := within(t), m.connect(func(o *slotmesh.Options) {
		o.DialTimeout, o.Breaker.SuspectAfter = -1, -1
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == m.Masters()[0] {
				holdFirst()
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		}
	})
	written := make(chan error, 1)
	go func() { written <- client.Set(ctx, "k", "v", 0).Err() }()
	<-dialing
	old, master, err := m.SentinelFailover(ctx)
	assert.NoError(t, err)
	assert.Eventually(t, func() bool { return client.SlotMap().Master(0) == master }, harness.Timeout, time.Millisecond)
	close(proceed)
	require.NoError(t, <-written)
	require.EqualValues(t, 1, m.do(master, "exists", "k"))
	require.EqualValues(t, 0, m.do(old, "exists", "k"))
}

func TestScanMissesNoKeyInASentinelFailover(t *testing.T) {
	t.Parallel()
	m := startMonitored(t, 1, "")
	ctx, client := within(t), m.connect()
	missing := map[string]any{}
	for i := range 2000 {
		missing[fmt.Sprint("key:", i)] = 1
	}
	require.NoError(t, client.MSet(ctx, missing).Err())
	failOver := sync.OnceFunc(func() {
		_, master, err := m.SentinelFailover(ctx)
		require.NoError(t, err)
		m.eventually("the client knows", func() bool { return client.SlotMap().Master(0) == master })
	})
	scan := client.Scan(ctx, 0, "", 100).Iterator()
	for key := range scan.Vals(ctx) {
		if delete(missing, key); len(missing) < 1000 {
			failOver()
		}
	}
	require.NoError(t, scan.Err())
	require.Empty(t, missing)
}

// A writable replica would accept the writes, and lose them.
func TestMasterOfTheSentinelsMustBeAMaster(t *testing.T) {
	t.Parallel()
	m := startMonitored(t, 1, "")
	master := m.Masters()[0]
	m.do(master, "config", "set", "replica-read-only", "no")
	m.do(master, "replicaof", "127.0.0.1", strings.Split(m.Addrs()[1], ":")[1])
	for _, protocol := range []int{2, 3} {
		client := m.connect(func(o *slotmesh.Options) { o.Protocol = protocol })
		err := client.Eval(slotmesh.WithMaxWait(within(t), 0), "return redis.call('set', KEYS[1], 1)", []string{"k"}).Err()
		require.ErrorContains(t, err, "not the master")
		require.True(t, slotmesh.SafeToRetry(err))
	}
	require.EqualValues(t, 0, m.do(master, "dbsize"))
}

// The Sentinels keep naming a master that an operator has swapped with its replica, until they start a failover.
func TestReadsGoOnAfterASwapOfRolesBehindTheSentinels(t *testing.T) {
	t.Parallel()
	m := startMonitored(t, 1, "")
	ctx, named, other := within(t), m.Masters()[0], m.Addrs()[1]
	m.do(named, "config", "set", "replica-read-only", "no")
	m.do(other, "replicaof", "no", "one")
	m.do(other, "set", "k", "v")
	m.do(named, "replicaof", "127.0.0.1", strings.Split(other, ":")[1])
	linked := func() bool {
		return strings.Contains(m.do(named, "info", "replication").(string), "master_link_status:up")
	}
	m.eventually("the link is up", linked)
	atOnce := slotmesh.WithMaxWait(ctx, 0)
	var client *slotmesh.Client
	for _, protocol := range []int{2, 3} {
		for _, from := range []slotmesh.ReadFrom{slotmesh.PreferReplica, slotmesh.ReadMaster} {
			client = m.connect(func(o *slotmesh.Options) { o.Protocol, o.ReadFrom = protocol, from })
			require.NoError(t, client.Ping(ctx).Err())
			require.Equal(t, "v", client.Get(ctx, "k").Val())
			require.Equal(t, []string{"k"}, slices.Collect(client.Scan(ctx, 0, "", 0).Iterator().Vals(ctx)))
			for _, err := range []error{
				client.Set(atOnce, "k", "lost", 0).Err(),
				client.Publish(slotmesh.Idempotent(atOnce), "news", "lost").Err(),
				client.Watch(atOnce, func(*redis.Tx) error { return nil }, "k"),
			} {
				require.ErrorContains(t, err, "not the master")
				require.True(t, slotmesh.SafeToRetry(err))
			}
			require.Equal(t, "v", client.Get(ctx, "k").Val())
		}
	}

	require.Equal(t, redis.Nil, client.XRead(ctx, &redis.XReadArgs{Streams: []string{"s", "$"}, Block: time.Millisecond}).Err())
	require.NoError(t, m.Kill(other))
	m.eventually("the link is down", func() bool { return !linked() })
	require.ErrorContains(t, m.connect().Get(atOnce, "k").Err(), "not the master", "its data may be old")
	m.do(named, "replicaof", "no", "one")
	require.NoError(t, client.Watch(atOnce, func(tx *redis.Tx) error { return tx.Del(atOnce, "k").Err() }, "k"))
	require.NoError(t, client.MSet(atOnce, "k", "written").Err())
	require.Equal(t, "written", client.Get(ctx, "k").Val())
}

// A writer appends unique values to a list, from several goroutines.
type writer struct {
	name string
	done atomic.Int64

	mu           sync.Mutex
	acknowledged map[string]time.Time // when the call began
	errors       int
	lastError    time.Time
}

func (w *writer) run(stop context.Context, client redis.Cmdable, caller int, timeout time.Duration) {
	for n := 0; stop.Err() == nil; n++ {
		value, begun := fmt.Sprint(caller, "-", n), time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		err := client.RPush(ctx, w.name, value).Err()
		cancel()
		w.mu.Lock()
		if err == nil {
			w.acknowledged[value] = begun
			w.done.Add(1)
		} else {
			w.errors, w.lastError = w.errors+1, time.Now()
		}
		w.mu.Unlock()
		time.Sleep(5 * time.Millisecond)
	}
}

func TestWritesDuringSentinelFailovers(t *testing.T) {
	t.Parallel()
	const writers = 4
	const lostSlack = 50 * writers // a quarter of a second, by which either client may happen to subscribe again later
	newMaster := func(m monitored) {
		downAfter := func(d time.Duration) {
			for _, addr := range m.Sentinels() {
				m.do(addr, "sentinel", "set", realcluster.MasterName, "down-after-milliseconds", d.Milliseconds())
			}
		}
		downAfter(2 * time.Second)
		defer downAfter(time.Hour)
		m.eventually("a new master", func() bool { addr, _ := m.SentinelMaster(within(m.t)); return addr == m.Addrs()[1] })
	}
	// Each fault returns when the Sentinels name a new master. It may return a function that runs some writes later.
	for name, fault := range map[string]func(m monitored, progress func()) (later func()){
		"killed master": func(m monitored, _ func()) func() {
			require.NoError(m.t, m.Kill(m.Masters()[0]))
			newMaster(m)
			return func() {}
		},
		"frozen master that returns": func(m monitored, _ func()) func() {
			require.NoError(m.t, m.Pause(m.Masters()[0]))
			newMaster(m)
			return func() { require.NoError(m.t, m.Resume(m.Masters()[0])) }
		},
		"planned failover with a frozen Sentinel": func(m monitored, _ func()) func() {
			require.NoError(m.t, m.Pause(m.Sentinels()[0]))
			_, _, err := m.SentinelFailover(within(m.t))
			require.NoError(m.t, err)
			return func() { require.NoError(m.t, m.Resume(m.Sentinels()[0])) }
		},
		"planned failover after the loss of all Sentinels": func(m monitored, progress func()) func() {
			for _, addr := range m.Sentinels() {
				require.NoError(m.t, m.Kill(addr))
			}
			progress()
			for _, addr := range m.Sentinels() {
				require.NoError(m.t, m.Restart(within(m.t), addr))
			}
			_, _, err := m.SentinelFailover(within(m.t))
			require.NoError(m.t, err)
			return func() {}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := startMonitored(t, 3, "")
			theirOptions := m.options()
			theirOptions.ContextTimeoutEnabled = true
			client, theirClient := slotmesh.NewFailoverClient(theirOptions), redis.NewFailoverClient(theirOptions)
			defer client.Close()
			defer theirClient.Close()
			ours := &writer{name: "slotmesh", acknowledged: map[string]time.Time{}}
			theirs := &writer{name: "go-redis", acknowledged: map[string]time.Time{}}
			ctx, stop := context.WithCancel(t.Context())
			var callers sync.WaitGroup
			defer callers.Wait()
			defer stop()
			timeout := time.Second
			if strings.HasPrefix(name, "planned") {
				timeout = 10 * time.Second // writes wait for such a failover, instead of being lost
			}
			for i := range writers {
				callers.Go(func() { ours.run(ctx, client, i, timeout) })
				callers.Go(func() { theirs.run(ctx, theirClient, i, timeout) })
			}
			progress := func() {
				enough := ours.done.Load() + 100
				m.eventually("writes succeed", func() bool { return ours.done.Load() > enough })
			}

			progress()
			later := fault(m, progress)
			switched := time.Now()
			master := m.Addrs()[1]
			m.eventually("the client knows", func() bool { return client.SlotMap().Master(0) == master })
			learnt := time.Now()
			progress()
			later()
			progress()
			stop()
			callers.Wait()

			lost := map[*writer]int{}
			for _, w := range []*writer{ours, theirs} {
				runs := map[string]int{}
				for _, value := range m.do(master, "lrange", w.name, 0, -1).([]any) {
					runs[value.(string)]++
				}
				var doubled, lostLate int
				for _, n := range runs {
					doubled += n - 1
				}
				for value, begun := range w.acknowledged {
					if runs[value] == 0 {
						if lost[w]++; begun.After(learnt) {
							lostLate++
						}
					}
				}
				t.Logf("%s: %d errors, the last %v after the switch; %d doubled; %d lost, %d after slotmesh knew the new master (%v after the switch)",
					w.name, w.errors, max(0, w.lastError.Sub(switched)).Round(time.Millisecond), doubled, lost[w], lostLate, learnt.Sub(switched).Round(time.Millisecond))
				if w == ours {
					assert.Zero(t, doubled)
					assert.Zero(t, lostLate)
				}
			}
			// The callers of the two clients are not in step, so each may be a call ahead of its counterpart.
			assert.LessOrEqual(t, ours.errors, theirs.errors+writers, "errors")
			assert.LessOrEqual(t, lost[ours], lost[theirs]+lostSlack, "lost writes")
			if strings.HasPrefix(name, "planned") {
				assert.Zero(t, ours.errors)
			}
			assert.Equal(t, master, client.SlotMap().Master(0))
		})
	}
}
