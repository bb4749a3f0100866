package pubsub

import (
	"math"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// defaultQueueSize is the limit of a new queue, in bytes. It is what a server keeps for a subscriber by default. Like
// the server, a queue counts only the bytes of the frames.
const defaultQueueSize = 32 << 20

// keepFrames limits the memory of an empty queue. When a queue becomes empty, it frees the slice queue.frames if the
// capacity of this slice exceeds keepFrames.
const keepFrames = 1 << 10

// A queue holds the frames (messages and replies) that a redis.PubSub or a loop has not read yet.
//
// A full queue drops new messages. To tell the reader about the loss, the queue later repeats the confirmation
// ("subscribe" message) of the affected subscription. The reader always gets this confirmation before the next message
// of that subscription.
type queue struct {
	dropped *atomic.Int64 // number of messages that all queues have dropped
	created time.Time     // the origin of queue.clock

	mu      sync.Mutex // guards the fields below
	changed sync.Cond  // wakes Read
	limit   int        // maximum size in bytes; messages that do not fit are dropped
	frames  []entry    // frames[head:] are unread
	head    int
	offset  int // number of bytes of frames[head] that were read
	size    int // size of the unread frames in bytes
	errors  int // number of unread frames that are errors
	// owed holds the topics whose confirmation is postponed until the queue has space. Each value is the subscription
	// count that the confirmation will contain.
	owed map[Topic]int

	// See go_channel.go for these fields.
	last        entry                        // the frame that the previous Read has completed, if any
	lastAt      time.Duration                // when it did that; see queue.clock
	counts      [len(kinds)]int              // the subscription count at the last message of each Kind
	sendTimeout func() (time.Duration, bool) // may be nil

	deadline time.Time   // deadline of Read; zero means no deadline
	timer    *time.Timer // wakes Read at the deadline that it had when it last waited
	timedOut bool        // the last Read ended at its deadline
	closed   bool
}

// An entry is a frame in a queue.
type entry struct {
	frame
	private bool // nobody else has the frame, so it is recycled when it has been read

	parsed *Message // set if the frame is a message for a loop; all loops share it
}

func newQueue(limit int, dropped *atomic.Int64) *queue {
	q := &queue{limit: limit, dropped: dropped, created: time.Now(), owed: make(map[Topic]int)}
	q.changed.L = &q.mu
	return q
}

// SetReadBuffer sets how many bytes of unread messages the queue keeps.
func (q *queue) SetReadBuffer(bytes int) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.limit = min(bytes, math.MaxInt-defaultQueueSize) // see the method `reply`
	return nil
}

func (q *queue) hasUnreadError() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.errors > 0
}

func (q *queue) hasTimedOut() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.timedOut
}

// message queues the message m for the topic t.
//
// If the queue is full, the message is dropped. The subscriber later gets a repeated "subscribe" reply, which tells it
// that messages are missing. That reply contains the number of subscriptions, so the caller passes it as `count`.
func (q *queue) message(t Topic, count int, m entry) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.counts[t.Kind] = count
	if !q.fits(m.frame, q.limit) {
		q.owed[t] = count
		q.dropped.Add(1)
		return
	}
	if _, ok := q.owed[t]; ok {
		q.confirm(t, count)
	}
	q.append(m)
}

// subscribed queues a confirmation of the subscription to t. If the queue is full, the confirmation is postponed.
// Several postponed confirmations for one topic are merged.
func (q *queue) subscribed(t Topic, count int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.size >= q.limit {
		q.owed[t] = count
		return
	}
	q.confirm(t, count)
}

// unsubscribed queues the frame f, which tells the subscriber that its subscription to the topic t has ended.
func (q *queue) unsubscribed(t Topic, f frame) {
	q.mu.Lock()
	delete(q.owed, t)
	q.mu.Unlock()
	q.reply(f)
}

// reply queues a reply or an error. The queue accepts replies even when it is too full for messages. It
// drops a reply only if it would grow beyond its limit by more than defaultQueueSize. That happens only if the
// redis.PubSub keeps sending commands without reading.
func (q *queue) reply(f frame) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.fits(f, q.limit+defaultQueueSize) {
		q.append(entry{frame: f})
	}
}

// fits reports whether f can be added without exceeding the given limit. An empty queue accepts a frame of any
// size. The caller must hold q.mu.
func (q *queue) fits(f frame, limit int) bool {
	return q.size == 0 || len(f) <= limit-q.size
}

// confirm queues a message that confirms the subscription to t. The caller must hold q.mu.
func (q *queue) confirm(t Topic, count int) {
	delete(q.owed, t)
	q.append(entry{frame: confirmation(kinds[t.Kind].subscribe, &t.Name, count)})
}

// append adds a frame to the queue. The caller must hold q.mu.
func (q *queue) append(e entry) {
	if q.closed {
		return
	}
	q.frames = append(q.frames, e)
	q.size += len(e.frame)
	if resp.Kind(e.frame[0]) == resp.Error {
		q.errors++
	}
	q.changed.Signal()
}

// prepend makes f the next frame. No frame may be partly read. The caller must hold q.mu.
func (q *queue) prepend(f frame) {
	q.frames = slices.Insert(q.frames, q.head, entry{frame: f})
	q.size += len(f)
}

// Read reads the next frame, or a part of it. It waits until a frame is available, the deadline has passed, or the queue is closed.
//
// If Read has returned a part of a frame, it returns the rest even after the deadline. A timeout in the middle of a
// frame would confuse go-redis: it keeps the connection but forgets what it has parsed, so it would treat the rest of
// the frame as the next reply.
func (q *queue) Read(p []byte) (n int, err error) {
	now := q.clock()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.timedOut = false
	q.finishLast(now)
	for {
		switch {
		case q.closed:
			return 0, net.ErrClosed
		case !q.deadline.IsZero() && !time.Now().Before(q.deadline):
			if q.offset == 0 {
				q.timedOut = true
				return 0, os.ErrDeadlineExceeded
			}
			return q.take(p, now), nil
		case len(p) == 0:
			return 0, nil
		case q.size > 0:
			return q.take(p, now), nil
		}
		q.wait()
		now = q.clock()
	}
}

// clock returns the age of the queue. That reads one clock, where time.Now reads two, and Read needs the time for each message.
func (q *queue) clock() time.Duration { return time.Since(q.created) }

// take copies unread bytes of the next frame to p, and removes them from the queue. The caller must hold q.mu.
func (q *queue) take(p []byte, now time.Duration) (n int) {
	f := q.frames[q.head].frame
	n = copy(p, f[q.offset:])
	q.offset += n
	if q.offset < len(f) {
		return n
	}
	q.handOut(q.frames[q.head], now)
	q.remove(1)
	return n
}

// takeFrames waits for frames, and moves as many to `into` as fit. It stops at readBuffer bytes, because they no longer count against
// the limit. It returns 0 if the queue is closed.
func (q *queue) takeFrames(into []entry) (n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.size == 0 && !q.closed {
		q.changed.Wait()
	}
	for bytes := 0; n < len(into) && bytes < min(q.size, readBuffer); n++ {
		into[n] = q.frames[q.head+n]
		bytes += len(into[n].frame)
	}
	q.remove(n)
	return n
}

// remove removes the next n frames. The caller must hold q.mu.
func (q *queue) remove(n int) {
	read := q.frames[q.head:][:n]
	for _, e := range read {
		q.size -= len(e.frame)
		if resp.Kind(e.frame[0]) == resp.Error {
			q.errors--
		}
	}
	clear(read)
	q.head += n
	q.offset = 0
	if q.head > len(q.frames)/2 {
		rest := copy(q.frames, q.frames[q.head:])
		clear(q.frames[rest:])
		q.frames, q.head = q.frames[:rest], 0
		if rest == 0 && cap(q.frames) > keepFrames {
			q.frames = nil
		}
	}
	if len(q.owed) > 0 && q.size <= q.limit/2 {
		for t, count := range q.owed {
			q.confirm(t, count)
		}
	}
}

// SetReadDeadline sets the time at which Read returns os.ErrDeadlineExceeded. The zero time means no deadline.
func (q *queue) SetReadDeadline(t time.Time) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return net.ErrClosed
	}
	q.deadline = t
	q.changed.Broadcast()
	return nil
}

// wait waits for a change of the queue, or for the deadline. go-redis sets a deadline for each message, so only a Read that must
// wait pays for a timer. The caller must hold q.mu.
func (q *queue) wait() {
	if !q.deadline.IsZero() {
		if q.timer == nil {
			q.timer = time.AfterFunc(time.Until(q.deadline), q.wake)
		} else {
			q.timer.Reset(time.Until(q.deadline))
		}
	}
	q.changed.Wait()
}

// wake wakes up a waiting Read, so that Read checks its deadline again.
func (q *queue) wake() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.changed.Broadcast()
}

// close drops all frames in the queue, and makes a blocked Read return.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.frames, q.head, q.size, q.last = nil, 0, 0, entry{}
	clear(q.owed)
	if q.timer != nil {
		q.timer.Stop()
	}
	q.changed.Broadcast()
}
