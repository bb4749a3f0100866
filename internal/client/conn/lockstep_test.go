package conn

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// hasWritten reports whether all requests were passed to Write.
func hasWritten(c *Conn) bool {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.written == c.appended
}

// reserve returns a batch that has room in the open record.
func reserve(t *testing.T, c *Conn, text string) *RequestBatch {
	x := batch(text)
	x.Flags |= Lockstep | Reserved
	require.True(t, c.Reserve(x.Size()))
	return x
}

func TestRecordLeavesWhenItsLastReservationHasEnded(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *Conn, *RequestBatch){
		"submitted": func(t *testing.T, c *Conn, x *RequestBatch) { require.NoError(t, c.Submit(x)) },
		"cancelled": func(_ *testing.T, c *Conn, _ *RequestBatch) { c.CancelReservation() },
		"refused": func(t *testing.T, c *Conn, x *RequestBatch) {
			c.Retire()
			require.ErrorIs(t, c.Submit(x), ErrClosed)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, p := connect(t, Options{})
				require.True(t, c.OpenRecord(time.Now(), nil))
				first, second := reserve(t, c, "first"), reserve(t, c, "second")
				caller := submitAndWait(t, c, first)
				require.False(t, hasWritten(c))

				end(t, c, second)
				require.True(t, hasWritten(c))
				require.False(t, c.Reserve(1), "a later call would wait for the round trip")
				p.ReadRequest()
				p.Reply(bulk("first"))
				caller.requireReply(t, bulk("first"))
			})
		})
	}
}

func TestSharedRecordsGrowNoFasterThanThoseOfGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		go p.Echo()
		for n := 1; n <= 20; n++ {
			size := min(n*firstRecord, MaxRecord) - maxMarker
			require.True(t, c.OpenRecord(time.Now(), nil))
			require.False(t, c.Reserve(size+1))
			require.True(t, c.Reserve(size))
			c.CancelReservation()
			require.NoError(t, c.Do(t.Context(), batch("x")))
		}
	})
}

// connectWithHeldMarker returns a connection that has written a full record with two requests, and has queued a marker behind it.
func connectWithHeldMarker(t *testing.T) (c *Conn, reply func(string)) {
	c, p := connect(t, Options{Markers: new(MarkerSupport)})
	c.Ready(nil)
	x := batch("a", strings.Repeat("b", MaxRecord-60))
	x.Flags |= Lockstep
	submitAndWait(t, c, x)
	p.ReadRequest()
	p.ReadRequest()
	p.Reply("-ERR unusual\r\n")
	require.False(t, hasWritten(c))
	return c, p.Reply
}

func TestMarkerWaitsForTheRepliesToARecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, reply := connectWithHeldMarker(t)
		reply("$2\r\nb")
		time.Sleep(time.Minute)
		require.False(t, hasWritten(c), "the socket of the node may be full")
		reply("b\r\n")
		require.True(t, hasWritten(c))
	})
}

func TestMarkerDoesNotWaitForALostReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := connectWithHeldMarker(t)
		time.Sleep(2 * LateAfter)
		c.mu.Lock()
		defer c.mu.Unlock()
		require.Greater(t, c.written, int64(MaxRecord))
	})
}

func TestRecordsAreNotGathered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		holdWriter(c)
		for range 2 {
			x := batch(strings.Repeat("v", MaxRecord-60))
			x.Flags = Lockstep
			submitAndWait(t, c, x)
		}
		c.wakeWriter <- struct{}{}
		p.ReadRequest()
		require.False(t, hasWritten(c))
		p.Reply("+OK\r\n")
		require.True(t, hasWritten(c))
	})
}

func TestZeroCopyValueSharesItsRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{})
		require.True(t, c.OpenRecord(time.Now(), nil))
		first, second := zeroCopyBatch([]byte("first")), reserve(t, c, "second")
		first.Flags = Lockstep | Reserved
		require.True(t, c.Reserve(first.Size()))
		submitAndWait(t, c, first)
		submitAndWait(t, c, second)
		require.Equal(t, "first", p.ReadRequest()[1])
		require.True(t, hasWritten(c))
		require.Equal(t, "second", p.ReadRequest()[1])
	})
}
