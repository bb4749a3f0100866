//go:build integration

package decode

import (
	"context"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// replies contains replies of nodes, in RESP2 and RESP3, and the type of command that decodes each of them.
var replies = []struct {
	raw string
	cmd func(context.Context, ...any) redis.Cmder
}{
	{"+OK\r\n", cmdOf(redis.NewStatusCmd)},
	{"$5\r\nhello\r\n", cmdOf(redis.NewStringCmd)},
	{"$0\r\n\r\n", cmdOf(redis.NewStringCmd)},
	{"$4\r\na\r\nb\r\n", cmdOf(redis.NewStringCmd)},
	{"$-1\r\n", cmdOf(redis.NewStringCmd)},
	{"_\r\n", cmdOf(redis.NewStringCmd)},
	{"=8\r\ntxt:text\r\n", cmdOf(redis.NewStringCmd)},
	{":42\r\n", cmdOf(redis.NewIntCmd)},
	{":-9223372036854775808\r\n", cmdOf(redis.NewIntCmd)},
	{"-WRONGTYPE Operation against a key holding the wrong kind of value\r\n", cmdOf(redis.NewIntCmd)},
	{"-MOVED 1 10.0.0.1:7000\r\n", cmdOf(redis.NewIntCmd)},
	{"!9\r\nERR a\r\nbc\r\n", cmdOf(redis.NewIntCmd)},
	{":1\r\n", cmdOf(redis.NewBoolCmd)},
	{"#t\r\n", cmdOf(redis.NewBoolCmd)},
	{"#f\r\n", cmdOf(redis.NewBoolCmd)},
	{"+OK\r\n", cmdOf(redis.NewBoolCmd)},
	{"$3\r\n1.5\r\n", cmdOf(redis.NewFloatCmd)},
	{",1.5\r\n", cmdOf(redis.NewFloatCmd)},
	{",inf\r\n", cmdOf(redis.NewFloatCmd)},
	{",-inf\r\n", cmdOf(redis.NewFloatCmd)},
	{"*3\r\n$1\r\na\r\n$-1\r\n:3\r\n", cmdOf(redis.NewSliceCmd)},
	{"*0\r\n", cmdOf(redis.NewSliceCmd)},
	{"*-1\r\n", cmdOf(redis.NewSliceCmd)},
	{"*2\r\n*2\r\n:1\r\n$1\r\nx\r\n*1\r\n*0\r\n", cmdOf(redis.NewSliceCmd)},
	{"*2\r\n$1\r\na\r\n-ERR inside\r\n", cmdOf(redis.NewSliceCmd)},
	{"*2\r\n$1\r\na\r\n$1\r\nb\r\n", cmdOf(redis.NewStringSliceCmd)},
	{"~2\r\n$1\r\na\r\n$1\r\nb\r\n", cmdOf(redis.NewStringSliceCmd)},
	{"~2\r\n$1\r\na\r\n$1\r\nb\r\n", cmdOf(redis.NewStringStructMapCmd)},
	{"*3\r\n:1\r\n:0\r\n:1\r\n", cmdOf(redis.NewBoolSliceCmd)},
	{"*2\r\n:1\r\n:2\r\n", cmdOf(redis.NewIntSliceCmd)},
	{"*2\r\n,1.5\r\n,2\r\n", cmdOf(redis.NewFloatSliceCmd)},
	{"*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n", cmdOf(redis.NewMapStringStringCmd)},
	{"%2\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n", cmdOf(redis.NewMapStringStringCmd)},
	{"%1\r\n$1\r\na\r\n:1\r\n", cmdOf(redis.NewMapStringIntCmd)},
	{"*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$3\r\n2.5\r\n", cmdOf(redis.NewZSliceCmd)},
	{"*2\r\n*2\r\n$1\r\na\r\n,1\r\n*2\r\n$1\r\nb\r\n,2.5\r\n", cmdOf(redis.NewZSliceCmd)},
	{"*2\r\n$1\r\n0\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n", func(ctx context.Context, args ...any) redis.Cmder {
		return redis.NewScanCmd(ctx, nil, args...)
	}},
	{"*1\r\n*2\r\n$3\r\n1-1\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n", cmdOf(redis.NewXMessageSliceCmd)},
	{"*1\r\n*2\r\n$1\r\ns\r\n*1\r\n*2\r\n$3\r\n1-1\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n", cmdOf(redis.NewXStreamSliceCmd)},
	{"%1\r\n$1\r\ns\r\n*1\r\n*2\r\n$3\r\n1-1\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n", cmdOf(redis.NewXStreamSliceCmd)},
	{"*-1\r\n", cmdOf(redis.NewXStreamSliceCmd)},
	{"*2\r\n*2\r\n$1\r\n1\r\n$1\r\n2\r\n*-1\r\n", cmdOf(redis.NewGeoPosCmd)},
	{"*2\r\n:1234567890\r\n:5\r\n", cmdOf(redis.NewTimeCmd)},
	{":10\r\n", func(ctx context.Context, args ...any) redis.Cmder {
		return redis.NewDurationCmd(ctx, time.Second, args...)
	}},
	{"%2\r\n$1\r\na\r\n~1\r\n#t\r\n:3\r\n,2.5\r\n", cmdOf(redis.NewCmd)},
	{"*3\r\n_\r\n#f\r\n(123456789012345678901234567890\r\n", cmdOf(redis.NewCmd)},
	{"*2\r\n$1\r\nx\r\n%1\r\n+k\r\n*1\r\n:1\r\n", cmdOf(redis.NewCmd)},
	{"_\r\n", cmdOf(redis.NewCmd)},
	{"-ERR no\r\n", cmdOf(redis.NewCmd)},
	{"$5\r\nhello\r\n", cmdOf(redis.NewRawCmd)},
}

func cmdOf[C redis.Cmder](make func(context.Context, ...any) C) func(context.Context, ...any) redis.Cmder {
	return func(ctx context.Context, args ...any) redis.Cmder { return make(ctx, args...) }
}

var decoder Decoder

// decodeAll splits raw into replies and decodes one reply into each command.
func decodeAll(t *testing.T, raw string, cmds ...redis.Cmder) {
	require.NoError(t, Cut([]byte(raw), len(cmds), func(i int, reply []byte) { _ = decoder.Reply(cmds[i], reply, false) }))
}

// The test decodes the same bytes twice: with this package, and with go-redis reading from a connection. Both must
// give the same value and the same error. The test covers every type of command, in RESP2 and RESP3.
func TestRepliesAreDecodedAsByGoRedis(t *testing.T) {
	for _, protocol := range []int{2, 3} {
		for _, test := range replies {
			ours, theirs := test.cmd(t.Context(), "x"), test.cmd(t.Context(), "x")
			name := fmt.Sprintf("RESP%d %T %q", protocol, ours, test.raw)
			require.NoError(t, readFromConnection(t, protocol, test.raw, theirs), name)
			require.Equal(t, decoder.Reply(ours, []byte(test.raw), false), ours.Err(), name)
			require.Equal(t, fmt.Sprint(theirs.Err()), fmt.Sprint(ours.Err()), name)
			require.IsType(t, theirs.Err(), ours.Err(), name)
			require.Equal(t, value(theirs), value(ours), name)
		}
	}
}

func TestManyRepliesAreDecodedAtOnce(t *testing.T) {
	var raw strings.Builder
	var ours []redis.Cmder
	for _, test := range replies {
		raw.WriteString(test.raw)
		ours = append(ours, test.cmd(t.Context(), "x"))
	}
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() {
			_ = Cut([]byte(raw.String()), len(replies), func(i int, reply []byte) {
				_ = decoder.Reply(replies[i].cmd(context.Background(), "x"), reply, false)
			})
		})
	}
	decodeAll(t, raw.String(), ours...)
	callers.Wait()
	for i, test := range replies {
		alone := test.cmd(t.Context(), "x")
		decodeAll(t, test.raw, alone)
		require.Equal(t, value(alone), value(ours[i]), "%q", test.raw)
		require.Equal(t, fmt.Sprint(alone.Err()), fmt.Sprint(ours[i].Err()))
	}
}

func TestCutNamesWrongNumbersOfReplies(t *testing.T) {
	for _, raw := range []string{"", "+OK", "$5\r\nhel", "garbage\r\n", "*2\r\n:1\r\n", ":1\r\n:2\r\n"} {
		require.Error(t, Cut([]byte(raw), 1, func(int, []byte) {}), "%q", raw)
	}
}

func TestCutFindsPlainAndOtherRepliesInAnyOrder(t *testing.T) {
	replies := []string{":-7\r\n", "+OK\r\n", "$0\r\n\r\n", "$4\r\n:1\r\n\r\n", "+OKAY\r\n", "$-1\r\n", "*1\r\n:1\r\n", "-ERR no\r\n"}
	for first := range replies {
		want := slices.Concat(replies[first:], replies[:first])
		got := make([]string, len(want))
		require.NoError(t, Cut([]byte(strings.Join(want, "")), len(want), func(i int, reply []byte) { got[i] = string(reply) }))
		require.Equal(t, want, got)
	}
}

// If go-redis cannot read a reply, the rest of this reply must not reach the next command.
func TestUnreadableReplyDoesNotDisturbTheNext(t *testing.T) {
	for _, raw := range []string{"", "+OK", "$5\r\nhel", "garbage\r\n", "*2\r\n:1\r\n"} {
		a := redis.NewIntCmd(t.Context(), "x")
		require.Error(t, decoder.GoRedis(a, []byte(raw)), "%q", raw)
		require.Error(t, a.Err(), "%q", raw)
		requireNothingLeft(t, raw)
	}
}

// go-redis sometimes stops in the middle of a reply. For example, it stops at an error inside a list if the command's
// type cannot hold such an error. A script can return such a list. The unread part must not reach the next command.
func TestHalfReadReplyDoesNotDisturbTheNext(t *testing.T) {
	const raw = "*2\r\n-ERR inside\r\n$1\r\nb\r\n"
	for range 4 {
		a := redis.NewStringSliceCmd(t.Context(), "x")
		decodeAll(t, raw, a)
		require.Error(t, a.Err())
		requireNothingLeft(t, raw)
	}
}

// A failingWriter returns its error from each Write.
type failingWriter struct{ err error }

func (w failingWriter) Write([]byte) (int, error) { return 0, w.err }

// The unread rest of one reply must not reach the next command. This could happen as follows:
//   - The io.Writer of a RawWriteToCmd stores its input in Redis, and fails with a Redis error reply.
//   - go-redis stops reading in the middle of the value.
//   - The unread part looks like a push message, so go-redis keeps using the connection.
func TestValueThatAWriterRejectedDoesNotReachTheNext(t *testing.T) {
	const raw = "$13\r\n>1\r\n+a secret\r\n"
	full := decoder.GoRedis(redis.NewStatusCmd(t.Context(), "x"), []byte("-ERR full\r\n"))
	for range 4 {
		a := redis.NewRawWriteToCmd(t.Context(), failingWriter{full}, "x")
		require.ErrorIs(t, decoder.GoRedis(a, []byte(raw)), full)
		requireNothingLeft(t, raw)
	}
}

// requireNothingLeft checks that no bytes of the previous reply, `raw`, are left in the decoder. It decodes a few
// more replies and checks their results.
func requireNothingLeft(t *testing.T, raw string) {
	t.Helper()
	for range 3 {
		failed, b := redis.NewIntCmd(t.Context(), "x"), redis.NewIntCmd(t.Context(), "x")
		require.EqualError(t, decoder.GoRedis(failed, []byte("-ERR no\r\n")), "ERR no", "after %q", raw)
		require.NoError(t, decoder.GoRedis(b, []byte(":7\r\n")), "after %q", raw)
		require.EqualValues(t, 7, b.Val(), "after %q", raw)
	}
}

func TestDecodedValueDoesNotShareMemory(t *testing.T) {
	raw := []byte("$5\r\nhello\r\n")
	a := redis.NewStringCmd(t.Context(), "x")
	require.NoError(t, decoder.Reply(a, raw, false))
	for i := range raw {
		raw[i] = '!'
	}
	require.Equal(t, "hello", a.Val())
}

// go-redis must keep the in-memory connection open even if the connection is idle. Otherwise go-redis would reconnect
// and start a new handshake. It would then mistake the next reply for the reply to that handshake.
func TestReaderStaysOpenWhileIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReader()
		defer func() { _ = r.client.Close() }()
		for range 2 {
			r.conn.give([]byte(":7\r\n"))
			n := redis.NewIntCmd(t.Context(), "x")
			_, err := r.client.Pipelined(t.Context(), func(pipe redis.Pipeliner) error {
				return pipe.BatchProcess(t.Context(), n)
			})
			require.NoError(t, err)
			require.EqualValues(t, 7, n.Val())
			time.Sleep(2 * time.Hour) // virtual time
		}
	})
}

// value returns what cmd.Result returns, without the error.
func value(cmd redis.Cmder) any {
	if m := reflect.ValueOf(cmd).MethodByName("Result"); m.IsValid() {
		var all []any
		for _, v := range m.Call(nil)[:m.Type().NumOut()-1] {
			all = append(all, v.Interface())
		}
		return all
	}
	return cmd.String()
}

// readFromConnection runs cmd with go-redis and answers with `raw`. It returns only errors of the connection, not
// errors in the reply.
func readFromConnection(t *testing.T, protocol int, raw string, cmd redis.Cmder) error {
	client, server := net.Pipe()
	served := make(chan struct{})
	go func() {
		defer close(served)
		defer server.Close()
		for requests := resp.NewReader(server); ; {
			args, ok, err := requests.Next()
			if !ok && err == nil {
				err = requests.Fill()
			}
			if err != nil {
				return
			}
			if !ok {
				continue
			}
			out := raw
			if string(args[0]) == "hello" {
				out = "%1\r\n+proto\r\n:" + fmt.Sprint(protocol) + "\r\n"
			}
			if _, err := server.Write([]byte(out)); err != nil {
				return
			}
		}
	}()
	c := redis.NewClient(&redis.Options{
		Protocol: protocol, MaxRetries: -1, DisableIdentity: true, PipelinePoolSize: -1,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
		Dialer:                   func(context.Context, string, string) (net.Conn, error) { return client, nil },
	})
	err := c.Process(t.Context(), cmd)
	require.NoError(t, c.Close())
	<-served
	if _, isReply := err.(redis.Error); isReply {
		return nil
	}
	return err
}
