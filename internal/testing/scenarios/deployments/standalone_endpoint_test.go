//go:build integration

package deployments_test

import (
	"context"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// An endpoint is a name that leads to one of two plain servers. As with DNS, a change concerns only new connections.
type endpoint struct {
	t         *testing.T
	old, next *redis.Client
	target    atomic.Pointer[redis.Client]
}

func startEndpoint(t *testing.T) *endpoint {
	start := func() *redis.Client {
		server := realcluster.Start(t, realcluster.Config{Standalone: true, ConfigLines: []string{"notify-keyspace-events Ex"}})
		client := redis.NewClient(&redis.Options{Addr: server.Addrs()[0]})
		t.Cleanup(func() { _ = client.Close() })
		return client
	}
	e := &endpoint{t: t, old: start(), next: start()}
	e.target.Store(e.old)
	return e
}

func (e *endpoint) connect(change ...func(*redis.UniversalOptions)) *slotmesh.Client {
	o := &redis.UniversalOptions{
		Addrs: []string{"primary.test:6379"},
		Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, e.target.Load().Options().Addr)
		},
	}
	for _, f := range change {
		f(o)
	}
	client := slotmesh.NewUniversalClient(o)
	e.t.Cleanup(func() { _ = client.Close() })
	require.NoError(e.t, client.Set(within(e.t), "k", 0, 0).Err())
	return client
}

func (e *endpoint) demote() {
	_, port, _ := strings.Cut(e.next.Options().Addr, ":")
	require.NoError(e.t, e.old.Do(within(e.t), "replicaof", "127.0.0.1", port).Err())
}

func (e *endpoint) move() {
	e.demote()
	e.target.Store(e.next)
}

func TestPipelineFollowsAnEndpoint(t *testing.T) {
	t.Parallel()
	e := startEndpoint(t)
	ctx, client := within(t), e.connect()
	var between, after *redis.IntCmd
	count := func(ctx context.Context) error {
		_, err := client.Pipelined(ctx, func(p redis.Pipeliner) error {
			p.RPush(ctx, "list", 1)
			between = p.LLen(ctx, "list")
			p.RPush(ctx, "list", 2)
			after = p.LLen(ctx, "list")
			return nil
		})
		return err
	}
	e.demote()
	require.ErrorContains(t, count(slotmesh.WithMaxWait(ctx, 50*time.Millisecond)), "READONLY")
	require.NoError(t, after.Err(), "without a master, a read keeps the reply of the replica")

	e.target.Store(e.next)
	require.NoError(t, count(ctx))
	require.Equal(t, []int64{1, 2, 2}, []int64{between.Val(), after.Val(), e.next.LLen(ctx, "list").Val()})
}

func (e *endpoint) listen(c redis.UniversalClient, channel string) <-chan *redis.Message {
	sub := c.Subscribe(within(e.t), channel)
	e.t.Cleanup(func() { _ = sub.Close() })
	_, err := sub.Receive(within(e.t))
	require.NoError(e.t, err)
	return sub.Channel()
}

func TestMessageBehindARefusedWriteIsRepeatedOnlyIfNobodyHasReceivedIt(t *testing.T) {
	t.Parallel()
	for range 5 {
		e := startEndpoint(t)
		ctx, p := within(t), e.connect().Pipeline()
		e.listen(e.old, "heard")
		inbox := e.listen(e.next, "unheard")
		e.move()
		p.Incr(ctx, "n")
		heard, unheard := p.Publish(ctx, "heard", "hello"), p.Publish(ctx, "unheard", "hello")
		_, err := p.Exec(ctx)
		require.NoError(t, err)
		if !strings.Contains(e.old.Info(ctx, "commandstats").Val(), "cmdstat_incr:") {
			continue // a client that has just started can find the new master first, and then nothing is refused
		}
		require.Equal(t, []int64{1, 1}, []int64{heard.Val(), unheard.Val()})
		require.Equal(t, "hello", (<-inbox).Payload)
		require.Contains(t, e.next.Info(ctx, "commandstats").Val(), "cmdstat_publish:calls=1,")
		return
	}
	t.Fatal("the old master has never got the pipeline")
}

func TestScriptFollowsAnEndpointOnlyIfItHasNotBegun(t *testing.T) {
	t.Parallel()
	e := startEndpoint(t)
	ctx, keys := within(t), []string{"n"}
	const body = "redis.call('publish', 'news', 'hello'); return redis.pcall('incr', KEYS[1])"
	for _, server := range []*redis.Client{e.old, e.next} {
		err := server.FunctionLoad(ctx, "#!lua name=lib\nredis.register_function('f', function(KEYS) "+body+" end)").Err()
		if redis.HasErrorPrefix(err, "unknown command") {
			t.Skip("the server has no functions: set SLOTMESH_SERVER to Redis 7.0 or later")
		}
		require.NoError(t, err)
	}
	function, declared, begun := e.connect(), e.connect().Pipeline(), e.connect()
	e.move()
	require.EqualValues(t, 1, function.FCall(ctx, "f", keys).Val())
	declared.Eval(ctx, "#!lua\n"+body, keys)
	read := declared.Get(ctx, "n")
	_, err := declared.Exec(ctx)
	require.NoError(t, err)
	require.Equal(t, "2", read.Val())

	require.ErrorContains(t, begun.Eval(ctx, body, keys).Err(), "READONLY")
	require.Equal(t, "2", e.next.Get(ctx, "n").Val())
}

func TestReaderLeavesAFormerMasterThatServesNoData(t *testing.T) {
	t.Parallel()
	e := startEndpoint(t)
	ctx, client := within(t), e.connect()
	require.NoError(t, client.Get(ctx, "k").Err())
	require.NoError(t, e.next.Set(ctx, "k", "new", 0).Err())
	for name, value := range map[string]string{"replica-serve-stale-data": "no", "masteruser": "nobody", "masterauth": "wrong"} {
		require.NoError(t, e.old.ConfigSet(ctx, name, value).Err())
	}
	e.move()
	require.Equal(t, "new", client.Get(ctx, "k").Val())
}

// Only a master announces that a key has expired.
const expired = "__keyevent@0__:expired"

func TestSubscribersAndPublishersFollowAnEndpoint(t *testing.T) {
	t.Parallel()
	e := startEndpoint(t)
	ctx := within(t)
	for _, server := range []*redis.Client{e.old, e.next} {
		require.NoError(t, server.Do(ctx, "acl", "setuser", "app", "on", ">secret", "~*", "&*", "+@all", "-@dangerous").Err())
	}
	writer, reader, publisher := e.connect(), e.connect(), e.connect()
	withoutRole := e.connect(func(o *redis.UniversalOptions) { o.Username, o.Password, o.Protocol = "app", "secret", 2 })
	inboxes := []<-chan *redis.Message{e.listen(writer, expired), e.listen(reader, expired), e.listen(withoutRole, expired), e.listen(e.next, "news")}
	e.move()
	for i, inbox := range inboxes {
		require.Eventually(t, func() bool {
			writer.SetNX(ctx, "token", 1, time.Millisecond)
			publisher.Publish(ctx, "news", "hello")
			return len(inbox) > 0
		}, harness.Timeout, 10*time.Millisecond, "inbox %d", i)
	}
}

func TestSubscriptionFollowsCommandsThatHaveLostTheirConnection(t *testing.T) {
	t.Parallel()
	e := startEndpoint(t)
	ctx, inbox := within(t), e.listen(e.connect(), expired)
	require.NoError(t, e.old.ConfigResetStat(ctx).Err())
	checkedTwice := regexp.MustCompile(`cmdstat_hello:calls=[2-9]`)
	require.Eventually(t, func() bool {
		return checkedTwice.MatchString(e.old.Info(ctx, "commandstats").Val())
	}, harness.Timeout, 10*time.Millisecond, "the client has asked which server it uses")
	e.target.Store(e.next)
	require.NoError(t, e.old.ClientKillByFilter(ctx, "type", "normal").Err())
	e.demote()
	require.Eventually(t, func() bool {
		e.next.SetNX(ctx, "token", 1, time.Millisecond)
		return len(inbox) > 0
	}, harness.Timeout, 10*time.Millisecond)
}

func TestSetScanStartsAgainWhenAnEndpointMoves(t *testing.T) {
	t.Parallel()
	e := startEndpoint(t)
	ctx, client := within(t), e.connect()
	for _, server := range []*redis.Client{e.old, e.next} {
		require.NoError(t, server.Eval(ctx, "for i = 1, ARGV[1] do redis.call('sadd', 'set', 'm' .. i) end return 1", nil, members).Err())
	}
	for _, moves := range []bool{false, true} {
		seen, n := map[string]bool{}, 0
		scan := client.SScan(ctx, "set", 0, "", 100).Iterator()
		for member := range scan.Vals(ctx) {
			seen[member] = true
			if n++; n == members/2 {
				if moves {
					e.target.Store(e.next)
				}
				require.NoError(t, e.old.ClientKillByFilter(ctx, "type", "normal").Err())
			}
		}
		require.NoError(t, scan.Err())
		require.Len(t, seen, members)
		require.Equal(t, moves, n > members, "it starts again only at another server")
	}
}

// go-redis sends a pipeline at once, so an outage cannot swallow the copy and let the deletion through.
func TestRestOfAPipelineIsNotSentAfterAnOutage(t *testing.T) {
	t.Parallel()
	for _, between := range [][]any{{"scan", 0}, {"wait", 0, 1}} {
		e := startEndpoint(t)
		ctx, client := within(t), e.connect()
		require.NoError(t, e.next.Set(ctx, "k", 1, 0).Err())
		e.demote()
		p := client.Pipeline()
		p.Copy(ctx, "k", "backup", 0, true)
		p.Do(ctx, between...)
		del := p.Del(ctx, "k")
		_, err := p.Exec(slotmesh.WithMaxWait(ctx, 50*time.Millisecond))
		require.ErrorContains(t, err, "READONLY")
		require.ErrorContains(t, del.Err(), "before WAIT, EXEC or SCAN", "it was not even tried")
	}
}
