//go:build integration

package sharding_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// caller makes random calls with keys that no other caller uses, and checks the results that these calls
// report.
type caller struct {
	*round
	going  context.Context // done when the test round ends
	random *rand.Rand
	// groups holds the caller's keys. The keys in groups[0] can be in any slots. Each of the remaining groups has keys
	// of a single slot.
	groups  [][]*trackedKey
	hashes  map[*trackedKey]*trackedKey // for a key of a group, a hash with the same hash tag
	old     []*trackedKey               // keys that are no longer used
	texts   int                         // number of values that c.text has generated
	hasTime bool                        // true if the current call has a long deadline, so it should not time out
}

const (
	keysPerGroup = 8
	largestBatch = 12
	// mostOpenWrites is how many writes with an unknown outcome a key may have.
	// A key that has more is replaced with a new key.
	mostOpenWrites = 3
)

func newCaller(ctx context.Context, m *round, number uint64) *caller {
	c := &caller{round: m, going: ctx, random: m.random(number), hashes: map[*trackedKey]*trackedKey{}}
	for i := range len(m.slots) + 1 {
		var group []*trackedKey
		for n := range keysPerGroup {
			name := fmt.Sprintf("model:%d:%d:%d", m.seed, number, n)
			if i > 0 {
				name = harness.KeyIn(m.slots[i-1], name)
			}
			group = append(group, newTrackedKey(name))
		}
		c.groups = append(c.groups, group)
	}
	return c
}

// all returns all keys, including those that are no longer used.
func (c *caller) all() []*trackedKey {
	return slices.Concat(slices.Concat(c.groups...), c.old, slices.Collect(maps.Values(c.hashes)))
}

const hashSuffix = ":hash"

func (c *caller) hashesBeside(keys []*trackedKey) (hashes []*trackedKey) {
	for _, k := range keys {
		if c.hashes[k] == nil {
			c.hashes[k] = newTrackedKey(k.name + hashSuffix)
		}
		hashes = append(hashes, c.hashes[k])
	}
	return hashes
}

// work makes calls until the round is over.
func (c *caller) work() {
	for !c.over.Load() && !c.T.Failed() {
		if c.random.IntN(30) == 0 {
			c.breakConnection(c.random)
		}
		kind := callKinds[c.random.IntN(len(callKinds))]
		keys, opts := c.pick(kind.native)
		ctx, cancel := c.deadline()
		kind.make(c, ctx, keys, opts)
		cancel()
		c.met.add(kind.name, 1)
		c.calls.Add(1)
		c.renew()
	}
}

// deadline returns the context for the next call. One time in four, the context has a short deadline.
func (c *caller) deadline() (context.Context, context.CancelFunc) {
	if c.hasTime = c.random.IntN(4) > 0; c.hasTime {
		return context.WithTimeout(c.going, harness.Timeout)
	}
	return context.WithTimeout(c.going, time.Duration(c.random.Int64N(int64(c.shortDeadline()))))
}

// pick returns random keys, some of them twice, and options that are valid for these keys.
func (c *caller) pick(native bool) (keys []*trackedKey, opts []batch.Option) {
	from, strategies := slices.Concat(c.groups...), []batch.Strategy{batch.Auto, batch.Serial, batch.Pipelined, batch.Parallel}
	if c.random.IntN(3) == 0 {
		from = c.groups[1+c.random.IntN(migratingSlots)]
		if native {
			strategies = append(strategies, batch.Native)
		}
	}
	for _, i := range c.random.Perm(len(from))[:1+c.random.IntN(min(len(from), largestBatch))] {
		keys = append(keys, from[i])
	}
	for range c.random.IntN(3) {
		keys = append(keys, keys[c.random.IntN(len(keys))])
	}
	opts = append(opts, batch.WithStrategy(strategies[c.random.IntN(len(strategies))]), batch.WithWindow(1+c.random.IntN(largestBatch)))
	if c.random.IntN(2) == 0 {
		opts = append(opts, batch.WithLimits(batch.Limits{
			Keys: 1 + c.random.IntN(4), Bytes: 1 + c.random.IntN(500), Nodes: 1 + c.random.IntN(2),
		}))
	}
	return keys, opts
}

// renew gives up each key that has had too many writes with an unknown outcome, and uses a new key in its place.
func (c *caller) renew() {
	for _, group := range c.groups {
		for i, k := range group {
			if hash := c.hashes[k]; len(k.open) > mostOpenWrites || (hash != nil && len(hash.open) > mostOpenWrites) {
				c.old = append(c.old, k)
				group[i] = newTrackedKey(k.name + "'")
			}
		}
	}
}

// text returns a unique numeric value to store. The values are 1000 apart, so an incremented value cannot be mistaken
// for another stored value.
func (c *caller) text() string {
	c.texts++
	return strconv.Itoa(1000 * c.texts)
}

// A madeCall describes a finished call and its results.
type madeCall struct {
	keys     []*trackedKey
	requests []request // one request per key; a zero request means that nothing is sent for the key
	outcomes *batch.Outcomes
	reply    func(i int) string // returns the reply to the i-th request
	count    func() int64       // returns the sum of all replies; used if the field `reply` is nil
	inOrder  bool               // requests for one key run in order
	once     bool               // requests must not run twice
}

// check verifies that the results of a call are possible, given the states of its keys. If the call has failed, there
// is a 50% chance that check retries the failed requests.
func (c *caller) check(call *madeCall, err error) {
	c.checkError(err, call.outcomes)
	all := make([]int, len(call.keys))
	for i := range all {
		all[i] = i
	}
	c.learn(call, all, 0, false)
	if err == nil || c.random.IntN(2) == 0 {
		return
	}
	ctx, cancel := c.deadline()
	defer cancel()
	// If the requests must not run twice, accept that Retry fails even with a long deadline. For example, a call has
	// two writes to one key. The first write has failed, and the second may have run. Retry refuses to send the first
	// write again, because it could undo the second.
	c.hasTime = c.hasTime && !call.once
	twice := !call.once && c.random.IntN(2) == 0
	if twice {
		ctx = slotmesh.Idempotent(ctx)
	}
	again := slices.DeleteFunc(all, func(i int) bool {
		outcome := call.outcomes.Outcome(i)
		return outcome == routing.Done || outcome == routing.Unknown && !twice && !call.requests[i].reads
	})
	counted := 0
	if call.count != nil {
		counted = int(call.count())
	}
	c.checkError(call.outcomes.Retry(ctx, c.client), call.outcomes)
	c.learn(call, again, counted, twice)
	c.met.add("Retry", 1)
}

// checkError checks that the error of a call matches the outcomes of its keys.
func (c *caller) checkError(err error, o *batch.Outcomes) {
	failed := 0
	for i := range o.Len() {
		if o.Err(i) != nil {
			failed++
		}
	}
	var partial *batch.PartialError
	if !errors.As(err, &partial) {
		partial = new(batch.PartialError)
	}
	if len(partial.Failed) != failed || (err != nil) != (failed > 0) {
		c.errorf("%d requests failed: %v", failed, err)
	}
	for _, f := range partial.Failed {
		if f.Err != o.Err(f.Index) || f.Outcome != o.Outcome(f.Index) || slotmesh.SafeToRetry(f.Err) != (f.Outcome == routing.NotExecuted) {
			c.errorf("%+v is %v", f, o.Outcome(f.Index))
		}
	}
}

// learn checks the results of a call against the possible states of its keys. It checks only the requests whose
// indexes are in the slice `at`.
//
// For the first attempt, pass 0 as `counted`. For a retry, pass the value that call.count() had before the retry.
// call.count() is the sum over all attempts, so learn subtracts `counted` to check only this attempt.
func (c *caller) learn(call *madeCall, at []int, counted int, twice bool) {
	byKey := make(map[*trackedKey][]report)
	for _, i := range at {
		t := report{request: call.requests[i], outcome: call.outcomes.Outcome(i), twice: twice, at: time.Now()}
		if t.does == nil {
			continue
		}
		if t.outcome == routing.Done && call.reply != nil {
			t.reply = call.reply(i)
		}
		if !call.failedForOrder(i) {
			c.countReport(t, call.outcomes.Err(i))
		}
		byKey[call.keys[i]] = append(byKey[call.keys[i]], t)
	}
	least, most := c.teach(byKey, call.inOrder)
	if call.count == nil {
		return
	}
	if n := int(call.count()) - counted; n < least || n > most {
		c.errorf("the sum of the replies is %d, want %d to %d, of %v", n, least, most, byKey)
	}
}

// teach passes each key's reported results to trackedKey.learn. It returns the smallest and the largest value that the
// sum of all replies may have.
func (c *caller) teach(byKey map[*trackedKey][]report, inOrder bool) (least, most int) {
	for k, all := range byKey {
		l, m, err := k.learn(all, inOrder)
		if err != nil {
			c.errorf("%v", err)
		}
		least, most = least+l, most+m
	}
	return least, most
}

// failedForOrder reports whether request i may have failed because a retry would have broken the order of the requests
// for its key. The request then has the refusal of its node, or an error that names the order.
func (call *madeCall) failedForOrder(i int) bool {
	key, err := call.keys[i], call.outcomes.Err(i)
	repeated := slices.Contains(call.keys[:i], key) || slices.Contains(call.keys[i+1:], key)
	return repeated && err != nil && (errors.As(err, new(redis.Error)) || strings.Contains(err.Error(), "could run out of order"))
}

// countReport counts the outcome of a request. If the call had a long deadline, the request must have succeeded, with
// two exceptions:
//   - A write may have an unknown outcome.
//   - A read may time out, if neither of its two attempts got a reply.
func (c *caller) countReport(t report, err error) {
	c.met.add(t.outcome.String(), 1)
	var silence net.Error
	switch {
	case !c.hasTime, t.outcome == routing.Done:
	case t.outcome == routing.Unknown && (!t.reads || errors.As(err, &silence) && silence.Timeout()):
	default:
		c.errorf("there was time enough: %v: %v", t, err)
	}
}
