//go:build integration

package sharding_test

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/routing"
)

// stream tracks a streaming call (one that takes and returns iterators) and its results so far.
type stream struct {
	*caller
	keys     []*trackedKey
	requests []request // one request for each key
	taken    int       // number of keys that the call has read from its input
	yielded  int       // number of keys that the call has returned
	left     bool      // true if the caller has stopped iterating over the results early
	byKey    map[*trackedKey][]report
}

func (c *caller) newStream(keys []*trackedKey, requests []request) *stream {
	return &stream{caller: c, keys: keys, requests: requests, byKey: make(map[*trackedKey][]report)}
}

func (c *caller) mgetSeq(ctx context.Context, keys []*trackedKey, opts []batch.Option) {
	s := c.newStream(keys, slices.Repeat([]request{getRequest}, len(keys)))
	for name, value := range batch.MGetSeq(ctx, c.client, taken(s, names(keys)), opts...) {
		if !s.takes(name, value.Err, valueOrNil(value.Data, value.OK)) {
			break
		}
	}
	s.end(false)
}

func (c *caller) msetSeq(ctx context.Context, keys []*trackedKey, opts []batch.Option) {
	pairs, requests := c.pairs(keys, false)
	s := c.newStream(keys, requests)
	s.write(batch.MSetSeq(ctx, c.client, taken(s, pairs), opts...))
}

func (c *caller) msetAsSeq(ctx context.Context, keys []*trackedKey, opts []batch.Option) {
	pairs, requests := c.pairs(keys, true)
	var items []batch.Item[string]
	for _, pair := range pairs {
		items = append(items, batch.Item[string]{Key: pair.Key, Value: pair.Value, TTL: time.Hour})
	}
	s := c.newStream(keys, requests)
	s.write(batch.MSetAsSeq(ctx, c.client, batch.StringCodec{}, taken(s, items), opts...))
}

func (c *caller) unlinkSeq(ctx context.Context, keys []*trackedKey, opts []batch.Option) {
	s := c.newStream(keys, slices.Repeat([]request{delRequest}, len(keys)))
	s.write(batch.UnlinkSeq(ctx, c.client, taken(s, names(keys)), opts...))
}

// write consumes seq, which yields the results of a stream of write commands.
func (s *stream) write(seq iter.Seq2[string, error]) {
	for name, err := range seq {
		if !s.takes(name, err, "") {
			break
		}
	}
	s.end(true)
}

// taken returns an iterator over the items. The iterator counts the consumed items in s.taken.
func taken[T any](s *stream, items []T) iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, item := range items {
			if s.taken++; !yield(item) {
				return
			}
		}
	}
}

// takes records one result of the stream, and reports whether the caller continues the loop.
func (s *stream) takes(name string, err error, reply string) bool {
	if s.yielded == s.taken || name != s.keys[s.yielded].name {
		s.errorf("a stream yields %q, %v as number %d of %q", name, err, s.yielded, names(s.keys[:s.taken]))
		return false
	}
	t := report{outcome: outcomeOf(err)}
	if err == nil {
		t.reply = reply
	}
	s.note(t, err)
	s.left = s.random.IntN(2*largestBatch) == 0
	return !s.left
}

// note records t as the result for the next key of the stream.
func (s *stream) note(t report, err error) {
	k := s.keys[s.yielded]
	t.request, t.at = s.requests[s.yielded], time.Now()
	followsLostWrite := slices.ContainsFunc(s.byKey[k], func(r report) bool { return !r.reads && r.outcome == routing.Unknown })
	if !followsLostWrite || t.outcome != routing.NotExecuted { // otherwise the stream has kept the order of the key
		s.countReport(t, err)
	}
	s.byKey[k] = append(s.byKey[k], t)
	s.yielded++
}

// end checks the results of the stream against the possible states of the keys. If the caller has stopped
// iterating early, some keys have no result. Their outcome counts as unknown.
func (s *stream) end(inOrder bool) {
	if !s.left && s.yielded < s.taken {
		s.errorf("a stream ends after %d of %d", s.yielded, s.taken)
	}
	for s.yielded < s.taken {
		s.hasTime = false
		s.note(report{outcome: routing.Unknown}, nil)
	}
	s.teach(s.byKey, inOrder)
}

// outcomeOf returns the routing.Outcome that err indicates.
func outcomeOf(err error) routing.Outcome {
	switch {
	case err == nil:
		return routing.Done
	case slotmesh.SafeToRetry(err):
		return routing.NotExecuted
	default:
		return routing.Unknown
	}
}
