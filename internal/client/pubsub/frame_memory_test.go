package pubsub

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPoolHasFramesOfOneCapacity(t *testing.T) {
	capacities := make(map[*sync.Pool]int)
	for size := minPooled; size <= maxReserved; size += 1 + size/1000 {
		pool, capacity := classOf(size)
		require.GreaterOrEqual(t, capacity, size)
		require.LessOrEqual(t, capacity, size+size/8)
		if known, ok := capacities[pool]; ok {
			require.Equal(t, known, capacity)
		}
		capacities[pool] = capacity
		again, _ := classOf(capacity)
		require.Same(t, pool, again)
	}
}

// The readers recycle frames while the splitter fills others.
func TestRecycledFramesChangeNoMessage(t *testing.T) {
	for _, readers := range []int{1, 3} {
		random, stream := rand.New(rand.NewPCG(1, 0)), []byte(nil)
		for i := range 300 {
			payload := strings.Repeat(string(rune('a'+i%26)), []int{10, 3000, 40_000}[random.IntN(3)]+random.IntN(50))
			stream = fmt.Appendf(stream, "*3\r\n$8\r\nsmessage\r\n$1\r\nb\r\n$%d\r\n%s\r\n", len(payload), payload)
		}
		s, users := newScript(t, twoNodes(t)), make([]*Subscriber, readers)
		for i := range users {
			users[i] = newTestSubscriber()
			s.core.subscribe(users[i], shardTopics("b"), s.now)
		}
		s.accept()
		s.reply(one, "ssubscribe b 1", "PONG")

		var reading sync.WaitGroup
		for _, user := range users {
			received(user)
			require.NoError(t, user.SetReadDeadline(time.Now().Add(time.Minute)))
			reading.Go(func() {
				got := make([]byte, len(stream))
				_, err := io.ReadFull(user, got)
				assert.NoError(t, err)
				assert.True(t, bytes.Equal(stream, got))
			})
		}
		var frames splitter
		n, buf := s.core.nodes[one], make([]byte, readBuffer)
		for rest := stream; len(rest) > 0; {
			p := frames.buffer(buf)
			p = p[:copy(p, rest)]
			rest = rest[len(p):]
			require.NoError(t, frames.add(p, func(f frame) { s.core.received(n, n.session, f, s.now) }))
		}
		reading.Wait()
	}
}
