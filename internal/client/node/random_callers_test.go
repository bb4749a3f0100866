package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// Callers use a pool at random. The node resets connections, is slow, pauses and refuses
// connections. Afterwards the test compares the results of the callers with the requests that
// the node has executed.
func TestSized_RandomCallersAndFailures(t *testing.T) {
	testseed.Run(t, integration.Size(10, 30), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) { newModel(t, seed).run() })
	})
}

const (
	modelSteps         = 800
	modelTimeout       = 2 * time.Second // read timeout of the connections
	modelMaxBorrowed   = 4               // maximum number of borrowed connections
	modelBorrowTimeout = 300 * time.Millisecond
)

// A model is one run of the test, with its own pool and node.
type model struct {
	t    *testing.T
	seed uint64
	p    *Pool
	node *unreliableNode

	health Health // the health that OnChange has reported last

	mu  sync.Mutex
	all []*result
}

// A result is what a caller knows about the requests of one exchange.
type result struct {
	ids      []string
	answered int
	unsent   []bool
}

func newModel(t *testing.T, seed uint64) *model {
	r := rand.New(rand.NewPCG(seed, 0))
	m := &model{t: t, seed: seed}
	m.node = &unreliableNode{r: rand.New(rand.NewPCG(seed, 1)), faultRate: []int{0, 2, 10, 50}[r.IntN(4)], at: make(map[string]position)}
	h := Handshake{Protocol: resp.RESP3}
	if r.IntN(2) == 0 {
		h = Handshake{ClientName: "model"}
	}
	opts := PoolOptions{
		Dial: m.node.dial, Handshake: h, ReadTimeout: modelTimeout, WriteTimeout: time.Minute,
		MaxBorrowed: modelMaxBorrowed, BorrowTimeout: modelBorrowTimeout, OnChange: m.changed,
	}
	opts.SuspectAfter = []time.Duration{0, 20 * time.Millisecond, 300 * time.Millisecond}[r.IntN(3)]
	opts.DialTimeout = []time.Duration{0, 100 * time.Millisecond, 2 * time.Second}[r.IntN(3)]
	if r.IntN(2) == 0 {
		opts.Breaker = &testBreaker{failures: 1 + r.IntN(4)}
	}
	m.p = NewPool(opts)
	return m
}

// changed checks that each health change starts from the health in which the previous change ended.
func (m *model) changed(c HealthChange) {
	if c.From != m.health || c.To == c.From || c.To == Up && c.Cause != nil || (c.Down > 0) != (c.To == Up) && c.To != Up {
		m.t.Errorf("%v follows %v", c, m.health)
	}
	m.health = c.To
}

func (m *model) run() {
	r := rand.New(rand.NewPCG(m.seed, 2))
	hangs := time.AfterFunc(2*time.Hour, func() {
		panic(fmt.Sprintf("SLOTMESH_SEED=%d: a caller hangs", m.seed))
	})
	var callers sync.WaitGroup
	n := 1 + r.IntN(24)
	for i := range n {
		c := &caller{m: m, name: i, r: rand.New(rand.NewPCG(m.seed, uint64(i+10)))}
		callers.Go(func() { c.run(modelSteps / n) })
	}
	over := make(chan struct{})
	var outages sync.WaitGroup
	outages.Go(func() { m.node.causeOutages(over) })
	callers.Wait()
	close(over)
	outages.Wait()
	m.checkPermits()
	m.checkUsable()
	m.p.Close()
	require.Zero(m.t, m.p.Counts().Open)
	m.node.close()
	hangs.Stop()
	synctest.Wait()
	m.checkExecuted()
}

// checkPermits checks that all borrowed connections were given back.
func (m *model) checkPermits() {
	time.Sleep(time.Minute) // wait until the abandoned dials have finished
	synctest.Wait()
	require.Zero(m.t, m.p.queue(Reading).callers())
	require.Empty(m.t, m.p.borrowed)
	require.LessOrEqual(m.t, m.p.Counts().Open, modelMaxBorrowed+maxShared+1)
}

// checkUsable makes the node reliable, and checks that the pool then works again.
func (m *model) checkUsable() {
	m.node.endFaults()
	m.checkUp()
	for _, get := range []func(context.Context) (*Conn, error){
		func(ctx context.Context) (*Conn, error) { return getShared(ctx, m.p) },
		func(ctx context.Context) (*Conn, error) { return getBorrowed(ctx, m.p) },
	} {
		c, err := get(m.t.Context())
		require.NoError(m.t, err)
		x := exchange("last")
		require.NoError(m.t, do(m.t.Context(), c, x))
		require.Equal(m.t, bulk("last"), string(x.Reply(0)))
	}
}

// checkUp checks that the pool marks a recovered node as Up soon after a caller tries to use it.
func (m *model) checkUp() {
	const soon = 2 * time.Second
	start := time.Now()
	for {
		_, err := getShared(m.t.Context(), m.p)
		if err == nil {
			break
		}
		m.p.Unavailable() // restarts probing, as a real caller does while it waits for the node
		require.ErrorAs(m.t, err, new(*UnavailableError))
		require.LessOrEqual(m.t, time.Since(start), soon, "the node is not used: %v", err)
		time.Sleep(10 * time.Millisecond)
	}
	time.Sleep(time.Minute) // wait until all late replies have arrived or timed out
	synctest.Wait()
	require.Equal(m.t, Up, m.p.Health())
	require.Equal(m.t, Up, m.health)
	if g, ok := m.p.opts.Breaker.(*testBreaker); ok {
		g.mu.Lock()
		defer g.mu.Unlock()
		require.Zero(m.t, g.running, "each attempt was reported")
	}
}

// checkExecuted compares the results of the callers with the requests that the node has
// executed.
func (m *model) checkExecuted() {
	require.Empty(m.t, m.node.twice)
	for _, a := range m.all {
		for i, id := range a.ids {
			where, executed := m.node.at[id]
			switch {
			case i < a.answered:
				require.True(m.t, executed, "%s was answered", id)
			case a.unsent == nil || a.unsent[i]:
				require.False(m.t, executed, "%s was unsent", id)
			}
			if executed && i > 0 {
				before := m.node.at[a.ids[i-1]]
				require.Equal(m.t, position{before.conn, before.number + 1}, where, "%s: the requests of an exchange follow each other", id)
			}
		}
	}
}

// A caller is one of the concurrent users of the pool.
type caller struct {
	m    *model
	name int
	r    *rand.Rand
	made int
	used []*conn.RequestBatch
}

func (c *caller) run(steps int) {
	defer func() {
		if p := recover(); p != nil {
			c.m.t.Errorf("%v\n%s", p, debug.Stack())
		}
	}()
	for range steps {
		if c.m.t.Failed() {
			return
		}
		ctx, cancel := c.context()
		if c.r.IntN(8) == 0 {
			c.borrow(ctx)
		} else {
			c.share(ctx)
		}
		cancel()
		if c.r.IntN(4) == 0 {
			time.Sleep(time.Duration(c.r.Int64N(int64(20 * time.Millisecond))))
		}
	}
}

// context returns a context that may end at any time.
func (c *caller) context() (context.Context, func()) {
	after := []time.Duration{0, time.Microsecond, 10 * time.Millisecond, time.Second}[c.r.IntN(4)]
	if c.r.IntN(8) == 0 {
		return context.WithTimeout(context.Background(), after)
	}
	ctx, cancel := context.WithCancel(context.Background())
	if c.r.IntN(8) == 0 {
		time.AfterFunc(after, cancel)
	}
	return ctx, cancel
}

// share sends an exchange over a shared connection. If this connection is stalled, the method tries another one.
func (c *caller) share(ctx context.Context) {
	repeatable := c.r.IntN(2) == 0
	for range maxShared {
		link, err := getShared(ctx, c.m.p)
		if err != nil {
			c.checkNoConn(ctx, err)
			return
		}
		if c.exchange(ctx, link, repeatable) {
			return
		}
	}
}

// borrow sends some exchanges over a borrowed connection.
func (c *caller) borrow(ctx context.Context) {
	link, err := getBorrowed(ctx, c.m.p)
	if err != nil {
		c.checkNoConn(ctx, err)
		return
	}
	for range 1 + c.r.IntN(3) {
		c.exchange(ctx, link, false)
	}
	c.m.p.GiveBack(link)
}

// checkNoConn checks the error that a caller received instead of a connection.
func (c *caller) checkNoConn(ctx context.Context, err error) {
	var failed *ConnectError
	if errors.As(err, new(*UnavailableError)) {
		c.m.p.Unavailable()
	} else if !errors.As(err, &failed) && !errors.Is(err, ErrPoolTimeout) && (ctx.Err() == nil || !errors.Is(err, ctx.Err())) {
		c.m.t.Errorf("no connection: %v", err)
	}
	time.Sleep(time.Duration(c.r.Int64N(int64(100 * time.Millisecond))))
}

// exchange sends some requests and checks the result. It returns false if the requests must be
// sent over another connection.
func (c *caller) exchange(ctx context.Context, link *Conn, repeatable bool) bool {
	x, a := c.make()
	x.Flags |= conn.Repeatable.If(repeatable)
	x.Flags |= conn.AnyNode.If(repeatable && c.r.IntN(4) == 0)
	if link.Submit(x) != nil {
		return true // nothing was sent, so there is no result to check
	}
	if c.r.IntN(16) == 0 {
		time.Sleep(time.Duration(c.r.Int64N(int64(500 * time.Millisecond))))
	}
	began := time.Now()
	err := link.Wait(ctx, x)
	a.answered = x.Answered()
	for i := range a.answered {
		if got := string(x.Reply(i)); got != bulk(a.ids[i]) {
			c.m.t.Errorf("%s got %.60q", a.ids[i], got)
		}
	}
	unsent := make([]bool, len(a.ids))
	for i := range a.ids {
		unsent[i] = err != nil && link.Unsent(x, i)
	}
	c.m.mu.Lock()
	a.unsent = unsent
	c.m.mu.Unlock()
	if d, ok := ctx.Deadline(); ok && time.Since(d) > 0 && d.After(began) {
		c.m.t.Errorf("%s was given up %v late", a.ids[0], time.Since(d))
	}
	switch {
	case err == nil:
		if a.answered != len(a.ids) {
			c.m.t.Errorf("%s: %d of %d replies, and no error", a.ids[0], a.answered, len(a.ids))
		}
		c.used = append(c.used, x)
	case errors.Is(err, conn.ErrStalled):
		if !repeatable && !unsent[0] {
			c.m.t.Errorf("%s was sent away", a.ids[0])
		}
		return false
	case ctx.Err() != nil && errors.Is(err, ctx.Err()):
	case link.Err() == nil || !errors.Is(err, link.Err()):
		c.m.t.Errorf("%s ended with %v, the connection with %v", a.ids[0], err, link.Err())
	}
	return true
}

// make returns an exchange of up to three requests, and an empty result for it.
func (c *caller) make() (*conn.RequestBatch, *result) {
	x := &conn.RequestBatch{}
	if n := len(c.used); n > 0 {
		x, c.used = c.used[n-1], c.used[:n-1]
		x.Reset()
	}
	c.made++
	a := &result{}
	for i := range 1 + c.r.IntN(3) {
		id := fmt.Sprintf("%d:%d:%d", c.name, c.made, i)
		size := 0
		if c.r.IntN(200) == 0 {
			size = c.r.IntN(300 << 10)
		}
		a.ids = append(a.ids, id)
		x.Request, _ = resp.AppendRequest(x.Request, []any{"RUN", make([]byte, size), id})
		x.Ends = append(x.Ends, len(x.Request))
	}
	c.m.mu.Lock()
	c.m.all = append(c.m.all, a)
	c.m.mu.Unlock()
	return x, a
}
