package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/routing"
)

// A caller makes sequential calls to one shard. It has a counter that nobody else changes, so it can check the
// value in each reply.
type caller struct {
	shard *shard
	key   string

	acknowledged int64 // number of INCRs that were answered
	unknown      int64 // number of INCRs that may or may not have run
	refused      int64 // number of INCRs that were reported as not executed
	last         int64 // value of the counter after the last reply
	lost         int64 // total amount by which the counter fell from one reply to the next
}

// newCallers returns n callers for each shard. The counters are spread over the slots of the shard.
func newCallers(shards []*shard, n int) []*caller {
	prefix := "failover:" + strings.ToLower(rand.Text()[:8])
	var callers []*caller
	for i := range n {
		for _, s := range shards {
			slot := s.slot(i, n)
			callers = append(callers, &caller{shard: s, key: fmt.Sprintf("%s:{%s}:%d", prefix, hashtag.ForSlot(slot), i)})
		}
	}
	return callers
}

// slot divides the slots of the shard into n equal parts, and returns the first slot of part i.
func (s *shard) slot(i, n int) uint16 {
	all := 0
	for _, r := range s.ranges {
		all += r.Len()
	}
	skip := i * all / n
	for _, r := range s.ranges {
		if skip < r.Len() {
			return r.First + uint16(skip)
		}
		skip -= r.Len()
	}
	return s.ranges[0].First
}

// keepCalling makes calls at a fixed rate until ctx ends. If a call is still running when the next
// call is due, the next call is skipped.
func (t *demo) keepCalling(ctx context.Context, c *caller, number int) {
	var pause time.Duration
	if t.set.rate > 0 {
		pause = time.Duration(t.set.callers) * time.Second / time.Duration(t.set.rate)
	}
	turn := pause * time.Duration(number) / time.Duration(len(t.callers)) // callers start at different times
	for n := number / len(t.shards); ctx.Err() == nil; n++ {
		if pause > 0 {
			if late := t.clock.now() - turn; late > 0 {
				turn += (late + pause - 1) / pause * pause
			}
			if !t.clock.waitUntil(ctx, turn) {
				return
			}
			turn += pause
		}
		t.call(context.WithoutCancel(ctx), c, n%2 == 0)
	}
}

// call sends one INCR or one read. The command gets its full timeout, even if the demo ends in the
// meantime.
func (t *demo) call(ctx context.Context, c *caller, incr bool) {
	ctx, cancel := context.WithTimeout(ctx, t.set.deadline)
	defer cancel()
	began := time.Now()
	var err error
	if incr {
		err = t.incr(ctx, c)
	} else {
		var value int64
		if value, err = t.read(ctx, c); err == nil {
			c.record(value, value)
		}
	}
	t.stats.add(call{shard: c.shard.number - 1, incr: incr, took: time.Since(began), err: err})
}

func (t *demo) incr(ctx context.Context, c *caller) error {
	value, err := t.client.Incr(ctx, c.key).Result()
	switch {
	case err == nil:
		c.acknowledged++
		c.record(value, value-1)
	case outcomeOf(err) == routing.Unknown:
		c.unknown++
	default:
		c.refused++
	}
	return err
}

func (t *demo) read(ctx context.Context, c *caller) (int64, error) {
	value, err := t.client.Get(ctx, c.key).Int64()
	if errors.Is(err, redis.Nil) {
		return 0, nil // the key does not exist until the first INCR has run
	}
	return value, err
}

// record stores the counter value from a reply. The parameter `before` is the counter's value just before the call
// ran. For INCR, it is one less than the reply. For GET, it equals the reply. If `before` is less than the value in
// the previous reply, acknowledged INCRs were lost.
func (c *caller) record(value, before int64) {
	c.lost += max(0, c.last-before)
	c.last = value
}

// ranUnconfirmed returns the number of INCRs that ran but were not acknowledged. The result is never negative.
//
// An INCR may run without an acknowledgement only if its outcome is unknown. So a result above c.unknown reveals a
// bug: either an INCR ran twice, or an INCR ran although the client reported it as not executed.
func (c *caller) ranUnconfirmed() int64 { return c.last + c.lost - c.acknowledged }
