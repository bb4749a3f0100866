package conn

import (
	"io"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/slotmesh/slotmesh/internal/refnode/transport"
)

// answer returns the reply to a request. The parameter `size` is the approximate length of the
// reply, and also determines its type.
func answer(id string, size int) string {
	text := strings.Repeat(id+" ", size/len(id)+1)
	switch size % 4 {
	case 0:
		return bulk(text)
	case 1:
		return "+" + text + "\r\n"
	case 2:
		return "*2\r\n" + bulk(id) + "*2\r\n:1\r\n" + bulk(text)
	default:
		return "|1\r\n+ttl\r\n:1\r\n" + bulk(text)
	}
}

// A recordingPeer records the requests that it executes.
type recordingPeer struct {
	*conntest.Peer
	r           *rand.Rand
	slowReplies int // number of slow replies per 1000 replies
	executed    []string

	mu     sync.Mutex
	ending ending
	last   int // number of requests after which the peer ends the connection
}

// hasEnded reports whether the peer has ended the connection.
func (s *recordingPeer) hasEnded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.executed) > s.last
}

// endless makes the peer keep the connection open, however many requests it executes.
func (s *recordingPeer) endless() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = math.MaxInt
}

// record records a request, and reports whether the peer should now end the connection.
func (s *recordingPeer) record(id string) (last bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.executed = append(s.executed, id)
	return len(s.executed) > s.last
}

func (s *recordingPeer) serve() {
	defer s.Close()
	for {
		args := s.ReadRequest()
		if args == nil {
			return
		}
		last := s.record(args[1])
		size, _ := strconv.Atoi(args[2])
		s.pauseOrPush()
		if last {
			s.endConnection(answer(args[1], size))
			return
		}
		s.send(answer(args[1], size))
	}
}

// pauseOrPush sometimes pauses or sends a push.
func (s *recordingPeer) pauseOrPush() {
	switch n := s.r.IntN(1000); {
	case n < s.slowReplies:
		time.Sleep(time.Duration(s.r.Int64N(int64(200 * time.Millisecond))))
	case n < 4*s.slowReplies:
		time.Sleep(time.Duration(s.r.Int64N(int64(2 * time.Millisecond))))
	case n < 500:
	case n < 520:
		s.inParts(">3\r\n+invalidate\r\n*1\r\n$1\r\nk\r\n" + bulk(strings.Repeat("p", s.r.IntN(3000))))
	}
}

func (s *recordingPeer) send(text string) {
	if s.r.IntN(20) == 0 {
		s.inParts(text)
		return
	}
	s.Reply(text)
}

// inParts sends the text in parts, with pauses between them.
func (s *recordingPeer) inParts(text string) {
	for len(text) > 0 {
		n := 1 + s.r.IntN(len(text))
		s.Reply(text[:n])
		text = text[n:]
		if s.r.IntN(4) > 0 {
			time.Sleep(time.Duration(s.r.Int64N(int64(time.Millisecond))))
		}
		s.pauseLong()
	}
}

// pauseLong sometimes delays a reply for a long time.
func (s *recordingPeer) pauseLong() {
	if s.r.IntN(1000) < s.slowReplies {
		time.Sleep(time.Duration(s.r.Int64N(int64(300 * time.Millisecond))))
	}
}

// endConnection ends the connection as specified by s.ending.
func (s *recordingPeer) endConnection(text string) {
	switch s.ending {
	case resetByPeer:
		_ = transport.Reset(s.Conn)
	case halfReply:
		s.Reply(text[:s.r.IntN(len(text))])
	case invalidReply:
		s.Reply("$x\r\n")
		_, _ = io.Copy(io.Discard, s)
	case silence:
		time.Sleep(10 * modelTimeout)
	}
}
