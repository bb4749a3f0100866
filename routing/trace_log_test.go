package routing

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/slotmap"
)

// logged runs the given function and returns the text that LogTrace logs, without the time.
func logged(from slog.Level, call func(*Trace)) string {
	var out bytes.Buffer
	call(LogTrace(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: from, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}))))
	return strings.TrimSpace(out.String())
}

// testMap returns a slot map with one shard.
func testMap(t *testing.T) *slotmap.Map {
	t.Helper()
	node := []any{"10.0.0.1", int64(7000), "id"}
	m, err := slotmap.Parse([]any{[]any{int64(0), int64(16383), node}}, "10.0.0.1:7000")
	require.NoError(t, err)
	return m
}

func TestLogTraceLogsOneLineForEachHook(t *testing.T) {
	refused := errors.New("connection refused")
	loaded := testMap(t)
	for _, c := range []struct {
		call func(*Trace)
		want string
	}{
		{
			func(tr *Trace) { tr.Redirect(Redirect{Op: "get", Slot: 42, From: "a:1", To: "b:1", Hop: 1}) },
			`level=DEBUG msg="slotmesh: redirected" kind=MOVED op=get slot=42 from=a:1 to=b:1 hop=1`,
		},
		{
			func(tr *Trace) { tr.Redirect(Redirect{Op: "get", Slot: 42, Ask: true, From: "a:1", To: "b:1", Hop: 2}) },
			`level=DEBUG msg="slotmesh: redirected" kind=ASK op=get slot=42 from=a:1 to=b:1 hop=2`,
		},
		{
			func(tr *Trace) {
				tr.Retry(Retry{Op: "set", Slot: 0, Addr: "a:1", Fault: FaultDial, Err: refused, Pause: 8 * time.Millisecond, Retry: 1})
			},
			`level=DEBUG msg="slotmesh: retry" op=set slot=0 addr=a:1 fault="dial failed" error="connection refused" pause=8ms retry=1`,
		},
		{
			func(tr *Trace) {
				tr.Retry(Retry{Op: "ping", Slot: AnySlot, Fault: FaultUncovered, Err: ErrUncovered, Retry: 1})
			},
			`level=DEBUG msg="slotmesh: retry" op=ping addr="" fault="slot uncovered" error="no node serves the slot" pause=0s retry=1`,
		},
		{
			func(tr *Trace) { tr.Refresh(Refresh{Map: loaded, Took: time.Millisecond}) },
			`level=DEBUG msg="slotmesh: slot map loaded" took=1ms`,
		},
		{
			func(tr *Trace) { tr.Refresh(Refresh{Took: time.Second, Err: refused}) },
			`level=WARN msg="slotmesh: slot map could not be loaded" took=1s error="connection refused"`,
		},
		{
			func(tr *Trace) { tr.MapChanged(slotmap.Diff(nil, loaded)) },
			`level=INFO msg="slotmesh: slot map changed" shards=1 nodes=1 change="0-16383: nobody to 10.0.0.1:7000; joined 10.0.0.1:7000"`,
		},
		{
			func(tr *Trace) { tr.Suspect(NodeChange{Addr: "a:1"}) },
			`level=WARN msg="slotmesh: node is suspect" addr=a:1 replica=false`,
		},
		{
			func(tr *Trace) { tr.NodeDown(NodeChange{Addr: "a:1", Replica: true, Err: refused}) },
			`level=WARN msg="slotmesh: node is down" addr=a:1 replica=true error="connection refused"`,
		},
		{
			func(tr *Trace) { tr.NodeUp(NodeChange{Addr: "a:1", Down: 2 * time.Second}) },
			`level=INFO msg="slotmesh: node is up" addr=a:1 replica=false down=2s`,
		},
		{
			func(tr *Trace) { tr.Breaker(BreakerChange{Addr: "a:1", From: BreakerOpen, To: BreakerHalfOpen}) },
			`level=DEBUG msg="slotmesh: breaker changed" addr=a:1 replica=false from=open to=half-open`,
		},
		{
			func(tr *Trace) { tr.Slow(Slow{Op: "get", Ops: 1, Slot: 7, Took: time.Second}) },
			`level=WARN msg="slotmesh: slow call" op=get ops=1 slot=7 took=1s`,
		},
	} {
		require.Equal(t, c.want, logged(slog.LevelDebug, c.call))
		if strings.Contains(c.want, "DEBUG") {
			require.Empty(t, logged(slog.LevelInfo, c.call))
		}
	}
}

// The text of an error reply may quote the arguments of the command, and a script can return any text.
func TestLogTraceLogsOnlyKnownWordsOfErrorReplies(t *testing.T) {
	for text, want := range map[string]string{
		"ERR unknown command 'sett', with args beginning with: 'SECRET'": "ERR unknown command",
		"LOADING Redis is loading the dataset in memory":                 "LOADING Redis is loading the dataset in memory",
		"ERR max number of clients reached":                              "ERR max number of clients reached",
		"BUSY SECRET":                                                    "BUSY",
		"SECRET":                                                         errNotLogged.Error(),
	} {
		for _, err := range []error{serverError(text), &Error{Op: "sett", Err: serverError(text)}} {
			for _, call := range []func(*Trace){
				func(tr *Trace) { tr.Slow(Slow{Err: err}) },
				func(tr *Trace) { tr.Failed(Slow{Err: err}) },
				func(tr *Trace) { tr.Retry(Retry{Err: err}) },
			} {
				line := logged(slog.LevelDebug, call)
				require.Contains(t, line, want)
				require.NotContains(t, line, "SECRET")
			}
		}
	}
	require.NotContains(t, logged(slog.LevelWarn, func(tr *Trace) { tr.Slow(Slow{Err: redis.Nil}) }), "error")
	undecodable := Slow{Err: &Error{Err: errors.New(`parsing "SECRET"`)}, fault: FaultBadReply}
	require.NotContains(t, logged(slog.LevelWarn, func(tr *Trace) { tr.Failed(undecodable) }), "SECRET")
}
