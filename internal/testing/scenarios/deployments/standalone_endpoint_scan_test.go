//go:build integration

package deployments_test

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A blocking read takes the scan's connection for a while. So the scan begins and ends at one server, and some of its pages
// come from the other.
func TestScanMissesNoKeyWhileAnEndpointLeadsToTwoServers(t *testing.T) {
	t.Parallel()
	e := startEndpoint(t)
	ctx, client := within(t), e.connect()
	for _, server := range []*redis.Client{e.old, e.next} {
		require.NoError(t, server.Eval(ctx, "for i = 2, ARGV[1] do redis.call('set', i, 1) end return redis.call('set', 'k', 1)", nil, members).Err())
	}
	seen, cursor := map[string]bool{}, uint64(0)
	page := func() {
		keys, next, err := client.Scan(ctx, cursor, "", 500).Result()
		require.NoError(t, err)
		for _, key := range keys {
			seen[key] = true
		}
		cursor = next
	}
	page()
	e.target.Store(e.next)
	read := make(chan error, 1)
	go func() { read <- client.XRead(ctx, &redis.XReadArgs{Streams: []string{"stream", "$"}}).Err() }()
	require.Eventually(t, func() bool {
		return strings.Contains(e.old.Info(ctx, "clients").Val(), "blocked_clients:1")
	}, harness.Timeout, time.Millisecond)
	page()
	page()
	require.NoError(t, e.old.XAdd(ctx, &redis.XAddArgs{Stream: "stream", Values: []string{"a", "b"}}).Err())
	require.NoError(t, <-read)
	for cursor != 0 {
		page()
	}
	delete(seen, "stream")
	require.Equal(t, members, len(seen))
}

// A reader endpoint leads each connection to another replica, and blocking reads shuffle the dedicated connections.
func TestScanEndsBehindABalancedAddress(t *testing.T) {
	t.Parallel()
	e := startEndpoint(t)
	ctx, client := within(t), e.connect()
	servers := []*redis.Client{e.old, e.next}
	for _, server := range servers {
		require.NoError(t, server.Eval(ctx, "for i = 2, ARGV[1] do redis.call('set', i, 1) end return redis.call('set', 'k', 1)", nil, members).Err())
	}
	popped := make(chan error, 2)
	block := func(server *redis.Client) {
		go func() { popped <- client.BLPop(ctx, 0, "list").Err() }()
		require.Eventually(t, func() bool {
			return strings.Contains(server.Info(ctx, "clients").Val(), "blocked_clients:1")
		}, harness.Timeout, time.Millisecond)
	}
	block(e.old)
	e.target.Store(e.next)
	block(e.next)
	seen := map[string]bool{}
	for page, cursor := 0, uint64(0); page == 0 || cursor != 0; page++ {
		server := servers[page%2] // only the connection to this one is free
		require.NoError(t, server.RPush(ctx, "list", 1).Err())
		require.NoError(t, <-popped)
		keys, next, err := client.Scan(ctx, cursor, "", 500).Result()
		require.NoError(t, err)
		for _, key := range keys {
			seen[key] = true
		}
		cursor = next
		block(server)
	}
	require.Len(t, seen, members)
}

// The connection for large replies would lead to the other server, which orders its keys differently.
func TestScanWithLargePagesStaysAtOneServer(t *testing.T) {
	t.Parallel()
	e := startEndpoint(t)
	ctx, client := within(t), e.connect()
	for _, server := range []*redis.Client{e.old, e.next} {
		require.NoError(t, server.Eval(ctx, `for i = 1, ARGV[1] do
			local name = string.rep('x', 100) .. i
			redis.call('set', name, 1) redis.call('sadd', 'set', name)
		end return 1`, nil, members).Err())
	}
	e.target.Store(e.next)
	for _, first := range []func() *redis.ScanCmd{
		func() *redis.ScanCmd { return client.SScan(ctx, "set", 0, "", 700) },
		func() *redis.ScanCmd { return client.Scan(ctx, 0, "x*", 700) },
	} {
		for range 3 {
			it, seen := first().Iterator(), map[string]bool{}
			for name := range it.Vals(ctx) {
				seen[name] = true
			}
			require.NoError(t, it.Err())
			require.Equal(t, members, len(seen))
		}
	}
}

// A holdingConn keeps back the request for the key "late", and all behind it. It then sends itself to `holds`.
type holdingConn struct {
	net.Conn
	holds chan<- *holdingConn

	mu   sync.Mutex
	held []byte
}

func (c *holdingConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held == nil {
		if !bytes.Contains(p, []byte("\nlate\r")) {
			return c.Conn.Write(p)
		}
		c.holds <- c
	}
	c.held = append(c.held, p...)
	return len(p), nil
}

func (c *holdingConn) release() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, err := c.Conn.Write(c.held)
	c.held = nil
	return err
}

// While a late reply stalls the scan's connection, its pages come from the other server. Then they return, without a dial.
func TestScanMissesNoMemberWhileItsConnectionStalls(t *testing.T) {
	t.Parallel()
	e := startWithSets(t)
	holds := make(chan *holdingConn, 1)
	ctx, client := within(t), e.connect(func(o *redis.UniversalOptions) {
		dial := o.Dialer
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := dial(ctx, network, addr)
			return &holdingConn{Conn: nc, holds: holds}, err
		}
	})
	seen, cursor := map[string]bool{}, uint64(0)
	page := func() {
		names, next, err := client.SScan(ctx, "set", cursor, "", members/10).Result()
		require.NoError(t, err)
		for _, name := range names {
			seen[name] = true
		}
		cursor = next
	}
	page()
	e.target.Store(e.next)
	late := make(chan error, 1)
	go func() { late <- client.SScan(ctx, "late", 0, "", 0).Err() }()
	stalled := <-holds
	for range 5 {
		page()
	}
	require.NoError(t, stalled.release())
	require.NoError(t, <-late)
	for cursor != 0 {
		page()
	}
	require.Equal(t, members, len(seen))
}

// startWithSets returns an endpoint whose servers have the same keys, and the same members in the key "set".
func startWithSets(t *testing.T) *endpoint {
	e := startEndpoint(t)
	for _, server := range []*redis.Client{e.old, e.next} {
		require.NoError(t, server.Eval(within(t), `for i = 1, ARGV[1] do
			redis.call('sadd', 'set', 'm' .. i) redis.call('set', 'm' .. i, 1)
		end return 1`, nil, members).Err())
	}
	return e
}

var scansOfSets = map[string]func(ctx context.Context, c redis.Cmdable, cursor uint64) *redis.ScanCmd{
	"scan": func(ctx context.Context, c redis.Cmdable, cursor uint64) *redis.ScanCmd {
		return c.Scan(ctx, cursor, "m*", members/10)
	},
	"sscan": func(ctx context.Context, c redis.Cmdable, cursor uint64) *redis.ScanCmd {
		return c.SScan(ctx, "set", cursor, "", members/10)
	},
}

// Writes have other connections than reads, and a large one gets its own.
func TestScanInPipelinesWithWritesEnds(t *testing.T) {
	t.Parallel()
	e := startWithSets(t)
	for name, scan := range scansOfSets {
		e.target.Store(e.old)
		ctx, client := within(t), e.connect()
		var all []string
		for page, cursor := 0, uint64(0); page == 0 || cursor != 0; page++ {
			p := client.Pipeline()
			if page%3 > 0 {
				p.Set(ctx, "k", make([]byte, (page%3-1)<<21), 0)
			}
			cmd := scan(ctx, p, cursor)
			_, err := p.Exec(ctx)
			require.NoError(t, err)
			var found []string
			found, cursor = cmd.Val()
			all = append(all, found...)
			e.target.Store(e.next)
		}
		require.Less(t, len(all), 3*members/2, "%s starts again at most once, on its second page", name)
		slices.Sort(all)
		require.Equal(t, members, len(slices.Compact(all)), name)
	}
}

// Each new connection leads to the other server.
func TestScanWhoseConnectionsAreCutMissesNothingOrFails(t *testing.T) {
	t.Parallel()
	e := startWithSets(t)
	for name, scan := range scansOfSets {
		for _, cuts := range []int{2, 1000} {
			e.target.Store(e.old)
			ctx, client := within(t), e.connect()
			seen, from, to := map[string]bool{}, e.old, e.next
			var err error
			for page, cursor := 0, uint64(0); page == 0 || cursor != 0; page++ {
				require.Less(t, page, 100, "%s keeps starting again", name)
				var found []string
				found, cursor, err = scan(ctx, client, cursor).Result()
				for _, member := range found {
					seen[member] = true
				}
				if page < cuts {
					e.target.Store(to)
					require.NoError(t, from.ClientKillByFilter(ctx, "type", "normal").Err())
					from, to = to, from
				}
			}
			if cuts > 2 {
				require.ErrorContains(t, err, "again", name)
			} else {
				require.NoError(t, err, name)
				require.Equal(t, members, len(seen), name)
			}
		}
	}
}

func TestHugeWriteBesideAScanHasItsOwnConnection(t *testing.T) {
	t.Parallel()
	e := startWithSets(t)
	ctx, client := within(t), e.connect()
	connections := func(more func(redis.Pipeliner)) int {
		p := client.Pipeline()
		more(p)
		p.SScan(ctx, "set", 0, "", 10)
		_, err := p.Exec(ctx)
		require.NoError(t, err)
		return strings.Count(e.old.ClientList(ctx).Val(), "cmd=sscan")
	}
	require.Equal(t, 1, connections(func(redis.Pipeliner) {}))
	require.Equal(t, 2, connections(func(p redis.Pipeliner) { p.Set(ctx, "k", make([]byte, 2<<20), 0) }))
}

// As with go-redis, a program without concurrency has one connection, and so one server.
func TestScanFindsWhatTheClientHasWrittenBeforeItsNameMoved(t *testing.T) {
	t.Parallel()
	e := startEndpoint(t)
	ctx, client := within(t), e.connect()
	require.NoError(t, client.SAdd(ctx, "set", "m").Err())
	require.NoError(t, client.Set(ctx, "m", 1, 0).Err())
	e.target.Store(e.next)
	for name, scan := range scansOfSets {
		found, _, err := scan(ctx, client, 0).Result()
		require.NoError(t, err)
		require.Equal(t, []string{"m"}, found, name)
	}
}
