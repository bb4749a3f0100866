package slotmeshotel

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
)

// durations is the hook that measures the duration of calls.
type durations struct {
	histogram    metric.Float64Histogram
	attrs        []attribute.KeyValue
	unregistered *atomic.Bool

	mu     sync.Mutex // guards changes of the field `cached`
	cached atomic.Pointer[map[call][]metric.RecordOption]
}

// A call is the key of one time series of db.client.operation.duration. Calls with the same command name and the same
// error share a series.
type call struct {
	kind string // PIPELINE, MULTI, or "" for a single command
	name string // name of the commands; "" if they have different names
	err  string // error.type; "" if the call succeeded
	code string // value of the attribute db.response.status_code

	blocking bool // a command may wait at the server on purpose
}

// unnamed returns c without its command name. Once maxCachedCalls is reached, calls that would need a new time series
// are recorded under this shared key.
func (c call) unnamed() call {
	return call{kind: other, err: c.err, code: c.code, blocking: c.blocking}
}

// maxCachedCalls limits the number of time series of db.client.operation.duration. Each command name gets its own
// series, so a program that sends arbitrary names could otherwise create any number of series. Once the limit is
// reached, a call that would need a new series is recorded without its command name.
const maxCachedCalls = 2000

var _ redis.Hook = (*durations)(nil)

func newDurations(meter metric.Meter, attrs []attribute.KeyValue, over *atomic.Bool) (*durations, error) {
	h, err := meter.Float64Histogram("db.client.operation.duration",
		metric.WithUnit("s"),
		metric.WithDescription("Duration of database client operations."),
		metric.WithExplicitBucketBoundaries(0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 1, 5, 10))
	d := &durations{histogram: h, attrs: attrs, unregistered: over}
	d.cached.Store(&map[call][]metric.RecordOption{})
	return d, err
}

func (d *durations) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if d.unregistered.Load() || !d.histogram.Enabled(ctx) {
			return next(ctx, cmd)
		}
		start := time.Now()
		err := next(ctx, cmd)
		d.record(ctx, time.Since(start), call{name: cmd.Name(), blocking: mayBlock(cmd)}, err)
		return err
	}
}

func (d *durations) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if d.unregistered.Load() || !d.histogram.Enabled(ctx) {
			return next(ctx, cmds)
		}
		o := pipelineOperation(cmds)
		c := call{kind: o.kind, blocking: o.kind != "MULTI" && slices.ContainsFunc(o.cmds, mayBlock)} // nothing blocks in a transaction
		if !o.mixed && len(o.cmds) > 0 {
			c.name = o.cmds[0].Name()
		}
		start := time.Now()
		err := next(ctx, cmds)
		took := time.Since(start)
		_, first := countFailed(cmds, err)
		d.record(ctx, took, c, first)
		return err
	}
}

// DialHook returns `next` unchanged, because dials are not measured.
func (d *durations) DialHook(next redis.DialHook) redis.DialHook { return next }

// record adds the duration of one call to the histogram.
func (d *durations) record(ctx context.Context, took time.Duration, c call, err error) {
	if failed(err) {
		c.err, c.code = errorType(err), replyCode(err)
	}
	d.histogram.Record(ctx, took.Seconds(), d.options(c)...)
}

// options returns the attributes to record with the duration of the call c. It caches the attributes for each kind of
// call.
func (d *durations) options(c call) []metric.RecordOption {
	cached := *d.cached.Load()
	if known, ok := cached[c]; ok {
		return known
	}
	if len(cached) >= maxCachedCalls { // the cache is full, so try the shared entry without a command name; this avoids addToCache, which locks and copies the map
		if known, ok := cached[c.unnamed()]; ok {
			return known
		}
	}
	return d.addToCache(c)
}

// addToCache adds the attributes for one kind of call to the cache.
func (d *durations) addToCache(c call) []metric.RecordOption {
	d.mu.Lock()
	defer d.mu.Unlock()
	known := maps.Clone(*d.cached.Load())
	if len(known) >= maxCachedCalls {
		c = c.unnamed()
	}
	if _, ok := known[c]; !ok {
		c.name = strings.Clone(c.name) // it may be the caller's memory
		known[c] = []metric.RecordOption{metric.WithAttributeSet(attribute.NewSet(d.attrsOf(c)...))}
		d.cached.Store(&known)
	}
	return known[c]
}

// attrsOf returns the metric attributes for the kind of call that c describes.
func (d *durations) attrsOf(c call) []attribute.KeyValue {
	name := c.kind + c.name
	if c.kind != "" && c.name != "" {
		name = c.kind + " " + c.name
	}
	attrs := append(d.attrs[:len(d.attrs):len(d.attrs)], semconv.DBSystemNameRedis, semconv.DBOperationName(name))
	if c.blocking {
		attrs = append(attrs, attribute.Bool("slotmesh.blocking", true))
	}
	if c.err != "" {
		attrs = append(attrs, semconv.ErrorTypeKey.String(c.err))
	}
	if c.code != "" {
		attrs = append(attrs, semconv.DBResponseStatusCode(c.code))
	}
	return attrs
}
