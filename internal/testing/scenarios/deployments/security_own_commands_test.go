//go:build integration

package deployments_test

import (
	"bytes"
	"context"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

const (
	root        = "../../../../"
	ownCommands = "docs/reference/security.md"
	notListed   = "the table in " + ownCommands + " lacks it. Before you add a row, read what the servers do with the command, in old versions too"
)

// readTable returns the rows of the table of the client's own commands. It maps a command, in the form "cluster|slots",
// to the ACL rules that its row names.
func readTable(t *testing.T) map[string][]string {
	page, err := os.ReadFile(root + ownCommands)
	require.NoError(t, err)
	table := make(map[string][]string)
	for _, row := range regexp.MustCompile("(?m)^\\| (`[A-Z].*?`) \\| .* \\| (.*) \\|$").FindAllStringSubmatch(string(page), -1) {
		rules := regexp.MustCompile(`\+[a-z.|-]+`).FindAllString(strings.ReplaceAll(row[2], `\|`, "|"), -1)
		for name := range strings.SplitSeq(row[1], ", ") {
			table[strings.ToLower(strings.ReplaceAll(strings.Trim(name, "`"), " ", "|"))] = rules
		}
	}
	require.NotEmpty(t, table, "%s has no table of commands", ownCommands)
	return table
}

func TestEachOwnCommandHasItsPermission(t *testing.T) {
	for name, rules := range readTable(t) {
		if name != "hello" && name != "auth" { // no ACL can forbid them
			assert.Contains(t, rules, "+"+name)
		}
	}
}

func hasSubcommands(name string) bool {
	info, ok := command.Lookup(name)
	return name == "sentinel" || ok && info.Flags&command.Container != 0
}

// A wiretap records what clients write. Unlike the log of a node, it is complete, has no commands of the harness, and
// also works with real servers.
type wiretap struct {
	mu      sync.Mutex
	streams []*bytes.Buffer // one for each connection
}

// use is an option for a client. It must come after the option that sets the Dialer.
func (w *wiretap) use(o *slotmesh.Options) {
	dial := o.Dialer
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		stream := new(bytes.Buffer)
		w.streams = append(w.streams, stream)
		return tappedConn{conn, w, stream}, nil
	}
}

type tappedConn struct {
	net.Conn
	tap    *wiretap
	stream *bytes.Buffer
}

func (c tappedConn) Write(p []byte) (int, error) {
	c.tap.mu.Lock()
	c.stream.Write(p)
	c.tap.mu.Unlock()
	return c.Conn.Write(p)
}

// sent returns the names of the commands so far.
func (w *wiretap) sent() map[string]bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	names := make(map[string]bool)
	for _, stream := range w.streams {
		for r := resp.NewReader(bytes.NewReader(stream.Bytes())); ; {
			args, ok, err := r.Next()
			if err != nil || !ok && r.Fill() != nil {
				break
			}
			if ok {
				name := strings.ToLower(string(args[0]))
				if hasSubcommands(name) && len(args) > 1 {
					name += "|" + strings.ToLower(string(args[1]))
				}
				names[name] = true
			}
		}
	}
	return names
}

// check fails the test for each command that is neither in the table nor one that the test has asked for.
func (w *wiretap) check(t *testing.T, asked ...string) {
	table := readTable(t)
	for _, name := range slices.Sorted(maps.Keys(w.sent())) {
		if _, listed := table[name]; !listed && !slices.Contains(asked, name) {
			t.Errorf("the client has sent %s, but %s", name, notListed)
		}
	}
}

func TestClientSendsOnlyListedCommands(t *testing.T) {
	var tap wiretap
	for _, protocol := range []int{2, 3} {
		harness.Config{Replicas: 1, Password: password}.Embedded(t, func(c *harness.Cluster) {
			if protocol == 2 { // some commands go only to a server that does not tell its version
				c.AnswerAll(clustertest.Selector{Command: "hello"}, "ERR unknown command 'HELLO'")
			}
			client := c.Connect(tap.use, func(o *slotmesh.Options) {
				o.Protocol, o.ClientName, o.Zone, o.RefreshInterval = protocol, "app", "a", time.Second
				if o.ReadFrom = slotmesh.PreferReplica; protocol == 3 {
					o.ReadFrom, o.Cache = slotmesh.ReadMaster, &slotmesh.CacheOptions{}
				}
			})
			for _, use := range []func(*harness.Cluster, *slotmesh.Client){useCommands, useBatches, useCode, usePubSub, useMovingSlot, useFailover} {
				use(c, client)
			}
			require.NoError(c.T, client.Drain(c.Context()))
		})
	}
	if t.Failed() || len(tap.streams) == 0 { // the tests on embedded nodes may be switched off
		return
	}
	tap.check(t, "incr", "strlen", "blpop", "xread", "wait", "randomkey", "publish", "fcall", "module.read")

	// This keeps the table free of outdated rows, and this test complete.
	sent := tap.sent()
	for name := range readTable(t) {
		if name != "select" && !strings.HasPrefix(name, "sentinel|") { // see the test with Sentinels
			assert.True(t, sent[name], "%s lists %s, but no feature in this test has sent it", ownCommands, name)
		}
	}
}

func TestClientOfSentinelsSendsOnlyListedCommands(t *testing.T) {
	t.Parallel()
	c := realcluster.Start(t, realcluster.Config{Sentinels: 1, Replicas: 1, NodeTimeout: time.Hour})
	var tap wiretap
	for _, o := range []slotmesh.Options{
		{Addrs: c.Sentinels(), MasterName: realcluster.MasterName, Protocol: 2, ReadFrom: slotmesh.PreferReplica},
		{Addrs: c.Sentinels(), MasterName: realcluster.MasterName},
		{Addrs: c.Masters(), Standalone: true},
		{Addrs: c.Masters(), AllowStandalone: true},
	} {
		o.DB, o.Dialer = 1, new(net.Dialer).DialContext
		tap.use(&o)
		client := harness.Connect(t, o)
		require.NoError(t, client.Incr(within(t), "k").Err())
		require.NoError(t, client.StrLen(within(t), "k").Err())
		require.NoError(t, client.Scan(within(t), 0, "", 0).Err())
	}
	want := []string{"select", "subscribe"}
	for name := range readTable(t) {
		if strings.HasPrefix(name, "sentinel|") {
			want = append(want, name)
		}
	}
	require.EventuallyWithT(t, func(t *assert.CollectT) { assert.Subset(t, tap.sent(), want) }, harness.Timeout, 10*time.Millisecond)
	tap.check(t, "incr", "strlen")
}

func useCommands(c *harness.Cluster, client *slotmesh.Client) {
	ctx, key := c.Context(), harness.KeyOn(0, "n")
	require.NoError(c.T, client.Ready(ctx))
	require.NoError(c.T, client.Incr(ctx, key).Err())
	require.NoError(c.T, client.StrLen(ctx, key).Err())
	require.NoError(c.T, client.RandomKey(ctx).Err())
	require.ErrorContains(c.T, client.Do(ctx, "module.read", key).Err(), "unknown command")
	_, err := client.Pipelined(ctx, func(p redis.Pipeliner) error { p.Incr(ctx, key); p.Do(ctx, "wait", 1, 100); return nil })
	require.NoError(c.T, err)
	require.NoError(c.T, client.Watch(ctx, func(*redis.Tx) error { return nil }, key))
	require.NoError(c.T, client.ForEachShard(ctx, func(ctx context.Context, node *redis.Client) error { return node.Ping(ctx).Err() }))

	streams := []string{harness.KeyOn(0, "stream"), harness.KeyOn(1, "stream")}
	require.ErrorIs(c.T, client.XRead(ctx, &redis.XReadArgs{Streams: streams, ID: "$", Block: time.Second}).Err(), redis.Nil)

	cancelled, cancel := context.WithCancel(ctx)
	time.AfterFunc(3*time.Second, cancel)
	require.ErrorIs(c.T, client.BLPop(cancelled, 0, "empty").Err(), context.Canceled)
}

func useBatches(c *harness.Cluster, client *slotmesh.Client) {
	ctx, keys := c.Context(), []string{"{a}1", "{a}2", "b"}
	var pairs []batch.Pair
	for _, key := range keys {
		pairs = append(pairs, batch.Pair{Key: key, Value: "v"})
	}
	works := func(_ any, err error) { c.T.Helper(); require.NoError(c.T, err) }
	works(batch.MSet(ctx, client, pairs))
	works(batch.MSetEx(ctx, client, pairs, time.Hour))
	works(batch.MGet(ctx, client, keys))
	works(batch.Touch(ctx, client, keys))
	works(batch.Del(ctx, client, keys))
	works(batch.Unlink(ctx, client, keys))
	type named struct {
		Name string `redis:"name,omitempty"`
	}
	works(batch.HSetAs(ctx, client, []batch.Item[named]{{Key: keys[0], Value: named{"n"}, TTL: time.Hour}, {Key: keys[1]}, {Key: keys[2], Value: named{"n"}}}))
	works(batch.HMGetAs[named](ctx, client, keys))
	works(client.GetOrLoad(ctx, "loaded", time.Hour, func(context.Context) (string, error) {
		time.Sleep(2 * time.Second) // the lock is renewed meanwhile
		return "v", nil
	}))

	// The nodes have no JSON module, but they get the requests.
	_, _ = batch.JSONMGet(ctx, client, keys, "$")
	_, _ = batch.JSONMSet(ctx, client, []batch.Document{{Key: "doc", Path: "$", JSON: "1"}})
}

func useCode(c *harness.Cluster, client *slotmesh.Client) {
	ctx, keys := c.Context(), []string{harness.KeyOn(0, "n")}
	sha := client.ScriptLoad(ctx, "return 1").Val()
	require.NoError(c.T, client.FunctionLoad(ctx, "#!lua name=lib\nredis.register_function('one', function() return 1 end)").Err())
	forget := func() {
		c.MustDo(c.Masters()[0], "script", "flush")
		c.MustDo(c.Masters()[0], "function", "flush")
		c.MustDo(c.Masters()[0], "config", "resetstat") // as after a restart
	}
	forget()
	require.NoError(c.T, client.EvalSha(ctx, sha, keys).Err())
	require.NoError(c.T, client.FCall(ctx, "one", keys).Err())
	forget()
	_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { p.EvalSha(ctx, sha, keys); p.FCall(ctx, "one", keys); return nil })
	require.NoError(c.T, err)
	require.NoError(c.T, client.Watch(ctx, func(tx *redis.Tx) error { return tx.EvalSha(ctx, sha, keys).Err() }, keys...))

	require.NoError(c.T, client.Set(ctx, "large", largeValue, 0).Err())
	_, err = appendX(ctx, client, "large", 0, nil)
	require.NoError(c.T, err)
}

func usePubSub(c *harness.Cluster, client *slotmesh.Client) {
	ctx := c.Context()
	stays := client.Subscribe(ctx, "other") // it keeps a connection open, so the others must unsubscribe
	defer stays.Close()
	for _, subscribe := range []func(context.Context, ...string) *redis.PubSub{client.Subscribe, client.PSubscribe, client.SSubscribe} {
		require.NoError(c.T, receive(ctx, subscribe(ctx, "news")))
	}
	require.NoError(c.T, client.Publish(ctx, "other", "x").Err())
	time.Sleep(5 * time.Second)
}

func useMovingSlot(c *harness.Cluster, client *slotmesh.Client) {
	ctx, slot := c.Context(), c.NewSlot()
	_, to, _ := c.OwnerAndOthers(slot)
	require.NoError(c.T, client.Incr(ctx, harness.KeyIn(slot, "old")).Err())
	require.NoError(c.T, c.Faults.BeginMigration(ctx, slot, to))
	key := harness.KeyIn(slot, "new")
	require.NoError(c.T, client.Incr(ctx, key).Err())
	require.NoError(c.T, client.Watch(ctx, func(tx *redis.Tx) error { return tx.StrLen(ctx, harness.KeyIn(slot, "absent")).Err() }, key))
	for _, err := range client.ScanAll(ctx, "") {
		require.NoError(c.T, err)
	}
	require.NoError(c.T, c.Faults.FinishMigration(ctx, slot))
	require.NoError(c.T, client.Incr(ctx, key).Err())
}

func useFailover(c *harness.Cluster, client *slotmesh.Client) {
	master := c.Masters()[2]
	require.NoError(c.T, c.Kill(master))
	synctest.Wait() // a write that comes before the client sees the end of the connection is Unknown
	c.Callers.Go(func() {
		time.Sleep(time.Second)
		assert.NoError(c.T, c.Faults.Promote(c.Context(), c.Faults.Replicas(master)[0]))
	})
	require.NoError(c.T, client.Incr(c.Context(), harness.KeyOn(2, "n")).Err())
}
