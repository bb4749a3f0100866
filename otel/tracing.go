package slotmeshotel

import (
	"context"
	"net"
	"slices"

	"github.com/redis/go-redis/v9"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/shared/private"
	"github.com/slotmesh/slotmesh/routing"
)

// scope is the name of the instrumentation scope.
const scope = "github.com/slotmesh/slotmesh/otel"

// TracingOptions are the options of InstrumentTracing.
type TracingOptions struct {
	// Provider creates the spans. Defaults to otel.GetTracerProvider.
	Provider trace.TracerProvider
	// Attributes are added to every span. Defaults to none. If they include server.address, for example with the name
	// of the cluster, it replaces the address of the node.
	Attributes []attribute.KeyValue
	// Roots enables tracing for calls that have no parent span. Each such call begins a new trace, if the sampler
	// selects it. By default, these calls are not traced and cause no extra allocations.
	//
	// The span of a dial always begins a new trace, whether Roots is set or not. It has no parent because many calls
	// share the new connection.
	Roots bool
	// QueryText returns the value of the span attribute db.query.text for a command. You can use FullText, or write a
	// function that leaves out secrets. By default the attribute is not recorded.
	QueryText func(redis.Cmder) string
	// SkipCommand excludes a command from tracing by returning true. SkipPipeline does the same for pipelines and
	// transactions. By default nothing is excluded.
	SkipCommand  func(cmd redis.Cmder) bool
	SkipPipeline func(cmds []redis.Cmder) bool
	// SkipDials means that dials get no span. Default: false.
	SkipDials bool
	// Caller records which code made a call, in code.function.name, code.file.path and code.line.number. It reads the
	// stack for each span that is recorded. Default: false.
	Caller bool
}

// InstrumentTracing creates a span for each command, pipeline and dial of the
// client. Background dials, such as probes of an unavailable node, get no span.
// Call InstrumentTracing only once per client, because a second call would
// create every span twice.
func InstrumentTracing(client *slotmesh.Client, o TracingOptions) {
	if o.Provider == nil {
		o.Provider = otel.GetTracerProvider()
	}
	client.AddHook(&tracing{
		TracingOptions: o,
		client:         client,
		tracer:         o.Provider.Tracer(scope, trace.WithSchemaURL(semconv.SchemaURL)),
		database:       databaseAttrs(client),
		namesServer:    slices.ContainsFunc(o.Attributes, func(a attribute.KeyValue) bool { return a.Key == semconv.ServerAddressKey }),
	})
	router := client.Router()
	private.Of(router).OnSlowCall(router, recordWaits)
	private.Of(router).OnAnswer(router, noteAnswer)
}

// recordWaits adds an event to the span of a slow or failed call, which says what has held it up. It is an event and not a
// set of attributes, because one span may cover several calls, as that of a SCAN does.
func recordWaits(ctx context.Context, s slotmesh.Slow) {
	span := trace.SpanFromContext(ctx)
	if !span.IsRecording() || (s.Addr == "" && s.Waited == "") {
		return
	}
	attrs := peerAttrs(s.Addr)
	if s.Waited != "" {
		attrs = append(attrs, attribute.String("slotmesh.waited", s.Waited))
	}
	span.AddEvent("slotmesh.held_up", trace.WithAttributes(attrs...))
}

// tracing is the hook that creates the spans.
type tracing struct {
	TracingOptions
	client      *slotmesh.Client
	tracer      trace.Tracer
	database    []attribute.KeyValue
	namesServer bool // Attributes include server.address
}

var _ redis.Hook = (*tracing)(nil)

func (t *tracing) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if !t.needsSpan(ctx) || (t.SkipCommand != nil && t.SkipCommand(cmd)) {
			return next(ctx, cmd)
		}
		o := commandOperation(cmd)
		ctx, span := t.start(ctx, o)
		defer span.End()
		ctx, answered := t.awaitAnswer(ctx, span)
		err := next(ctx, cmd)
		t.recordServer(span, o, answered)
		recordError(span, err)
		return err
	}
}

func (t *tracing) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if !t.needsSpan(ctx) || (t.SkipPipeline != nil && t.SkipPipeline(cmds)) {
			return next(ctx, cmds)
		}
		o := pipelineOperation(cmds)
		ctx, span := t.start(ctx, o)
		defer span.End()
		ctx, answered := t.awaitAnswer(ctx, span)
		err := next(ctx, cmds)
		t.recordServer(span, o, answered)
		n, first := countFailed(cmds, err)
		if n > 0 && span.IsRecording() {
			span.SetAttributes(attribute.Int("slotmesh.commands.failed", n))
		}
		recordError(span, first)
		return err
	}
}

func (t *tracing) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		// A background dial gets no span. An unreachable node would otherwise cause an endless series of failed spans.
		if t.SkipDials || routing.IsBackgroundDial(ctx) {
			return next(ctx, network, addr)
		}
		ctx, span := t.tracer.Start(ctx, "dial", t.options(serverAttrs(addr)...)...)
		defer span.End()
		conn, err := next(ctx, network, addr)
		if err != nil && span.IsRecording() {
			span.SetAttributes(semconv.ErrorTypeKey.String(errorType(err)))
			span.SetStatus(codes.Error, err.Error())
		}
		return conn, err
	}
}

// needsSpan reports whether a call with ctx should have a span.
func (t *tracing) needsSpan(ctx context.Context) bool {
	parent := trace.SpanFromContext(ctx)
	of := parent.SpanContext()
	return parent.IsRecording() || of.IsSampled() || (t.Roots && !of.IsValid())
}

// start starts the span of a call.
func (t *tracing) start(ctx context.Context, o operation) (context.Context, trace.Span) {
	name := o.name()
	attrs := []attribute.KeyValue{semconv.DBOperationName(name)}
	if o.isBatch() {
		attrs = append(attrs, semconv.DBOperationBatchSize(len(o.cmds)))
	}
	if t.QueryText != nil {
		attrs = append(attrs, semconv.DBQueryText(o.text(t.QueryText)))
	}
	ctx, span := t.tracer.Start(ctx, name, t.options(append(attrs, t.database...)...)...)
	if t.Caller && span.IsRecording() {
		span.SetAttributes(callerAttrs()...)
	}
	return ctx, span
}

// awaitAnswer returns a context in which the call notes the node that runs it. The answerer is nil if the span does not need it.
func (t *tracing) awaitAnswer(ctx context.Context, span trace.Span) (context.Context, *answerer) {
	if t.namesServer || !span.IsRecording() {
		return ctx, nil
	}
	answered := new(answerer)
	return context.WithValue(ctx, answererKey{}, answered), answered
}

// recordServer sets the address of the node that has run o. If no single node has, it takes the master that serves the keys.
func (t *tracing) recordServer(span trace.Span, o operation, answered *answerer) {
	if answered == nil {
		return
	}
	addr := answered.only()
	if addr == "" {
		addr = masterOf(t.client.SlotMap(), o.cmds)
	}
	span.SetAttributes(serverAttrs(addr)...)
}

// options returns the options for starting a span. They include the given attributes, so that a sampler can see them.
func (t *tracing) options(attrs ...attribute.KeyValue) []trace.SpanStartOption {
	return []trace.SpanStartOption{
		trace.WithSpanKind(trace.SpanKindClient),
		trace.WithAttributes(semconv.DBSystemNameRedis),
		trace.WithAttributes(attrs...),
		trace.WithAttributes(t.Attributes...),
	}
}

// recordError sets the error attributes and the status of a span if err is a failure.
func recordError(span trace.Span, err error) {
	if failed(err) && span.IsRecording() {
		span.SetAttributes(errorAttrs(err)...)
		span.SetStatus(codes.Error, errorType(err))
	}
}

// countFailed returns the number of failed commands, and the error of the first failed command. If
// no command has failed, it returns err, which is the error of the whole pipeline.
func countFailed(cmds []redis.Cmder, err error) (n int, first error) {
	for _, cmd := range cmds {
		if e := cmd.Err(); failed(e) {
			n++
			if first == nil {
				first = e
			}
		}
	}
	if first == nil {
		first = err
	}
	return n, first
}
