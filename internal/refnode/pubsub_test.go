//go:build integration

package refnode

import (
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func push(parts ...string) string {
	text := ">" + strconv.Itoa(len(parts)) + "\r\n"
	for _, part := range parts {
		text += bulk(part)
	}
	return text
}

// subscriber returns a RESP3 connection that has subscribed to the channel "c".
func (s server) subscriber(t *testing.T) *rawConn {
	t.Helper()
	p := s.dial(t)
	p.do("HELLO", "3")
	require.Equal(t, ">3\r\n"+bulk("subscribe")+bulk("c")+":1\r\n", p.do("SUBSCRIBE", "c"))
	return p
}

func TestSlowSubscriberIsDisconnected(t *testing.T) {
	for _, c := range []struct {
		name     string
		size     int
		interval time.Duration
		messages int // how many unread messages it takes to exceed the limit
	}{
		{"more than 32 MB", 1 << 20, 0, 32},
		{"more than 8 MB for a minute", 1 << 20, 10 * time.Second, 14},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, _ := startNode(t, Config{})
				slow, publisher := s.subscriber(t), s.dial(t)
				payload := strings.Repeat("x", c.size)
				sent := 0
				for publisher.do("PUBLISH", "c", payload) == ":1\r\n" {
					sent++
					time.Sleep(c.interval)
					require.Less(t, sent, 100)
				}
				require.Equal(t, c.messages, sent)
				_, err := io.Copy(io.Discard, slow.conn)
				require.NoError(t, err)
			})
		})
	}
}

// A subscriber that reads 1 MB each second is never disconnected, although it receives 40 MB.
func TestSubscriberThatReadsStaysConnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := startNode(t, Config{})
		p, publisher := s.subscriber(t), s.dial(t)
		payload := strings.Repeat("x", 1<<20)
		want := push("message", "c", payload)
		got := make([]byte, len(want))
		for range 6 {
			require.Equal(t, ":1\r\n", publisher.do("PUBLISH", "c", payload))
		}
		for range 40 {
			require.Equal(t, ":1\r\n", publisher.do("PUBLISH", "c", payload))
			_, err := io.ReadFull(p.conn, got)
			require.NoError(t, err)
			require.True(t, want == string(got))
			time.Sleep(time.Second)
		}
	})
}

func TestMessageFollowsEarlierReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := startNode(t, Config{})
		p, other := s.subscriber(t), s.dial(t)
		p.send("BLPOP", "list", "0")
		synctest.Wait()
		require.Equal(t, ":1\r\n", other.do("PUBLISH", "c", "while blocked"))
		require.Equal(t, push("message", "c", "while blocked"), p.receive())
		_, err := other.conn.Write([]byte("LPUSH list v\r\nPUBLISH c later\r\n")) // send both commands in one packet, so that the message is published before the blocked client continues
		require.NoError(t, err)
		require.Equal(t, "*2\r\n"+bulk("list")+bulk("v"), p.receive())
		require.Equal(t, push("message", "c", "later"), p.receive())
	})
}

// A pub/sub message that arrives while a reply is being prepared must be sent after that reply. This can happen, for
// example, while Config.Intercept replaces the reply.
func TestHeldMessagesFollowTheReply(t *testing.T) {
	o := newReplyWriter(nil, &shaper{}, nil, nil)
	o.holdPushes()
	o.push([]byte("message"), time.Time{})
	o.pending = append(o.pending, "reply "...)
	o.releasePushes()
	o.push([]byte(" message"), time.Time{})
	require.Len(t, o.queue, 1)
	require.Equal(t, "reply message message", string(o.queue[0].bytes))
}

// The subscriber sends requests while messages arrive. Each reply and each message must arrive complete
// and in order.
func TestMessagesAndRepliesAreNotTorn(t *testing.T) {
	s, n := startNode(t, Config{})
	p, publisher := s.subscriber(t), s.dial(t)
	const count = 2000
	go func() {
		for i := range count {
			publisher.send("PUBLISH", "c", strconv.Itoa(i))
		}
	}()
	go func() {
		for i := range count {
			p.send("ECHO", strconv.Itoa(i))
		}
	}()
	messages, replies := 0, 0
	for range 2 * count {
		got := p.receive()
		if got[0] == '>' {
			require.Equal(t, push("message", "c", strconv.Itoa(messages)), got)
			messages++
		} else {
			require.Equal(t, bulk(strconv.Itoa(replies)), got)
			replies++
		}
	}
	require.Equal(t, count, messages)
	require.NoError(t, n.Close())
}

func TestClosedSubscribersAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, n := startNode(t, Config{})
		p, other := s.subscriber(t), s.dial(t)
		p.do("PSUBSCRIBE", "*")
		p.do("SSUBSCRIBE", "c")
		require.NoError(t, p.conn.Close())
		synctest.Wait()
		require.Equal(t, ":0\r\n", other.do("PUBLISH", "c", "m"))
		require.Equal(t, ":0\r\n", other.do("SPUBLISH", "c", "m"))
		require.Equal(t, ":0\r\n", other.do("PUBSUB", "NUMPAT"))
		require.Empty(t, n.pubsub.subscribers[toChannel])
	})
}

// The simulated latency delays messages in the same way as replies.
func TestLatencyDelaysMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, n := startNode(t, Config{})
		p, other := s.subscriber(t), s.dial(t)
		n.SetLatency(time.Second)
		start := time.Now()
		other.send("PUBLISH", "c", "m")
		require.Equal(t, push("message", "c", "m"), p.receive())
		require.Equal(t, time.Second, time.Since(start))
	})
}
