//go:build integration

package failures_test

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
)

// A buggyServer answers each command with its last argument, so each value names its request. If that argument begins with
// rawReply, the server sends the rest of it instead, which need not be one reply. It runs in virtual time.
type buggyServer struct {
	latency  time.Duration
	seed     uint64                     // if not 0, replies arrive in packets of random sizes, with pauses between them
	hello    string                     // the reply to HELLO 3. Default: that of Redis 8.8
	unshared bool                       // its clients have DisableConnSharing
	marker   func(args []string) string // answers a marker; "" closes the connection. Default: as Redis does

	turnsAway    atomic.Pointer[string] // if set, a new connection gets this reply to its first request, and is closed
	dials, pings atomic.Int64
	running      sync.WaitGroup
}

const (
	rawReply        = "raw:"
	storedLineBreak = "|" // stands for CRLF in a rawReply, as if a script had read that text from a key
)

func (s *buggyServer) connect(t *testing.T, o redis.Options) *slotmesh.Client {
	o.Addr, o.Dialer, o.ContextTimeoutEnabled = "127.0.0.1:1", s.dial, true
	client := slotmesh.NewWith(&o, func(o *slotmesh.Options) { o.DisableConnSharing = s.unshared })
	t.Cleanup(func() {
		_ = client.Close()
		s.running.Wait()
	})
	return client
}

func (s *buggyServer) dial(context.Context, string, string) (net.Conn, error) {
	type reply struct {
		text string
		due  time.Time
	}
	client, peer := conntest.Pipe()
	replies, random := make(chan reply, 1024), rand.New(rand.NewPCG(s.seed, uint64(s.dials.Add(1))))
	s.running.Go(func() {
		defer close(replies)
		if lastWords := s.turnsAway.Load(); lastWords != nil {
			peer.ReadRequest()
			replies <- reply{text: *lastWords}
			return
		}
		for args := peer.ReadRequest(); args != nil; args = peer.ReadRequest() {
			text, closes := s.answer(args)
			if closes {
				return
			}
			replies <- reply{text, time.Now().Add(s.latency)}
		}
	})
	s.running.Go(func() {
		defer peer.Close()
		for r := range replies {
			time.Sleep(time.Until(r.due))
			for s.seed != 0 && r.text != "" && random.IntN(3) == 0 {
				n := random.IntN(len(r.text))
				if random.IntN(2) == 0 {
					n += strings.IndexByte(r.text[n:], '\n') + 1
				}
				peer.Reply(r.text[:n])
				r.text = r.text[n:]
				time.Sleep(time.Duration(random.Int64N(int64(s.latency / 4))))
			}
			peer.Reply(r.text)
		}
	})
	return client, nil
}

func (s *buggyServer) answer(args []string) (text string, closes bool) {
	name, last := strings.ToLower(args[0]), args[len(args)-1]
	if text, ok := strings.CutPrefix(last, rawReply); ok {
		return strings.ReplaceAll(text, storedLineBreak, "\r\n"), false
	}
	switch {
	case name == "hello" && len(args) == 2:
		return cmp.Or(s.hello, helloOf("redis", "8.8.0", "id", "1")), false
	case name == "client", name == "watch", name == "unwatch":
		return "+OK\r\n", false
	case !strings.HasPrefix(last, "slotmesh-"):
		return conntest.Bulk(last), false
	case name == "ping":
		s.pings.Add(1)
	}
	if s.marker == nil {
		return conntest.Bulk(last), false
	}
	text = s.marker(args)
	return text, text == ""
}

// refusingPing returns a buggyServer.marker that behaves like Redis when it refuses PING.
func refusingPing(refusal string) func([]string) string {
	return func(args []string) string {
		if args[0] == "ping" {
			return "-" + refusal + "\r\n"
		}
		return "-ERR Syntax error in HELLO option '" + args[2] + "'\r\n"
	}
}

const pingIsForbidden = "NOPERM User app has no permissions to run the 'ping' command"
