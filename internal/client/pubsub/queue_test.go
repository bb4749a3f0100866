package pubsub

import (
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

var news = Topic{Channel, "news"}

func TestFullQueueDropsMessagesAndTellsIt(t *testing.T) {
	var dropped atomic.Int64
	q := newQueue(10*10, &dropped)
	for i := range 15 {
		q.message(news, 1, entry{frame: fmt.Appendf(nil, "message %02d", i)})
	}
	require.EqualValues(t, 5, dropped.Load())
	buf := make([]byte, 10)
	for i := range 10 {
		n, err := q.Read(buf)
		require.NoError(t, err)
		require.Equal(t, fmt.Sprintf("message %02d", i), string(buf[:n]))
	}
	q.message(news, 1, entry{frame: frame("later")})
	rest := make([]byte, 1000)
	for _, want := range []frame{confirmation("subscribe", &news.Name, 1), frame("later")} {
		n, err := q.Read(rest)
		require.NoError(t, err)
		require.Equal(t, string(want), string(rest[:n]))
	}
}

func TestQueueIsBoundedForAReaderThatOnlySendsCommands(t *testing.T) {
	q := newQueue(1000, new(atomic.Int64))
	large := pong(strings.Repeat("x", 1<<20))
	for range 1000 {
		q.reply(large)
		q.subscribed(news, 1)
		q.unsubscribed(news, confirmation("unsubscribe", &news.Name, 0))
	}
	require.LessOrEqual(t, q.size, 1000+defaultQueueSize+100)
}

func TestLargeMessageFitsIntoAnEmptyQueue(t *testing.T) {
	q := newQueue(10, new(atomic.Int64))
	q.message(news, 1, entry{frame: frame(strings.Repeat("x", 1000))})
	n, err := q.Read(make([]byte, 2000))
	require.NoError(t, err)
	require.Equal(t, 1000, n)
}

func TestReadWaitsUntilItsDeadlineOrClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, buf := newQueue(1000, new(atomic.Int64)), make([]byte, 10)
		start := time.Now()
		require.NoError(t, q.SetReadDeadline(start.Add(time.Second)))
		_, err := q.Read(buf)
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Equal(t, time.Second, time.Since(start))

		require.NoError(t, q.SetReadDeadline(time.Time{}))
		time.AfterFunc(time.Hour, func() { q.reply(frame("x")) })
		n, err := q.Read(buf)
		require.NoError(t, err)
		require.Equal(t, "x", string(buf[:n]))

		time.AfterFunc(time.Hour, q.close)
		_, err = q.Read(buf)
		require.ErrorIs(t, err, net.ErrClosed)
	})
}

// A program may wait for the confirmation of each channel that it leaves.
func TestSmallLimitDropsNoReplies(t *testing.T) {
	q := newQueue(100, new(atomic.Int64))
	for range 1000 {
		q.unsubscribed(news, confirmation("unsubscribe", &news.Name, 0))
	}
	require.Len(t, q.frames, 1000)
}

func TestWaitingReadFollowsItsLatestDeadline(t *testing.T) {
	for _, latest := range []time.Duration{2 * time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			q, start := newQueue(1000, new(atomic.Int64)), time.Now()
			require.NoError(t, q.SetReadDeadline(start.Add(time.Minute)))
			time.AfterFunc(time.Second, func() { _ = q.SetReadDeadline(start.Add(latest)) })
			_, err := q.Read(make([]byte, 10))
			require.ErrorIs(t, err, os.ErrDeadlineExceeded)
			require.Equal(t, latest, time.Since(start))
		})
	}
}
