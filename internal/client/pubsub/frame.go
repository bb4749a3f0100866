package pubsub

import (
	"fmt"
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
	partial frame // beginning of a frame whose end is still missing
}

// add processes p, the next bytes of the stream. It calls f for each frame that is now complete. The caller may
// reuse p afterwards.
func (s *splitter) add(p []byte, f func(frame)) error {
	for len(p) > 0 {
		n, complete, err := s.scan.Scan(p)
		if err != nil {
			return err
		}
		s.partial = append(s.partial.grow(n+min(s.scan.Missing(), maxReserved)), p[:n]...)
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

// buffer returns where to read the next bytes of the stream: into buf, or straight into a large frame that has begun. The latter
// never takes bytes of the next frame, because a complete frame can be recycled at once.
func (s *splitter) buffer(buf []byte) []byte {
	begun := len(s.partial)
	if rest := min(s.scan.Missing(), cap(s.partial)-begun); rest > len(buf) {
		return s.partial[begun : begun+rest]
	}
	return buf
}

// A push is a parsed frame that a node sends to a subscriber.
type push struct {
	word    string // kind of the push, such as "message" or "subscribe"
	name    string // the channel or the pattern of the subscription
	channel string // the channel of the message; it differs from `name` only for a pattern
	rest    frame  // the remaining elements, such as the payload
}

// parsePush parses a push. It returns false if f is something else, such as an error. The strings in p share the memory
// of f.
func parsePush(f frame) (p push, ok bool) {
	n, at, ok := resp.ReadArray(f)
	if !ok || n < 2 {
		return p, false
	}
	p.word, f = cutText(f[at:])
	p.name, f = cutText(f)
	p.channel = p.name
	if p.word == kinds[Pattern].message {
		p.channel, f = cutText(f)
	}
	p.rest = f
	return p, p.word != ""
}

// cutText returns the text of the first element of f without copying it, and the remaining elements.
func cutText(f frame) (text string, rest frame) {
	text, size := resp.ReadBulk(f, true)
	if size == 0 {
		v := resp.ReadValue(f)
		text, size = v.Text(true), v.Size
	}
	return text, f[size:]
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
