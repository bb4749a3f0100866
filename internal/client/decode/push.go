package decode

import (
	"context"
	"log/slog"
	"slices"
	"sync"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/push"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// OnPush adapts the PushNotificationProcessor of go-redis to a connection. Only OnConnect can ask a server for push
// messages, as with CLIENT TRACKING. Without it, the processor is one that go-redis has written into its options.
//
// No handler begins once `closed` returns true.
func OnPush(processor push.NotificationProcessor, hasOnConnect bool, closed func() bool) func(message []byte) {
	if processor == nil || !hasOnConnect {
		return nil
	}
	return (&pushQueue{processor: processor, closed: closed}).add
}

const (
	// maxWaitingPushes limits the memory of a pushQueue, in bytes. It admits about 300,000 invalidations of one short key.
	maxWaitingPushes = 32 << 20
	// pushOverhead is what a waiting message needs besides its bytes.
	pushOverhead = 64
)

// invalidateAll is the invalidation that a server sends after FLUSHALL. Its list of keys is null.
const invalidateAll = "*2\r\n$10\r\ninvalidate\r\n_\r\n"

// A pushQueue hands push messages to their handlers, in order. It uses a goroutine, because the connection is locked and a
// handler may use the client. For the same reason, a full queue cannot make the connection wait. It drops further messages instead, and
// puts invalidateAll in their place.
type pushQueue struct {
	processor push.NotificationProcessor
	closed    func() bool
	decoder   Decoder
	warn      sync.Once

	mu       sync.Mutex
	waiting  [][]byte // the messages as arrays, because go-redis would skip a push message
	bytes    int
	running  bool
	overflow int // 1 + the position in `waiting` of the invalidateAll for dropped messages, or 0
}

func (q *pushQueue) add(message []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	var array []byte
	switch {
	case q.bytes < maxWaitingPushes:
		array = slices.Clone(message)
		array[0] = byte(resp.Array)
	case q.overflow == 0:
		array, q.overflow = []byte(invalidateAll), len(q.waiting)+1
	default:
		return // the handler of the waiting invalidateAll starts after this moment, so it covers this message too
	}
	q.waiting, q.bytes = append(q.waiting, array), q.bytes+len(array)+pushOverhead
	if !q.running {
		q.running = true
		go q.run()
	}
}

func (q *pushQueue) run() {
	for {
		array, isOverflow := q.take()
		if array == nil {
			return
		}
		if isOverflow {
			q.warn.Do(func() {
				slog.Warn("slotmesh: push messages were dropped, because their handlers are too slow", "instead", "an invalidation of all keys")
			})
		}
		handlePush(q.processor, &q.decoder, array)
	}
}

// take removes the oldest message. If there is none or the client is closed, it returns nil, and the goroutine must end.
func (q *pushQueue) take() (array []byte, isOverflow bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 || q.closed() {
		q.waiting, q.bytes, q.overflow, q.running = nil, 0, 0, false
		return nil, false
	}
	array, isOverflow = q.waiting[0], q.overflow == 1
	q.waiting[0] = nil
	q.waiting, q.bytes, q.overflow = q.waiting[1:], q.bytes-len(array)-pushOverhead, max(0, q.overflow-1)
	return array, isOverflow
}

// handlePush calls the handler that is registered for the first element of the array.
func handlePush(processor push.NotificationProcessor, decoder *Decoder, array []byte) {
	ctx := context.Background()
	cmd := redis.NewSliceCmd(ctx)
	if decoder.GoRedis(cmd, array) != nil || len(cmd.Val()) == 0 {
		return
	}
	name, _ := cmd.Val()[0].(string)
	if handler := processor.GetHandler(name); handler != nil {
		_ = handler.HandlePushNotification(ctx, push.NotificationHandlerContext{}, cmd.Val()) // no call waits for the result
	}
}
