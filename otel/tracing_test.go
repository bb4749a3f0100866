package slotmeshotel

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
)

func TestCommandSpan(t *testing.T) {
	s := newHarness(t)
	s.instrumentTracing(TracingOptions{Attributes: []attribute.KeyValue{attribute.String("server.address", "orders")}})
	span := s.spanOf(func(ctx context.Context) { require.NoError(t, s.client.Set(ctx, "k", "secret", 0).Err()) })
	require.Equal(t, "set", span.Name())
	require.Equal(t, attrs{"db.system.name": "redis", "db.operation.name": "set", "db.namespace": "0", "server.address": "orders"}, attributesOf(span))
	require.Equal(t, codes.Unset, span.Status().Code)
	require.Equal(t, scope, span.InstrumentationScope().Name)
	require.Contains(t, span.InstrumentationScope().SchemaURL, "1.43.0", "the version in the package documentation")
}

func TestSpanNamesTheMasterOfItsKeys(t *testing.T) {
	s := newHarness(t)
	s.instrumentTracing(TracingOptions{})
	server := func(call func(ctx context.Context)) string {
		got := attributesOf(s.spanOf(call))
		if got["server.address"] == nil {
			return ""
		}
		return fmt.Sprint(got["server.address"], ":", got["server.port"])
	}
	gets := func(keys ...string) func(context.Context) {
		return func(ctx context.Context) {
			p := s.client.Pipeline()
			for _, key := range keys {
				p.Get(ctx, key)
			}
			_, _ = p.Exec(ctx)
		}
	}
	masters := s.Masters()
	for i, master := range masters {
		require.Equal(t, master, server(func(ctx context.Context) { s.client.Get(ctx, key(i)) }))
		require.Equal(t, master, server(func(ctx context.Context) { s.client.Do(ctx, "get", []byte(key(i))) }))
		require.Equal(t, master, server(gets(key(i), key(i))))
	}
	require.Empty(t, server(gets(key(0), key(1))))
	require.Empty(t, server(func(ctx context.Context) { s.client.MGet(ctx, key(0), key(1)) }))
	require.Empty(t, server(func(ctx context.Context) { s.client.DBSize(ctx) }))

	require.NoError(t, s.Migrate(t.Context(), 0, masters[1]))
	require.Equal(t, masters[1], server(func(ctx context.Context) { s.client.Get(ctx, key(0)) }))
}

func TestSpanNamesTheDatabase(t *testing.T) {
	s := newHarness(t)
	client := slotmesh.NewFailoverClient(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: s.Addrs(), Dialer: s.Dialer, DB: 3})
	defer client.Close()
	InstrumentTracing(client, TracingOptions{Provider: s.traces, SkipDials: true})
	span := s.spanOf(func(ctx context.Context) {
		ctx, cancel := context.WithCancel(ctx)
		cancel()
		client.Get(ctx, "k")
	})
	require.Equal(t, "3", attributesOf(span)["db.namespace"])
}

func TestRedisNilIsNotAnError(t *testing.T) {
	s := newHarness(t)
	s.instrumentTracing(TracingOptions{})
	span := s.spanOf(func(ctx context.Context) { require.Equal(t, redis.Nil, s.client.Get(ctx, "nothing").Err()) })
	require.Equal(t, codes.Unset, span.Status().Code)
	require.NotContains(t, attributesOf(span), "error.type")

	span = s.spanOf(func(ctx context.Context) {
		p := s.client.Pipeline()
		p.Get(ctx, "nothing")
		p.Get(ctx, "nothing else")
		_, err := p.Exec(ctx)
		require.Equal(t, redis.Nil, err)
	})
	require.Equal(t, codes.Unset, span.Status().Code)
	require.NotContains(t, attributesOf(span), "error.type")
}

func TestPipelineSpan(t *testing.T) {
	s := newHarness(t)
	s.instrumentTracing(TracingOptions{})
	for _, c := range []struct {
		name string
		size any
		tx   bool
		cmds func(context.Context, redis.Pipeliner)
	}{
		{"PIPELINE get", int64(2), false, func(ctx context.Context, p redis.Pipeliner) { p.Get(ctx, key(0)); p.Get(ctx, key(1)) }},
		{"PIPELINE", int64(2), false, func(ctx context.Context, p redis.Pipeliner) { p.Set(ctx, key(0), 1, 0); p.Get(ctx, key(1)) }},
		{"get", nil, false, func(ctx context.Context, p redis.Pipeliner) { p.Get(ctx, key(0)) }},
		{"MULTI incr", int64(2), true, func(ctx context.Context, p redis.Pipeliner) { p.Incr(ctx, key(0)); p.Incr(ctx, key(0)) }},
		{"MULTI incr", nil, true, func(ctx context.Context, p redis.Pipeliner) { p.Incr(ctx, key(0)) }},
		{"MULTI", int64(2), true, func(ctx context.Context, p redis.Pipeliner) { p.Incr(ctx, key(0)); p.Get(ctx, key(0)) }},
	} {
		span := s.spanOf(func(ctx context.Context) {
			p := s.client.Pipeline()
			if c.tx {
				p = s.client.TxPipeline()
			}
			c.cmds(ctx, p)
			_, err := p.Exec(ctx)
			require.False(t, failed(err), err)
		})
		require.Equal(t, c.name, span.Name())
		require.Equal(t, c.name, attributesOf(span)["db.operation.name"])
		require.Equal(t, c.size, attributesOf(span)["db.operation.batch.size"])
	}
}

// The text of an error reply may contain arguments, so only the code of the error is recorded.
func TestErrorReplySpanHasCodeOnly(t *testing.T) {
	s := newHarness(t)
	s.instrumentTracing(TracingOptions{})
	require.NoError(t, s.client.Set(t.Context(), "k", "text", 0).Err())
	span := s.spanOf(func(ctx context.Context) { require.Error(t, s.client.LPush(ctx, "k", "secret").Err()) })
	require.Equal(t, sdktrace.Status{Code: codes.Error, Description: "WRONGTYPE"}, span.Status())
	require.Equal(t, "WRONGTYPE", attributesOf(span)["error.type"])
	require.Equal(t, "WRONGTYPE", attributesOf(span)["db.response.status_code"])
	require.Empty(t, span.Events())

	span = s.spanOf(func(ctx context.Context) {
		p := s.client.Pipeline()
		p.Get(ctx, "nothing")
		p.LPush(ctx, "k", "secret")
		p.LPush(ctx, "k", "secret")
		_, _ = p.Exec(ctx)
	})
	require.Equal(t, "WRONGTYPE", attributesOf(span)["error.type"], "of the first failed command")
	require.EqualValues(t, 2, attributesOf(span)["slotmesh.commands.failed"])
}

func TestClientErrorSpanHasOutcomeAndNode(t *testing.T) {
	s := newHarness(t)
	s.instrumentTracing(TracingOptions{})
	require.NoError(t, s.client.Incr(t.Context(), key(0)).Err())
	s.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "incr"}, Kind: clustertest.ResetReply})
	span := s.spanOf(func(ctx context.Context) { require.Error(t, s.client.Incr(ctx, key(0)).Err()) })
	host, port, _ := net.SplitHostPort(s.Masters()[0])
	number, _ := strconv.ParseInt(port, 10, 64)
	require.Equal(t, attrs{
		"db.system.name": "redis", "db.operation.name": "incr", "error.type": "connection_broken",
		"slotmesh.outcome": "unknown", "slotmesh.attempts": int64(1), "slotmesh.slot": int64(0),
		"network.peer.address": host, "network.peer.port": number,
		"server.address": host, "server.port": number, "db.namespace": "0",
	}, attributesOf(span))
	require.Equal(t, sdktrace.Status{Code: codes.Error, Description: "connection_broken"}, span.Status())
}

func TestPartialErrorSpanCountsFailedKeys(t *testing.T) {
	s := newHarness(t)
	s.instrumentTracing(TracingOptions{})
	s.Fault(clustertest.Fault{
		Match: clustertest.Selector{Key: key(1)},
		Kind:  clustertest.Answer, Reply: "-NOPERM no access to secret\r\n", Count: -1,
	})
	span := s.spanOf(func(ctx context.Context) { require.Error(t, s.client.MGet(ctx, key(0), key(1), key(2)).Err()) })
	require.Equal(t, attrs{
		"db.system.name": "redis", "db.operation.name": "mget", "error.type": "NOPERM", "db.response.status_code": "NOPERM",
		"slotmesh.keys.failed": int64(1), "slotmesh.keys.total": int64(3), "db.namespace": "0",
	}, attributesOf(span))
}

func TestContextErrorSpans(t *testing.T) {
	s := newHarness(t)
	s.instrumentTracing(TracingOptions{})
	require.NoError(t, s.Pause(s.Masters()[0]))
	span := s.spanOf(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, s.client.Get(ctx, key(0)).Err(), context.DeadlineExceeded)
	})
	require.Equal(t, "timeout", attributesOf(span)["error.type"])
	require.NoError(t, s.Resume(s.Masters()[0]))
	span = s.spanOf(func(ctx context.Context) {
		ctx, cancel := context.WithCancel(ctx)
		cancel()
		require.ErrorIs(t, s.client.Get(ctx, key(0)).Err(), context.Canceled)
	})
	require.Equal(t, "canceled", attributesOf(span)["error.type"])
	require.Equal(t, "not_executed", attributesOf(span)["slotmesh.outcome"])
}

// The span of a dial must start its own trace. It must not be part of the trace of a call.
func TestDialHasSeparateRootSpan(t *testing.T) {
	refuse := errors.New("no route")
	fail := false
	s := newHarness(t, func(s *harness, o *slotmesh.Options) {
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if fail {
				return nil, refuse
			}
			return s.Dialer(ctx, network, addr)
		}
		o.Retry.MaxRetries = -1
	})
	s.instrumentTracing(TracingOptions{})
	at := s.Masters()[2]
	host, port, _ := net.SplitHostPort(at)
	number, _ := strconv.ParseInt(port, 10, 64)

	s.spansOf(func(ctx context.Context) { require.NoError(t, s.client.Set(ctx, key(2), 1, 0).Err()) })
	var dials []sdktrace.ReadOnlySpan
	for _, span := range s.spans.Ended() {
		if span.Name() == "dial" {
			dials = append(dials, span)
		}
	}
	require.Len(t, dials, 1)
	require.False(t, dials[0].Parent().IsValid())
	require.Equal(t, attrs{"db.system.name": "redis", "server.address": host, "server.port": number}, attributesOf(dials[0]))

	fail = true
	s.spans.Reset()
	require.NoError(t, s.Kill(s.Masters()[1]))
	require.Error(t, s.client.Get(t.Context(), key(1)).Err())
	failures := 0
	for _, span := range s.spans.Ended() {
		if span.Name() == "dial" && span.Status().Code == codes.Error {
			require.Equal(t, "no route", span.Status().Description)
			require.Equal(t, "_OTHER", attributesOf(span)["error.type"])
			failures++
		}
	}
	require.Positive(t, failures)
}

func TestOnlyRecordedTracesGetSpansUnlessRootsIsSet(t *testing.T) {
	s := newHarness(t)
	s.instrumentTracing(TracingOptions{})
	require.NoError(t, s.client.Set(t.Context(), key(0), 1, 0).Err())
	s.spans.Reset()
	require.NoError(t, s.client.Set(t.Context(), key(0), 1, 0).Err())
	require.Empty(t, s.spans.Ended())

	s.instrumentTracing(TracingOptions{Roots: true})
	require.NoError(t, s.client.Set(t.Context(), key(0), 1, 0).Err())
	require.Len(t, s.spans.Ended(), 1)
	s.spans.Reset()
	require.NoError(t, s.client.Set(unsampled(t), key(0), 1, 0).Err())
	require.Empty(t, s.spans.Ended())

	remote := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}, TraceFlags: trace.FlagsSampled, Remote: true})
	require.NoError(t, s.client.Set(trace.ContextWithRemoteSpanContext(t.Context(), remote), key(0), 1, 0).Err())
	require.NotEmpty(t, s.spans.Ended(), "a sampled trace from another process is continued")
}

// unsampled returns a context whose trace is not sampled.
func unsampled(t *testing.T) context.Context {
	of := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}})
	return trace.ContextWithSpanContext(t.Context(), of)
}

func TestNotRecordedAllocatesNothing(t *testing.T) {
	hook := &tracing{QueryText: FullText, tracer: noop.NewTracerProvider().Tracer("")}
	process := hook.ProcessHook(func(context.Context, redis.Cmder) error { return nil })
	pipeline := hook.ProcessPipelineHook(func(context.Context, []redis.Cmder) error { return nil })
	cmd := redis.NewStringCmd(t.Context(), "get", "k")
	cmds := []redis.Cmder{cmd, cmd}
	for _, ctx := range []context.Context{context.Background(), unsampled(t)} {
		require.Zero(t, testing.AllocsPerRun(100, func() {
			_ = process(ctx, cmd)
			_ = pipeline(ctx, cmds)
		}))
	}
}

func TestArgumentsAreRecordedOnlyOnRequest(t *testing.T) {
	s := newHarness(t)
	s.instrumentTracing(TracingOptions{QueryText: FullText})
	span := s.spanOf(func(ctx context.Context) {
		require.NoError(t, s.client.Set(ctx, "k", "a value", time.Minute).Err())
	})
	require.Equal(t, `set k "a value" ex 60`, attributesOf(span)["db.query.text"])
	span = s.spanOf(func(ctx context.Context) {
		p := s.client.TxPipeline()
		p.Incr(ctx, "k")
		p.Get(ctx, "k")
		_, _ = p.Exec(ctx)
	})
	require.Equal(t, "incr k; get k", attributesOf(span)["db.query.text"])
}

// Fiber hands out strings that point into the buffer of a request.
func TestSpansAndMetricsKeepNoMemoryOfTheCaller(t *testing.T) {
	s := newHarness(t)
	s.instrumentMetrics(MetricsOptions{})
	s.instrumentTracing(TracingOptions{QueryText: func(cmd redis.Cmder) string { return cmd.Args()[1].(string) }})
	buffer := []byte("incr ann")
	span := s.spanOf(func(ctx context.Context) {
		require.NoError(t, s.client.Do(ctx, unsafe.String(&buffer[0], 4), unsafe.String(&buffer[5], 3)).Err())
	})
	copy(buffer, "decr bob")
	require.Equal(t, "incr", span.Name())
	require.Equal(t, "ann", attributesOf(span)["db.query.text"])
	_, series := s.collect().sumAndCount("db.client.operation.duration", attrs{"db.operation.name": "incr"})
	require.Equal(t, 1, series)
}

func TestRedirectedCallHasOneSpan(t *testing.T) {
	s := newHarness(t)
	s.instrumentTracing(TracingOptions{})
	require.NoError(t, s.Migrate(t.Context(), 0, s.Masters()[1]))
	span := s.spanOf(func(ctx context.Context) { require.NoError(t, s.client.Set(ctx, key(0), 1, 0).Err()) })
	require.EqualValues(t, 1, s.client.Stats().Moved)
	require.Equal(t, codes.Unset, span.Status().Code)
}

// While a node is unreachable, the client dials it again and again in the
// background. These dials have no span.
func TestUnreachableNodeCausesFewSpans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newHarness(t)
		s.instrumentTracing(TracingOptions{})
		require.NoError(t, s.Kill(s.Masters()[0]))
		for end := time.Now().Add(time.Minute); time.Now().Before(end); {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			require.Error(t, s.client.Get(ctx, key(0)).Err())
			cancel()
		}
		dials := 0
		for _, span := range s.spans.Ended() {
			if span.Name() == "dial" {
				dials++
			}
		}
		require.LessOrEqual(t, dials, 3)
	})
}

// A call to a function in package batch creates one span.
func TestBatchHasOneSpan(t *testing.T) {
	s := newHarness(t)
	s.instrumentTracing(TracingOptions{})
	span := s.spanOf(func(ctx context.Context) {
		_, err := batch.MGet(ctx, s.client, []string{key(0), key(1), key(2)})
		require.NoError(t, err)
	})
	require.Equal(t, "mget", span.Name())
}

func TestSpanNamesTheNodeThatHasAnswered(t *testing.T) {
	s := newHarness(t, func(_ *harness, o *slotmesh.Options) { o.ReadFrom = slotmesh.PreferReplica })
	s.instrumentTracing(TracingOptions{})
	server := func(call func(ctx context.Context)) string {
		got := attributesOf(s.spanOf(call))
		return fmt.Sprint(got["server.address"], ":", got["server.port"])
	}
	get := func(ctx context.Context) { s.client.Get(ctx, key(0)) }
	shard := s.client.SlotMap().Shards()[0]
	master, replica := shard.Master.Addr, shard.Replicas[0].Addr
	require.Equal(t, replica, server(get))
	require.Equal(t, replica, server(func(ctx context.Context) {
		_, _ = s.client.Pipelined(ctx, func(p redis.Pipeliner) error { p.Get(ctx, key(0)); p.Exists(ctx, key(0)); return nil })
	}))
	require.Equal(t, master, server(func(ctx context.Context) { s.client.Incr(ctx, key(0)) }))

	s.Fault(clustertest.Fault{Match: clustertest.Selector{Addr: replica, Command: "get"}, Kind: clustertest.Answer, Reply: "-LOADING Redis is loading the dataset in memory\r\n"})
	require.Equal(t, master, server(get), "the replica has refused")

	require.NoError(t, s.BeginMigration(t.Context(), 0, s.Masters()[1]))
	require.Equal(t, s.Masters()[1], server(func(ctx context.Context) { s.client.Incr(ctx, "{"+key(0)+"}new") }), "after ASK")
}
