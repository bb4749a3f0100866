package pubsub

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// ErrMessagesLost is what a loop gets in place of a repeated confirmation.
var ErrMessagesLost = errors.New("slotmesh: messages may be missing or repeated")

// A Message is a message of a channel. Its strings share the memory of its frame, which is therefore never recycled.
type Message struct{ Channel, Pattern, Payload string }

// Messages subscribes to topics of one kind, and waits as the first command of a redis.PubSub does. The result reads the queue of
// that Subscriber, which holds `limit` bytes.
//
// The caller may rely on the subscriptions from the return on. So an earlier confirmation is left out, and each later one means
// a possible loss. That includes all confirmations of a second loop over the result, which subscribes anew.
func (hs *Hubs) Messages(ctx context.Context, kind Kind, names []string, limit int) iter.Seq2[Message, error] {
	if len(names) == 0 {
		return func(yield func(Message, error) bool) {
			yield(Message{}, errors.New("slotmesh: no channel or pattern to subscribe to"))
		}
	}
	sorted := slices.Compact(slices.Sorted(slices.Values(names)))
	audience := kinds[kind].subscribe + " " + strings.Join(sorted, "\x00")
	// Each name occurs once, or its second confirmation would be a false alarm. The first name chooses the node.
	first, _ := slices.BinarySearch(sorted, names[0])
	topics := topicsOf(kind, slices.Concat(sorted[first:], sorted[:first]))

	begin := func(awaits bool) *loop {
		s := hs.arrive(audience)
		defer s.leave()
		l := &loop{s, context.AfterFunc(ctx, func() { _ = s.Close() })}
		_ = s.SetReadBuffer(limit)
		if s.isOpen() && ctx.Err() == nil {
			s.starting = awaits
			s.hub.Load().core.subscribe(s, topics, time.Now())
			if awaits {
				s.await(topics, true)
			}
			s.starting = false
		}
		return l
	}
	var unread atomic.Pointer[loop]
	unread.Store(begin(true))
	return func(yield func(Message, error) bool) {
		l := unread.Swap(nil)
		if l == nil {
			l = begin(false)
		}
		l.run(ctx, kind, yield)
	}
}

// A loop reads the queue of a Subscriber, which closes when the loop's context ends.
type loop struct {
	*Subscriber
	forgetContext func() bool
}

func (l *loop) run(ctx context.Context, kind Kind, yield func(Message, error) bool) {
	defer l.Close()
	defer l.forgetContext()
	var frames [64]entry
	for n := l.takeFrames(frames[:]); n > 0; n = l.takeFrames(frames[:]) {
		for _, e := range frames[:n] {
			if ctx.Err() != nil {
				break
			}
			if !yield(e.forLoop(kind)) {
				return
			}
		}
		clear(frames[:n])
	}
	err := ctx.Err()
	if err == nil {
		err = redis.ErrClosed
	}
	yield(Message{}, err)
}

// message returns what a loop gets for a message of t.
func (t Topic) message(got push) Message {
	payload, _ := cutText(got.rest)
	if t.Kind == Pattern {
		return Message{Channel: got.channel, Pattern: t.Name, Payload: payload}
	}
	return Message{Channel: t.Name, Payload: payload}
}

// forLoop converts a message, an error or a confirmation.
func (e entry) forLoop(kind Kind) (Message, error) {
	if e.parsed != nil {
		return *e.parsed, nil
	}
	if resp.Kind(e.frame[0]) == resp.Error {
		return Message{}, replyError(e.frame[1 : len(e.frame)-2])
	}
	got, _ := parsePush(e.frame)
	m := Message{Channel: got.name}
	if kind == Pattern {
		m = Message{Pattern: got.name}
	}
	return m, fmt.Errorf("%w: %v", ErrMessagesLost, Topic{kind, got.name})
}

// A replyError is a redis.Error, as PubSub.Receive returns for the same frame.
type replyError string

func (e replyError) Error() string { return string(e) }
func (replyError) RedisError()     {}
