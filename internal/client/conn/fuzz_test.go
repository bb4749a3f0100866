package conn

import (
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// FuzzReplies sends arbitrary bytes as replies, split into arbitrary pieces. It also parses the same bytes in one
// piece with a resp.Scanner. Both must find the same replies, and must fail at the same point.
func FuzzReplies(f *testing.F) {
	push := ">1\r\n+p\r\n"
	for i, stream := range []string{
		"", "+OK\r\n", "+OK\r\n:1\r\n$3\r\nabc\r\n*2\r\n+a\r\n_\r\n", push + "+OK\r\n" + push + ":1\r\n", "$5\r\nhe", "+OK\n", "$?\r\n",
		"|1\r\n+k\r\n+v\r\n" + push + "+OK\r\n", "|1\r\n+k\r\n+v\r\n+OK\r\n|1\r\n+k\r\n+v\r\n" + push,
	} {
		f.Add([]byte(stream), uint64(i))
		f.Add([]byte(stream+stream+"-ERR\r\n"), uint64(i+100))
	}
	f.Fuzz(func(t *testing.T, stream []byte, seed uint64) {
		synctest.Test(t, func(t *testing.T) { feed(t, stream, rand.New(rand.NewPCG(seed, 0))) })
	})
}

func feed(t *testing.T, stream []byte, r *rand.Rand) {
	late := rand.New(rand.NewPCG(r.Uint64(), 0))
	c, p := connect(t, Options{OnLate: func(c *Conn, turn int64) {
		if late.IntN(2) == 0 {
			c.MarkStalled(turn)
		}
	}})
	defer p.Close()
	var all []*RequestBatch
	asked := 0
	errs := make(chan error, 4)
	for range 1 + r.IntN(4) {
		x := batchFor(t, r)
		asked += len(x.Ends)
		all = append(all, x)
		require.NoError(t, c.Submit(x))
		go func() { errs <- c.Wait(t.Context(), x) }()
	}
	synctest.Wait()
	for range asked {
		p.ReadRequest() // closing a connection with unread data would cause a reset
	}
	for rest := stream; len(rest) > 0; {
		n := 1 + r.IntN(len(rest))
		p.Reply(string(rest[:n]))
		rest = rest[n:]
		if r.IntN(4) > 0 {
			time.Sleep(time.Duration(r.Int64N(int64(200 * time.Millisecond))))
			synctest.Wait()
		}
	}
	require.NoError(t, p.Conn.(interface{ CloseWrite() error }).CloseWrite())
	for range all {
		<-errs
	}
	synctest.Wait()
	compare(t, c, all, stream, asked)
}

// batchFor returns a batch of one to three requests. In half of the cases it is a reused RequestBatch.
func batchFor(t *testing.T, r *rand.Rand) *RequestBatch {
	x := batch([]string{"a", "b", "c"}[:1+r.IntN(3)]...)
	if r.IntN(2) == 0 {
		deliverInPieces(t, x, strings.Repeat("+used\r\n", len(x.Ends)))
		requests, ends := x.Request, x.Ends
		x.Reset()
		x.Request, x.Ends = requests, ends
	}
	x.Flags |= Repeatable.If(r.IntN(2) == 0)
	return x
}

// compare checks that the batches have received the same replies that a Scanner finds in the stream.
func compare(t *testing.T, c *Conn, all []*RequestBatch, stream []byte, asked int) {
	want, bad := parse(stream, asked)
	for _, x := range all {
		n := min(len(want), len(x.Ends))
		if x.abandoned {
			require.LessOrEqual(t, x.Answered(), n)
		} else {
			require.Equal(t, n, x.Answered())
		}
		for i := range x.Answered() {
			require.Equal(t, want[i], string(x.Reply(i)))
		}
		want = want[n:]
	}
	require.Empty(t, want)
	if got := c.Err(); !unasked(got) || !unasked(bad) { // the exact error for an unrequested reply depends on how the stream was split
		require.Equal(t, bad, got)
	}
}

// unasked reports whether err is one of the two errors that an unrequested reply can cause.
func unasked(err error) bool {
	return errors.Is(err, errUnrequested) || errors.Is(err, resp.ErrMalformed)
}

// parse splits a stream into replies, and skips push messages. `asked` is the number of requests that were sent. The
// result `end` says why parsing stopped: io.EOF, a parse error, or errUnrequested if there are more replies than
// requests.
func parse(stream []byte, asked int) (replies []string, end error) {
	var s resp.Scanner
	for len(stream) > 0 {
		n, complete, err := s.Scan(stream)
		switch push := s.Kind() == resp.Push; {
		case err == nil && s.Kind() != 0 && !push && len(replies) == asked:
			return replies, errUnrequested
		case err != nil:
			return replies, err
		case complete && !push:
			replies = append(replies, string(stream[:n]))
		}
		stream = stream[n:]
	}
	return replies, io.EOF
}
