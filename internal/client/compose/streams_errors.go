package compose

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// One server checks all streams of an XREADGROUP before it takes an entry. In several slots, entries have been taken by the time
// that another stream fails, and the call must return them. But a consumer that never sees NOGROUP does not create its group again,
// and one that never hears of a lost reply does not look for its entries. So the client remembers such a failure, and the next
// call reports it before it takes anything.

// hiddenErrors holds the failures that have reached no caller. It is safe for concurrent use.
type hiddenErrors struct {
	mu     sync.Mutex
	errors map[streamReader]error
}

// maxHiddenErrors bounds the set, because a stream may never be read again.
const maxHiddenErrors = 10_000

// A streamReader names those who must hear of a failure: an error reply concerns the whole group, and a lost reply only its consumer.
type streamReader string

func (s *StreamsRead) groupOf(stream int) streamReader {
	return streamReader(fmt.Sprintf("%q %q", command.Text(s.streams[stream]), s.group))
}

func (s *StreamsRead) consumerOf(stream int) streamReader {
	return s.groupOf(stream) + streamReader(fmt.Sprintf(" %q", s.consumer))
}

// add stores the failures of some streams of s, by their positions.
func (h *hiddenErrors) add(s *StreamsRead, refused []int, lost map[int]error) {
	if len(refused)+len(lost) == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.errors == nil || len(h.errors) >= maxHiddenErrors {
		h.errors = make(map[streamReader]error)
	}
	for _, i := range refused {
		h.errors[s.groupOf(i)] = nil
	}
	for i, err := range lost {
		h.errors[s.consumerOf(i)] = err
	}
}

// take removes the failures that concern s. It returns the error of a lost reply, or else the streams that had an error reply.
func (h *hiddenErrors) take(s *StreamsRead) (refused []int, lost error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := 0; i < len(s.streams) && len(h.errors) > 0; i++ {
		if err := h.errors[s.consumerOf(i)]; err != nil {
			delete(h.errors, s.consumerOf(i))
			lost = err
		}
	}
	for i := 0; i < len(s.streams) && len(h.errors) > 0 && lost == nil; i++ {
		if _, hidden := h.errors[s.groupOf(i)]; hidden {
			delete(h.errors, s.groupOf(i))
			refused = append(refused, i)
		}
	}
	return refused, lost
}

// afterAllEntries is an ID with which XREAD and XREADGROUP check a stream, but return nothing. The greatest ID would mean ">".
const afterAllEntries = "18446744073709551615-0"

// HiddenStreamError returns a failure that an earlier call has hidden: the loss of a reply, or the error reply of a stream that still fails.
func (c *Commands) HiddenStreamError(ctx context.Context, cmd redis.Cmder, s *StreamsRead) (reply []byte, err error) {
	refused, lost := c.hiddenErrors.take(s)
	if lost != nil {
		// The cause is not wrapped: it may be the end of another call's context.
		cause := fmt.Errorf("the last call has lost the reply for one of its streams, whose entries may have been delivered: %v", lost)
		return nil, c.router.Fail(command.CloneName(cmd.Name()), Unknown, cause)
	}
	for _, i := range refused {
		check := redis.NewRawCmd(ctx, append(slices.Clip(s.head), s.streams[i], afterAllEntries)...)
		if c.router.Process(ctx, check) == nil && resp.IsError(check.Val()) {
			return check.Val(), nil
		}
	}
	return nil, nil
}
