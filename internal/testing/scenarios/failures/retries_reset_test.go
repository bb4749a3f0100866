//go:build integration

package failures_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
	"github.com/slotmesh/slotmesh/routing"
)

// caller makes random calls with its own keys on one node, and knows the values that these keys must have.
type caller struct {
	t      *testing.T
	client *slotmesh.Client
	random *rand.Rand
	key    string

	calls           int
	value           string          // value that the last successful SET stored
	perhaps         map[string]bool // values of SETs whose outcome is unknown
	n, pushes, pops counts
}

// counts has the number of writes that ran, and the number of writes that may have run.
type counts struct{ done, perhaps int }

// add records the outcome of a write. The write may fail only with the outcome routing.Unknown.
func (n *counts) add(c *caller, err error) {
	var failed *slotmesh.Error
	switch {
	case err == nil:
		n.done++
	case errors.As(err, &failed) && failed.Outcome == routing.Unknown:
		n.perhaps++
	default:
		c.t.Errorf("a write: %v", err)
	}
}

// run makes calls until ctx ends.
func (c *caller) run(ctx context.Context) {
	ways := []func(context.Context){c.set, c.get, c.mget, c.incr, c.pipeline, c.transaction, c.list}
	for ctx.Err() == nil {
		ways[c.random.IntN(len(ways))](c.t.Context())
		c.calls++
	}
}

func (c *caller) set(ctx context.Context) {
	value := fmt.Sprint(c.random.Uint64())
	var written counts
	if written.add(c, c.client.Set(ctx, c.key+"value", value, 0).Err()); written.done == 1 {
		c.value = value
	} else {
		c.perhaps[value] = true
	}
}

func (c *caller) get(ctx context.Context) {
	got, err := c.client.Get(ctx, c.key+"value").Result()
	if err != nil && !(err == redis.Nil && c.value == "") {
		c.t.Errorf("a read: %v", err)
	}
	c.requireStored(got)
}

func (c *caller) mget(ctx context.Context) {
	values, err := c.client.MGet(ctx, c.key+"value", harness.KeyOn(0, "soak"), harness.KeyOn(1, "soak"), harness.KeyOn(2, "soak")).Result()
	if err != nil {
		c.t.Errorf("a read: %v", err)
		return
	}
	got, _ := values[0].(string)
	c.requireStored(got)
	for i, value := range values[1:] {
		if value != harness.KeyOn(i, "soak") {
			c.t.Errorf("MGET: %q for %q", value, harness.KeyOn(i, "soak"))
		}
	}
}

// requireStored checks a value that was read from the key. The value must come from the last successful SET, or from
// any SET with an unknown outcome. Even an old SET with an unknown outcome counts, because the node may execute it
// late.
func (c *caller) requireStored(got string) {
	if got != c.value && !c.perhaps[got] {
		c.t.Errorf("%s is %q, want %q, or one of %d others", c.key, got, c.value, len(c.perhaps))
	}
}

func (c *caller) incr(ctx context.Context) { c.n.add(c, c.client.Incr(ctx, c.key+"n").Err()) }

func (c *caller) incrs(p redis.Pipeliner) error {
	for range 3 {
		p.Incr(context.Background(), c.key+"n")
	}
	return nil
}

func (c *caller) pipeline(ctx context.Context) {
	cmds, _ := c.client.Pipelined(ctx, c.incrs)
	for _, cmd := range cmds {
		c.n.add(c, cmd.Err())
	}
}

func (c *caller) transaction(ctx context.Context) {
	cmds, _ := c.client.TxPipelined(ctx, c.incrs)
	for _, cmd := range cmds {
		c.n.add(c, cmd.Err())
	}
}

// list pushes an element to a list, and pops an element if the list has one.
func (c *caller) list(ctx context.Context) {
	c.pushes.add(c, c.client.RPush(ctx, c.key+"list", "x").Err())
	if err := c.client.BLPop(ctx, time.Second, c.key+"list").Err(); err != redis.Nil {
		c.pops.add(c, err)
	}
}

// settle compares the final values on the node with the results of the calls.
func (c *caller) settle(ctx context.Context) {
	n, err := c.client.Get(ctx, c.key+"n").Int()
	if err != redis.Nil { // if the test is short, a caller may have made no INCR; then n is 0
		require.NoError(c.t, err)
	}
	require.GreaterOrEqual(c.t, n, c.n.done, "none is lost")
	require.LessOrEqual(c.t, n, c.n.done+c.n.perhaps, "none is doubled")
	left, err := c.client.LLen(ctx, c.key+"list").Result()
	require.NoError(c.t, err)
	require.GreaterOrEqual(c.t, int(left), c.pushes.done-c.pops.done-c.pops.perhaps)
	require.LessOrEqual(c.t, int(left), c.pushes.done+c.pushes.perhaps-c.pops.done)
}

// The network and the nodes reset connections at random. No read may fail, each write must report its true
// outcome, and no resources may leak. A soak run takes five minutes.
func TestOutcomesAreTrueWhileConnectionsAreReset(t *testing.T) {
	lasts := 3 * time.Second
	if integration.Soak() {
		lasts = 5 * time.Minute
	}
	harness.Real(t, func(c *harness.Cluster) {
		resetConnections(c, time.Second/2)
		before := harness.MeasureFootprint()
		resetConnections(c, lasts)
		harness.RequireNoMore(t, before)
	})
}

func resetConnections(c *harness.Cluster, lasts time.Duration) {
	seed := testseed.First(c.T)
	network, random := c.NewNetwork(), rand.New(rand.NewPCG(seed, 0))
	network.Unwrap()
	client := harness.Connect(c.T, slotmesh.Options{Addrs: c.Addrs(), Dialer: network.Dial})
	defer func() { require.NoError(c.T, client.Close()) }() // the caller looks for leaks before the test ends
	for i := range 3 {
		require.NoError(c.T, client.Set(c.T.Context(), harness.KeyOn(i, "soak"), harness.KeyOn(i, "soak"), 0).Err())
	}

	ctx, stop := context.WithTimeout(c.T.Context(), lasts)
	defer stop()
	var running sync.WaitGroup
	callers := make([]*caller, 24)
	for i := range callers {
		callers[i] = &caller{
			t: c.T, client: client, random: rand.New(rand.NewPCG(seed, uint64(i+1))),
			key: harness.KeyOn(i%3, fmt.Sprintf("%v:%d:", lasts, i)), perhaps: make(map[string]bool),
		}
		running.Go(func() { callers[i].run(ctx) })
	}
	resets, tick := 0, time.Tick(100*time.Millisecond)
	for n := 1; ctx.Err() == nil; n++ {
		if network.ResetOne(random) {
			resets++
		}
		if n%10 == 3 {
			c.MustDo(c.Addrs()[random.IntN(len(c.Addrs()))], "client", "kill", "type", "normal")
		}
		<-tick
	}
	running.Wait()

	var calls, unknown int
	for _, caller := range callers {
		caller.settle(c.T.Context())
		calls += caller.calls
		unknown += caller.n.perhaps + caller.pushes.perhaps + caller.pops.perhaps + len(caller.perhaps)
	}
	c.T.Logf("the seed is %d: %d calls, %d resets, %d writes unknown; %+v", seed, calls, resets, unknown, client.Stats())
}
