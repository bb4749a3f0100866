package link

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// serve returns a Peer with the given ID. The function `node` serves each connection: `next` returns the last word of the
// next command, or "" at the end. The connections have no buffers.
func serve(t *testing.T, id string, node func(next func() string, out io.Writer)) Peer {
	pool := &Pool{
		Timeout:     time.Second,
		Credentials: func(context.Context) (string, string, error) { return "", "", nil },
		Dial: func(context.Context, string) (net.Conn, error) {
			near, far := net.Pipe()
			in := bufio.NewReader(far)
			go node(func() string {
				if cmd, err := (&replyReader{in: in}).read(0); err == nil {
					return cmd.List[len(cmd.List)-1].Text
				}
				return ""
			}, far)
			return near, nil
		},
	}
	t.Cleanup(pool.Close)
	return pool.Peer("node", id)
}

func echoes(n int) (cmds []Cmd) {
	for i := range n {
		cmds = append(cmds, Cmd{"ECHO", i})
	}
	return cmds
}

func TestLongPipelineNeitherWaitsForRepliesNorLeavesThemUnread(t *testing.T) {
	const n = 10 * pipelineSize
	for name, node := range map[string]func(func() string, io.Writer){
		"replies at the end": func(next func() string, out io.Writer) {
			var replies []byte
			for range n {
				replies = fmt.Appendf(replies, ":%s\r\n", next())
			}
			_, _ = out.Write(replies)
		},
		"replies at once, and slowly": func(next func() string, out io.Writer) {
			for range n {
				time.Sleep(100 * time.Millisecond)
				fmt.Fprintf(out, ":%s\r\n", next())
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			replies, err := serve(t, "", node).All(t.Context(), echoes(n)...)
			require.NoError(t, err, name)
			require.Len(t, replies, n)
			for i, reply := range replies {
				require.EqualValues(t, i, reply.Int)
			}
		})
	}
}

func TestLongPipelineEndsIfTheNodeHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peer := serve(t, "", func(next func() string, _ io.Writer) { next() })
		_, err := peer.All(t.Context(), echoes(10*pipelineSize)...)
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)

		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(peer.Timeout/2, cancel)
		_, err = peer.All(ctx, echoes(10*pipelineSize)...)
		require.ErrorIs(t, err, context.Canceled)
	})
}

func TestOnlyAskSendsCommandsToAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []string
		peer := serve(t, "ours", func(next func() string, out io.Writer) {
			for word := next(); word != ""; word = next() {
				got = append(got, word)
				fmt.Fprint(out, "+other\r\n")
			}
		})
		_, err := peer.Try(t.Context(), Cmd{"FLUSHALL"})
		require.ErrorIs(t, err, ErrOtherNode)
		synctest.Wait()
		replies, err := peer.Ask(t.Context(), Cmd{"INFO"})
		require.ErrorIs(t, err, ErrOtherNode)
		require.Empty(t, replies)
		require.Equal(t, []string{"MYID", "MYID", "INFO"}, got)
	})
}
