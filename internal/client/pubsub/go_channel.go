package pubsub

import (
	"runtime"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// For PubSub.Channel and ChannelWithSubscriptions, a goroutine of go-redis reads each frame and sends it to a Go channel. If
// that channel stays full for the send timeout, the goroutine drops the frame, and reads the next one. A queue hands out one
// frame at a time, so the pause between two reads shows such a drop, and which frame it has hit.

const (
	// defaultSendTimeout is the default of redis.WithChannelSendTimeout.
	defaultSendTimeout = time.Minute
	// minSendTimeout is the shortest pause that can count as a drop. Shorter ones occur between any two reads.
	minSendTimeout = time.Millisecond
)

// SetSendTimeout sets the function that returns the send timeout of the Go channel, or false if it is unknown. Only the goroutine
// that feeds that channel calls it.
func (q *queue) SetSendTimeout(get func() (time.Duration, bool)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.sendTimeout = get
}

// meansDrop reports whether the reader has dropped a frame if it has paused that long. The caller must hold q.mu.
//
// The send timeout is unknown for the PubSub of a bridge or an auto-pipeliner. There only a pause of the default timeout counts.
func (q *queue) meansDrop(pause time.Duration) bool {
	if pause < minSendTimeout || !FeedsGoChannel() {
		return false
	}
	if q.sendTimeout != nil {
		if timeout, ok := q.sendTimeout(); ok {
			return pause >= timeout
		}
	}
	return pause >= defaultSendTimeout
}

// finishLast is called when the reader comes back for more. The reader's goroutine must call it, with q.mu locked.
func (q *queue) finishLast(now time.Duration) {
	last := q.last
	q.last = entry{}
	if last.frame != nil && q.meansDrop(now-q.lastAt) {
		q.noticeDrop(last.frame)
	}
	if last.private {
		last.recycle()
	}
}

// noticeDrop puts a confirmation ahead of all unread frames, because go-redis has dropped f. If it drops that
// confirmation too, the next call repeats it. The caller must hold q.mu.
func (q *queue) noticeDrop(f frame) {
	got, _ := parsePush(f)
	for kind, k := range kinds {
		switch got.word {
		case k.message:
			q.dropped.Add(1)
			q.prepend(confirmation(k.subscribe, &got.name, q.counts[kind]))
		case k.subscribe, k.unsubscribe:
			q.prepend(f)
		}
	}
}

// handOut is called when the reader has got all of e. Only a push can go to the Go channel. The caller must hold q.mu.
func (q *queue) handOut(e entry, now time.Duration) {
	if resp.Kind(e.frame[0]) == resp.Array {
		q.last, q.lastAt = e, now
	}
}

// FeedsGoChannel reports whether the caller is that goroutine of go-redis. A caller of Receive may pause as long as it likes.
func FeedsGoChannel() bool {
	var callers [32]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers[:])])
	for more := true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		if strings.HasPrefix(f.Function, "github.com/redis/go-redis/") && strings.Contains(f.Function, "(*channel).init") {
			return true
		}
	}
	return false
}
