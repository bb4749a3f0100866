package bridge

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/routing"
)

type errorReply string

func (e errorReply) Error() string { return string(e) }
func (errorReply) RedisError()     {}

// failures are the commands that fail on a fakeBackend.
var failures = map[string]error{
	"down":     errorReply("CLUSTERDOWN The cluster is down"),
	"script":   errorReply("ERR Error running script: -READONLY You can't write against a read only replica."),
	"wrong":    errorReply("WRONGTYPE x"),
	"unsent":   &routing.Error{Slot: -1, Outcome: routing.NotExecuted, Err: io.EOF},
	"lost":     &routing.Error{Slot: -1, Outcome: routing.Unknown, Err: io.EOF},
	"late":     &routing.Error{Slot: -1, Outcome: routing.Unknown, Err: context.DeadlineExceeded},
	"closed":   &routing.Error{Slot: -1, Outcome: routing.NotExecuted, Err: routing.ErrClosed},
	"expired":  &routing.Error{Slot: -1, Outcome: routing.NotExecuted, Err: context.DeadlineExceeded},
	"exceeded": &routing.Error{Slot: -1, Outcome: routing.NotExecuted, Err: errorReply("LOADING x")},
}

// A fakeBackend answers a command with its name, and a raw command with no value.
type fakeBackend struct {
	calls []string // the names of the commands of each call
}

func (*fakeBackend) HasSeveralMasters(context.Context) bool { return true }
func (*fakeBackend) PingNodes(context.Context, bool) error  { return nil }

func (b *fakeBackend) Process(ctx context.Context, cmd redis.Cmder) error {
	return b.ProcessPipeline(ctx, []redis.Cmder{cmd})
}

func (b *fakeBackend) ProcessPipeline(_ context.Context, cmds []redis.Cmder) (first error) {
	var names []string
	for _, cmd := range cmds {
		names = append(names, cmd.Name())
		cmd.SetErr(failures[cmd.Name()])
		if cmd, ok := cmd.(*redis.Cmd); ok {
			cmd.SetVal(cmd.Name())
		}
		if first == nil {
			first = cmd.Err()
		}
	}
	b.calls = append(b.calls, strings.Join(names, " "))
	return first
}

func (b *fakeBackend) Watch(_ context.Context, _ []string, fn func(redis.ProcessPipelineHook) error) error {
	return fn(b.ProcessPipeline)
}

func (b *fakeBackend) DialPubSub() (net.Conn, error) { return nil, routing.ErrClosed }

// converse writes input in pieces of the given size, and reads until no reply is left.
func converse(b Backend, protocol resp.Protocol, input []byte, piece int) (replies []byte, err error) {
	c := NewConn(b, protocol, 0)
	defer c.Close()
	for p := range slices.Chunk(input, piece) {
		if _, err := c.Write(p); err != nil {
			return nil, err
		}
	}
	_ = c.SetDeadline(time.Unix(1, 0)) // the fake ignores it
	replies, err = io.ReadAll(c)
	if err == os.ErrDeadlineExceeded {
		err = nil
	}
	return replies, err
}

// inline converts commands that are separated by semicolons to requests.
func inline(commands string) []byte { return []byte(strings.ReplaceAll(commands+";", ";", "\r\n")) }

var conversations = []struct {
	name, commands string
	replies        string // separated by semicolons
	err            error
	calls          string // separated by semicolons
}{
	{"a pipeline stays whole", "a;get k;b", "$1;a;$-1;$1;b", nil, "a get b"},
	{"the connection's own commands", "select 0;client setname x;unwatch", "+OK;+OK;+OK", nil, ""},
	{"a transaction", "a;multi;b;wrong;exec", "$1;a;+OK;+QUEUED;+QUEUED;*2;$1;b;-WRONGTYPE x", nil, "a;multi b wrong exec"},
	{"DISCARD", "watch k;multi;a;discard;exec", "+OK;+OK;+QUEUED;+OK;-ERR EXEC without MULTI", nil, "watch;unwatch"},
	{"nested MULTI", "multi;multi;exec", "+OK;-ERR MULTI calls can not be nested;*0", nil, "multi exec"},
	{"a lost watch", "watch k;multi;unsent;exec", "+OK;+OK;+QUEUED;*-1", nil, "watch;multi unsent exec"},
	{"credentials reach no hook", "auth secret;hello 2 auth u secret", "-" + noCredentials + ";-" + noCredentials, nil, ""},

	{"a refusal alone", "down", "-CLUSTERDOWN The cluster is down", nil, "down"},
	{"a refusal in a pipeline", "down;a", "-SLOTMESH CLUSTERDOWN The cluster is down;$1;a", nil, "down a"},
	{"a code within a reply", "script", "-SLOTMESH ERR Error running script:  READONLY You can't write against a read only replica.", nil, "script"},
	{"an unsent command alone", "unsent", "", failures["unsent"], "unsent"},
	{"an unsent command in a pipeline", "a;unsent", "$1;a;-SLOTMESH not executed: EOF", nil, "a unsent"},
	{"a wrapped reply", "exceeded", "-SLOTMESH not executed: LOADING x", nil, "exceeded"},
	{"a lost reply", "lost", "-SLOTMESH unknown: EOF", nil, "lost"},
	{"a late reply", "late", "", context.DeadlineExceeded, "late"},
	{"a late transaction", "multi;late;exec", "", context.DeadlineExceeded, "multi late exec"},
	{"a write between two transactions", "multi;discard;a;multi;unsent;exec", "+OK;+OK;$1;a;+OK;+QUEUED;-SLOTMESH not executed: EOF", nil, "a;multi unsent exec"},
	{"nothing overtakes a failure", "lost;multi;a;exec", "-SLOTMESH unknown: EOF;+OK;+QUEUED;-SLOTMESH " + errStopped.Error(), nil, "lost"},

	{"a null before a lost reply", "a;get k;get k;lost;b", "$1;a;" + hidden + "unknown: EOF;$-1;-SLOTMESH unknown: EOF;$1;b", nil, "a get get lost b"},
	{"a null before a refusal", "get k;down", hidden + "CLUSTERDOWN The cluster is down;-SLOTMESH CLUSTERDOWN The cluster is down", nil, "get down"},
	{"a null before a lost transaction", "get k;multi;lost;exec", hidden + "unknown: EOF;+OK;+QUEUED;-SLOTMESH unknown: EOF", nil, "get;multi lost exec"},
	{"a null names the first failure", "get k;lost;select 0;a", hidden + "unknown: EOF;-SLOTMESH unknown: EOF;+OK;-SLOTMESH " + errStopped.Error(), nil, "get lost"},
	{"a null before an ordinary error", "get k;wrong", "$-1;-WRONGTYPE x", nil, "get wrong"},
	{"a null behind an error", "wrong;get k;lost", "-WRONGTYPE x;$-1;-SLOTMESH unknown: EOF", nil, "wrong get lost"},
	{"a null within a reply", "multi;get k;exec;lost", "+OK;+QUEUED;*1;$-1;-SLOTMESH unknown: EOF", nil, "multi get exec;lost"},
}

const hidden = "-SLOTMESH the reply was nil, but another command of the pipeline has failed: "

// The error may become that of Watch, so it keeps its type but must not say that nothing has run.
func TestErrorAfterAWriteInWatchKeepsItsType(t *testing.T) {
	for commands, want := range map[string]error{
		"late": context.DeadlineExceeded, "expired": context.DeadlineExceeded, "multi;late;exec": context.DeadlineExceeded, "closed": routing.ErrClosed,
	} {
		c := NewConn(new(fakeBackend), resp.RESP2, 0)
		defer c.Close()
		var err error
		for _, call := range []string{"watch k", "incr n", commands} {
			require.NoError(t, err)
			_, _ = c.Write(inline(call))
			_, err = c.Read(make([]byte, 100))
		}
		require.ErrorIs(t, err, want, commands)
		require.Equal(t, routing.Unknown, routing.OutcomeOf(err), commands)
	}
}

func TestConversations(t *testing.T) {
	for _, c := range conversations {
		t.Run(c.name, func(t *testing.T) {
			var b fakeBackend
			replies, err := converse(&b, resp.RESP2, inline(c.commands), 3)
			require.True(t, err == c.err, "got the error %v", err)
			require.Equal(t, c.replies, strings.TrimSuffix(strings.ReplaceAll(string(replies), "\r\n", ";"), ";"))
			require.Equal(t, c.calls, strings.Join(b.calls, ";"))
		})
	}
}

func TestBadInputEndsTheConnectionAndRunsNothing(t *testing.T) {
	for input, want := range map[string]string{
		"*1\r\n:1\r\n": "malformed or oversized request",
		fmt.Sprintf("*1\r\n$%d\r\n", resp.MaxBulk+1): "malformed or oversized request",
		strings.Repeat("x", resp.MaxInline+1):        "malformed or oversized request",
		"monitor\r\n":                                "use a redis.Client of its own",
	} {
		var b fakeBackend
		c := NewConn(&b, resp.RESP2, 0)
		_, err := c.Write([]byte("a\r\n" + input))
		require.ErrorContains(t, err, want)
		_, err = c.Read(make([]byte, 1))
		require.ErrorIs(t, err, net.ErrClosed)
		require.Empty(t, b.calls)
	}
}

func TestWaitingReadNoticesCommandsDeadlinesAndClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewConn(new(fakeBackend), resp.RESP2, 0)
		readUntil := func(event func()) error {
			time.AfterFunc(time.Second, event)
			_, err := c.Read(make([]byte, 100))
			return err
		}
		require.NoError(t, readUntil(func() { _, _ = c.Write(inline("watch k")) }))
		require.ErrorIs(t, readUntil(func() { _ = c.SetReadDeadline(time.Now()) }), os.ErrDeadlineExceeded)
		require.NoError(t, c.SetReadDeadline(time.Time{}))
		require.ErrorIs(t, readUntil(func() { _ = c.Close() }), net.ErrClosed) // the bubble fails if the watch stays open
	})
}

// Whatever a client writes, and however it splits that, it gets an error or exactly one valid reply for each request.
func FuzzEachRequestGetsOneReply(f *testing.F) {
	for _, c := range conversations {
		f.Add(inline(c.commands), uint8(3), false)
		f.Add(inline("hello 3;"+c.commands), uint8(200), true)
	}
	f.Add([]byte("*2\r\n$3\r\nGET\r\n$1\r\nk\r\n*1\r\n$5\r\nwatch\r\n*1\r\n$9\r\nsubscribe\r\n"), uint8(0), false)
	f.Fuzz(func(t *testing.T, input []byte, piece uint8, resp3 bool) {
		protocol := resp.RESP2
		if resp3 {
			protocol = resp.RESP3
		}
		var whole, split fakeBackend
		_, wholeErr := converse(&whole, protocol, input, len(input)+1)
		replies, err := converse(&split, protocol, input, int(piece)+1)
		require.Equal(t, wholeErr, err)
		require.Equal(t, whole.calls, split.calls)

		requests, malformed := countRequests(input)
		if malformed {
			require.Error(t, err)
		}
		if err != nil {
			require.Empty(t, replies)
			return
		}
		var scanner resp.Scanner
		for range requests {
			n, complete, err := scanner.Scan(replies)
			require.NoError(t, err)
			require.True(t, complete, "a reply is missing")
			replies = replies[n:]
		}
		require.Empty(t, replies)
	})
}

func countRequests(input []byte) (n int, malformed bool) {
	r := resp.NewReader(bytes.NewReader(input))
	for {
		switch _, ok, err := r.Next(); {
		case err != nil:
			return n, true
		case ok:
			n++
		case errors.Is(r.Fill(), io.EOF):
			return n, false
		}
	}
}
