package pubsub

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A frame is a complete message of the protocol in RESP2: a request, a reply or a push. Several queues can hold the
// same frame, so its bytes must not change.
type frame []byte

// maxReserved limits the memory that is allocated for bytes that a length header has only announced.
const maxReserved = 2 << 20

// A splitter cuts a stream of bytes into frames.
type splitter struct {
	scan    resp.Scanner
	partial []byte // beginning of a frame whose end is still missing
}

// add processes p, the next bytes of the stream. It calls f for each frame that is now complete. The caller may
// reuse p afterwards.
func (s *splitter) add(p []byte, f func(frame)) error {
	for len(p) > 0 {
		n, complete, err := s.scan.Scan(p)
		if err != nil {
			return err
		}
		if !complete {
			s.partial = slices.Grow(s.partial, n+min(s.scan.Missing(), maxReserved))
		}
		s.partial = append(s.partial, p[:n]...)
		p = p[n:]
		if !complete {
			return nil
		}
		whole := s.partial
		s.partial = nil
		if resp.Kind(whole[0]) == resp.Push {
			whole[0] = byte(resp.Array) // RESP2 sends a push as an array; the rest is the same as in RESP3
		}
		f(whole)
	}
	return nil
}

// A push is a parsed frame that a node sends to a subscriber.
type push struct {
	word    string // kind of the push, such as "message" or "subscribe"
	name    string // the channel or the pattern of the subscription
	channel string // the channel of the message; set only if the subscription is a pattern
}

// parsePush parses a push. It returns false if f is something else, such as an error. The strings in p share the memory
// of f.
func parsePush(f frame) (p push, ok bool) {
	n, at, ok := resp.ReadArray(f)
	if !ok || n < 2 {
		return p, false
	}
	texts := [...]*string{&p.word, &p.name, &p.channel}
	for _, text := range texts[:min(n, len(texts))] {
		v := resp.ReadValue(f[at:])
		if v.Size == 0 {
			return p, len(p.word) > 0
		}
		*text = v.Text(true)
		at += v.Size
	}
	return p, true
}

// parseRequest returns the words of a request.
func parseRequest(f frame) (words []string, ok bool) {
	n, at, ok := resp.ReadArray(f)
	if !ok || n == 0 {
		return nil, false
	}
	words = make([]string, n)
	for i := range words {
		v := resp.ReadValue(f[at:])
		if v.Kind != resp.Bulk {
			return nil, false
		}
		words[i] = v.Text(false)
		at += v.Size
	}
	return words, true
}

// confirmation returns the push message that confirms a subscribe or unsubscribe command. The count is the Subscriber's
// new number of subscriptions.
func confirmation(word string, name *string, count int) frame {
	f := resp.AppendArray(nil, 3)
	f = resp.AppendBulk(f, word)
	if name == nil {
		f = resp.RESP2.AppendNull(f)
	} else {
		f = resp.AppendBulk(f, *name)
	}
	return resp.AppendInt(f, int64(count))
}

// pong returns the reply to PING on a subscribed connection.
func pong(payload string) frame {
	return resp.AppendBulk(resp.AppendBulk(resp.AppendArray(nil, 2), "pong"), payload)
}

func errorFrame(format string, args ...any) frame {
	return resp.AppendError(nil, fmt.Sprintf(format, args...))
}

// quote returns name in quotes, for use in an error message. It truncates long names.
func quote(name string) string {
	const most = 100
	if len(name) > most {
		return strconv.Quote(name[:most]) + "..."
	}
	return strconv.Quote(name)
}
