package conn

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// Callers submit, wait and give up at random. The peer is slow, sends pushes, and fails in one
// of several ways. Afterwards the test compares the results of the callers with the requests
// that the peer has executed. SLOTMESH_SEED repeats a run, except for the order in which
// goroutines run.
func TestSized_RandomCallersAndFailures(t *testing.T) {
	testseed.Run(t, integration.Size(4, 20), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) { newModel(t, seed).run() })
	})
}

const (
	modelTimeout = 2 * time.Second // the read timeout
	modelSteps   = 1500            // approximate number of batches in a run
)

// A model is one run of the test, with its own connection.
type model struct {
	t      *testing.T
	seed   uint64
	c      *Conn
	peer   *recordingPeer
	ending ending

	mu      sync.Mutex
	clock   int // increases by one when a call of Submit begins or ends
	all     []*attempt
	stalled bool // MarkStalled was called
}

// An ending is the way in which the connection of a run ends.
type ending int

const (
	survives ending = iota
	closedByUs
	retiredByUs
	hugeReplies // the client closes the connection after a caller gives up on a huge reply
	closedByPeer
	resetByPeer
	halfReply // the peer closes the connection in the middle of a reply
	invalidReply
	silence
	endings
)

// An attempt is one batch and its result.
type attempt struct {
	x            *RequestBatch
	ids          []string
	began, ended int // values of `clock` at the beginning and at the end of Submit
	err          error
	answered     int
	unsent       []bool
	refused      bool // Submit returned an error
	repeatable   bool
}

func newModel(t *testing.T, seed uint64) *model {
	r := rand.New(rand.NewPCG(seed, 0))
	m := &model{t: t, seed: seed}
	if r.IntN(3) > 0 {
		m.ending = ending(r.IntN(int(endings)))
	}
	opts := Options{ReadTimeout: modelTimeout, WriteTimeout: time.Minute}
	if r.IntN(3) > 0 {
		opts.OnLate = m.late
	}
	c, p := connect(t, opts)
	m.c = c
	m.peer = &recordingPeer{
		Peer: p, r: rand.New(rand.NewPCG(seed, 1)), ending: m.ending,
		last: math.MaxInt, slowReplies: []int{0, 1, 10, 100}[r.IntN(4)],
	}
	if m.ending >= closedByPeer {
		m.peer.last = r.IntN(modelSteps)
	}
	return m
}

func (m *model) run() {
	r := rand.New(rand.NewPCG(m.seed, 2))
	var running sync.WaitGroup
	running.Go(m.peer.serve)
	if m.ending == closedByUs {
		after := time.Duration(r.Int64N(int64(3 * time.Second)))
		running.Go(func() { time.Sleep(after); m.c.Close() })
	}
	if m.ending == retiredByUs {
		defer time.AfterFunc(time.Duration(r.Int64N(int64(3*time.Second))), m.c.Retire).Stop()
	}
	var callers sync.WaitGroup
	n := 1 + r.IntN(24)
	for i := range n {
		caller := &caller{m: m, name: i, r: rand.New(rand.NewPCG(m.seed, uint64(i+10)))}
		callers.Go(func() { caller.run(modelSteps / n) })
	}
	// Detect hangs with a timer. Package synctest reports a deadlock only if no timer is running, and the peer
	// may keep one running.
	hangs := time.AfterFunc(2*time.Hour, func() {
		panic(fmt.Sprintf("SLOTMESH_SEED=%d: a caller hangs", m.seed))
	})
	callers.Wait()
	m.checkConn()
	m.c.Close()
	require.Zero(m.t, m.c.Unanswered())
	running.Wait()
	hangs.Stop()
	m.checkPeer()
}

// checkConn checks that the connection is still usable, unless the test closed it on purpose (see m.ending). In
// particular, cancelling a caller must not close the connection.
func (m *model) checkConn() {
	switch {
	case m.ending == closedByUs || m.ending >= closedByPeer && m.peer.hasEnded():
		return
	case m.c.Closing() && (m.ending == retiredByUs || m.ending == hugeReplies):
		require.ErrorIs(m.t, m.c.Err(), ErrClosed, "no caller waits")
		return
	}
	require.NoError(m.t, m.c.Err(), "nothing has closed it")
	x := &RequestBatch{}
	x.Request, _ = resp.AppendRequest(nil, []any{"ECHO", "last", 1, ""})
	x.Ends = []int{len(x.Request)}
	m.peer.endless()
	require.NoError(m.t, m.c.Do(m.t.Context(), x))
	require.Equal(m.t, answer("last", 1), string(x.Reply(0)))
}

// late is called when a reply is late. It marks the connection as stalled, at once or after a short delay.
func (m *model) late(c *Conn, turn int64) {
	after := []time.Duration{0, time.Microsecond, 50 * time.Millisecond}[rand.IntN(3)]
	time.AfterFunc(after, func() {
		m.mu.Lock()
		m.stalled = true
		m.mu.Unlock()
		c.MarkStalled(turn)
	})
}

// checkPeer compares the results of the callers with the requests that the peer has executed.
func (m *model) checkPeer() {
	at := make(map[string]int)
	for i, id := range m.peer.executed {
		if _, twice := at[id]; twice {
			m.t.Errorf("%s was executed twice", id)
		}
		at[id] = i
	}
	var ran []*attempt
	for _, a := range m.all {
		for i, id := range a.ids {
			where, executed := at[id]
			switch {
			case i < a.answered:
				require.True(m.t, executed, "%s was answered", id)
			case a.refused || a.err != nil && (a.unsent[i] || m.c.Unsent(a.x, i)):
				require.False(m.t, executed, "%s was unsent", id)
			}
			if executed && i > 0 {
				require.Equal(m.t, at[a.ids[i-1]]+1, where, "%s: the requests of a batch follow each other", id)
			}
		}
		if _, executed := at[a.ids[0]]; executed {
			ran = append(ran, a)
		}
	}
	slices.SortFunc(ran, func(a, b *attempt) int { return at[a.ids[0]] - at[b.ids[0]] })
	earliest := math.MaxInt // the minimum of the field `ended` over the attempts that the peer executed after `a`
	for _, a := range slices.Backward(ran) {
		require.Less(m.t, a.began, earliest, "%s was executed out of order", a.ids[0])
		earliest = min(earliest, a.ended)
	}
}

// A caller simulates one of the goroutines that share the connection.
type caller struct {
	m    *model
	name int
	r    *rand.Rand
	made int
	used []*RequestBatch // finished batches, to be used again
}

func (c *caller) run(steps int) {
	defer func() {
		if p := recover(); p != nil { // report the panic as a test failure, so that the seed is logged
			c.m.t.Errorf("%v\n%s", p, debug.Stack())
		}
	}()
	for c.made < steps && !c.m.t.Failed() {
		switch n := c.r.IntN(20); {
		case n < 8:
			c.wait(context.Background(), c.submit())
		case n < 14:
			c.giveUp()
		case n < 16:
			c.wait(context.WithoutCancel(c.m.t.Context()), c.submit())
			c.pause(5 * time.Millisecond)
		case n < 19:
			c.waitLater()
		default:
			c.pause(300 * time.Millisecond)
		}
	}
}

func (c *caller) pause(most time.Duration) { time.Sleep(time.Duration(c.r.Int64N(int64(most)))) }

// giveUp submits a batch and waits for the replies. The context of the wait ends at a random time.
func (c *caller) giveUp() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	after := []time.Duration{0, time.Nanosecond, 300 * time.Microsecond, 10 * time.Millisecond, time.Second}[c.r.IntN(5)]
	switch c.r.IntN(4) {
	case 0:
		cancel()
	case 1:
		go cancel()
	case 2:
		defer time.AfterFunc(after, cancel).Stop()
	case 3:
		ctx, cancel = context.WithTimeout(ctx, after)
		defer cancel()
	}
	c.wait(ctx, c.submit())
}

// waitLater submits several batches, as a call to several nodes does. Later it waits for them in random order.
func (c *caller) waitLater() {
	var attempts []*attempt
	for range c.r.IntN(4) + 1 {
		attempts = append(attempts, c.submit())
		if c.r.IntN(4) == 0 {
			c.pause(time.Millisecond)
		}
	}
	c.pause([]time.Duration{1, time.Millisecond, 200 * time.Millisecond, 2 * modelTimeout}[c.r.IntN(4)])
	c.r.Shuffle(len(attempts), func(i, j int) { attempts[i], attempts[j] = attempts[j], attempts[i] })
	ctx := context.Background()
	if c.r.IntN(3) == 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, time.Duration(c.r.Int64N(int64(5*time.Millisecond))))
		defer cancel()
	}
	for _, a := range attempts {
		c.wait(ctx, a)
	}
}

// size returns a random length. Most lengths are tiny, but a few are large. The parameter `large` is the upper limit.
func (c *caller) size(large int) int {
	switch n := c.r.IntN(100); {
	case n < 85:
		return c.r.IntN(40)
	case n < 98:
		return c.r.IntN(4000)
	default:
		return c.r.IntN(large)
	}
}

func (c *caller) submit() *attempt {
	c.made++
	a := &attempt{x: c.take(), repeatable: c.r.IntN(2) == 0}
	a.x.Flags |= Repeatable.If(a.repeatable)
	large := c.r.IntN(200) == 0 // make the requests too large for one Write
	for i := range c.r.IntN(5) + 1 {
		id := fmt.Sprintf("%d:%d:%d", c.name, c.made, i)
		a.ids = append(a.ids, id)
		size := c.size(200 << 10)
		if large {
			size = 100<<10 + c.r.IntN(100<<10)
		}
		a.x.Request, _ = resp.AppendRequest(a.x.Request, []any{"ECHO", id, c.replySize(id), strings.Repeat("x", size)})
		a.x.Ends = append(a.x.Ends, len(a.x.Request))
	}
	a.began = c.m.tick(a)
	a.err = c.m.c.Submit(a.x)
	a.ended = c.m.tick(nil)
	a.refused = a.err != nil
	return a
}

// take returns either a new batch or a used batch.
func (c *caller) take() *RequestBatch {
	n := len(c.used)
	if n == 0 || c.r.IntN(4) == 0 {
		return &RequestBatch{}
	}
	x := c.used[n-1]
	c.used = c.used[:n-1]
	x.Reset()
	return x
}

// replySize returns the length of the reply to a request. The length depends only on the ID of
// the request.
func (c *caller) replySize(id string) int {
	h := uint32(2166136261)
	for _, b := range []byte(id) {
		h = (h ^ uint32(b)) * 16777619
	}
	r := rand.New(rand.NewPCG(uint64(h), c.m.seed))
	if c.m.ending == hugeReplies && r.IntN(300) == 0 {
		return (hugeReply + r.IntN(2*hugeReply)) &^ 3 // a multiple of 4 makes answer() return a bulk string
	}
	return (&caller{r: r}).size(300 << 10)
}

// tick advances the clock of the model and returns the new time. If a is not nil, tick also
// records this attempt.
func (m *model) tick(a *attempt) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if a != nil {
		m.all = append(m.all, a)
	}
	m.clock++
	return m.clock
}

// wait waits for an attempt and checks its result.
func (c *caller) wait(ctx context.Context, a *attempt) {
	if a.refused {
		leaves := c.m.ending == retiredByUs || c.m.ending == hugeReplies
		stalled := a.x.Flags.Has(Repeatable) && errors.Is(a.err, ErrStalled)
		if !errors.Is(a.err, c.m.c.Err()) && !(leaves && errors.Is(a.err, ErrClosed)) && !stalled {
			c.m.t.Errorf("refused with %v", a.err)
		}
		return
	}
	var over time.Time // time at which ctx ended
	noted := make(chan struct{})
	stop := context.AfterFunc(ctx, func() { over = time.Now(); close(noted) })
	a.err = c.m.c.Wait(ctx, a.x)
	returned := time.Now()
	if !stop() && ctx.Err() != nil {
		<-noted
		if late := returned.Sub(over); late > 0 {
			c.m.t.Errorf("%s was given up %v late", a.ids[0], late)
		}
	}
	a.answered = a.x.Answered()
	for i := range a.answered {
		if got := string(a.x.Reply(i)); got != answer(a.ids[i], c.replySize(a.ids[i])) {
			c.m.t.Errorf("%s got %.60q", a.ids[i], got)
		}
	}
	if a.x.Request[0] != '*' || a.x.Request[len(a.x.Request)-1] != '\n' {
		c.m.t.Errorf("%s: the caller's request was changed", a.ids[0])
	}
	for i := range a.ids {
		a.unsent = append(a.unsent, a.err != nil && c.m.c.Unsent(a.x, i))
	}
	switch {
	case a.err == nil && a.answered != len(a.ids):
		c.m.t.Errorf("%s: %d of %d replies, and no error", a.ids[0], a.answered, len(a.ids))
	case a.err == nil:
		c.used, a.x = append(c.used, a.x), nil
	case ctx.Err() != nil && errors.Is(a.err, ctx.Err()):
	case errors.Is(a.err, ErrStalled):
		behindHugeReply := c.m.ending == hugeReplies && c.m.c.Closing()
		if !a.repeatable || !c.m.wasStalled() && !behindHugeReply {
			c.m.t.Errorf("%s was sent away", a.ids[0])
		}
	case c.m.ending == retiredByUs || c.m.ending == hugeReplies:
		c.m.t.Errorf("%s ended with %v, though it waited", a.ids[0], a.err)
	case c.m.c.Err() == nil || !errors.Is(a.err, c.m.c.Err()):
		c.m.t.Errorf("%s ended with %v, the connection with %v", a.ids[0], a.err, c.m.c.Err())
	}
}

func (m *model) wasStalled() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.stalled
}
