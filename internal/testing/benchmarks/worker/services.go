package worker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
)

const (
	requestTimeout = 10 * time.Second       // the deadline of each request of a service
	computeTime    = 45 * time.Microsecond  // how long a handler computes
	jobPause       = time.Millisecond       // between the reads of one caller beside the background job
	lightInterval  = 500 * time.Microsecond // between the starts of two reads under light load
)

// prepareService returns the callers of a service.
func prepareService(client clients.Client, r MeasureRequest) ([]caller, error) {
	c := r.Cell
	names := c.Dataset().names()
	var requests calls
	var err error
	switch c.Command {
	case "watch", "update":
		return prepareWatchers(client, c)
	case "handlers":
		requests = prepareHandlers(client, c, names, r.Steps)
	case "twitter":
		requests = prepareMix(client, c, names)
	case "hmget":
		requests, err = prepareFieldReads(client, c, names)
	case "xread":
		requests, err = prepareStreamReads(client, c, names)
	case "mget":
		requests = prepareReads(client, c, names)
	case "mset":
		requests = prepareWrites(client, c, names)
	case "get", "job", "light":
		requests = prepareGets(client, c, names)
	default:
		return nil, fmt.Errorf("no service has the command %s", c.Command)
	}
	requests = requests.withOwnContext()
	switch {
	case c.IsPaced():
		return []caller{requests.paced(c)}, err
	case c.hasJob():
		return append(slices.Repeat([]caller{requests.closedLoop(c)}, c.Callers), backgroundJob(r.Steps)), err
	}
	return slices.Repeat([]caller{requests.closedLoop(c)}, c.Callers), err
}

// withOwnContext gives each call a new context with a deadline. The contexts have no common parent, because the
// requests of a service do not share one either.
func (p calls) withOwnContext() calls {
	return calls{p.n, func(_ context.Context, i int) error {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		defer cancel()
		return p.do(ctx, i)
	}}
}

// prepareHandlers prepares requests that GET a key, compute, read c.Keys keys at once, and SET a key.
func prepareHandlers(client clients.Client, c Cell, names []string, steps int) calls {
	reads := prepareReads(client, c, slices.Clone(names))
	get, set := prepareGets(client, c, names), prepareSets(client, c, names)
	return calls{len(names), func(ctx context.Context, i int) error {
		if err := get.do(ctx, i); err != nil {
			return err
		}
		compute(steps)
		if err := reads.do(ctx, i%reads.n); err != nil {
			return err
		}
		return set.do(ctx, i)
	}}
}

// computed receives the results of compute, so that the compiler cannot remove the work.
var computed atomic.Uint64

// compute does a fixed amount of work. Each step needs the result of the previous one, so the speed does not depend on
// where the linker has put the loop.
//
//go:noinline
func compute(steps int) {
	x := uint64(1)
	for range steps {
		x ^= x << 13
		x ^= x >> 7
		x ^= x << 17
	}
	computed.Store(x)
}

// Calibrate returns the value for MeasureRequest.Steps with which a handler computes for 45 microseconds on this
// machine. It uses the fastest of many trials, because other programs can only slow a trial down.
func Calibrate() int {
	const steps = 200_000
	fastest := time.Hour
	for range 50 {
		start := time.Now()
		compute(steps)
		if took := time.Since(start); took > 0 {
			fastest = min(fastest, took)
		}
	}
	return int(steps * computeTime / fastest)
}

// backgroundJob returns a caller that only computes, and never yields the CPU.
func backgroundJob(steps int) caller {
	return func(counter *counter) error {
		for counter.running() {
			compute(steps)
			counter.meter.jobWork.Add(1)
		}
		return nil
	}
}

// paced returns a caller that starts a call every lightInterval, in one of c.Callers goroutines.
func (p calls) paced(c Cell) caller {
	return func(counter *counter) error {
		ticks, err := newTicker(lightInterval)
		if err != nil {
			return err
		}
		defer ticks.stop()
		due, results := make(chan struct{}), make(chan error)
		for range c.Callers {
			go func() {
				var err error
				for range due {
					if err == nil {
						start := time.Now()
						err = p.do(context.Background(), rand.IntN(p.n))
						counter.addLatency(time.Since(start))
						counter.addCall()
					}
					if err != nil {
						counter.meter.stopped.Store(true)
					}
				}
				results <- err
			}()
		}
		for err == nil && counter.running() {
			var n int
			n, err = ticks.wait()
			for range n {
				due <- struct{}{}
			}
		}
		close(due)
		for range c.Callers {
			err = errors.Join(err, <-results)
		}
		return err
	}
}

// pacingCost returns the CPU time for each call of a paced cell if the calls do nothing. Most of it is needed to
// wake the idle process.
func pacingCost(r MeasureRequest) (time.Duration, error) {
	nothing := calls{1, func(context.Context, int) error { return nil }}
	r.Ramp, r.Window = r.Ramp/3, r.Window/3
	s, err := measure([]caller{nothing.withOwnContext().paced(r.Cell)}, r)
	return s.CPU, err
}

// prepareWatchers returns callers that each increment a key of their own in an optimistic transaction. Each
// transaction must read the number that the previous one has written. In the cell update, a client uses WATCH only if
// it has no other way.
func prepareWatchers(client clients.Client, c Cell) ([]caller, error) {
	service, ok := client.(clients.ServiceClient)
	if !ok {
		return nil, cannotRun(c)
	}
	update := service.Update
	if updater, ok := client.(clients.Updater); ok && c.Command == "update" {
		update = updater.UpdateWithoutWatch
	}
	keys, callers := make([]string, c.Callers), make([]caller, c.Callers)
	for i := range callers {
		key, want := fmt.Sprintf("bench:%s:%d:%d", c.Command, os.Getpid(), i), 0
		increment := calls{1, func(ctx context.Context, _ int) error {
			var got string
			err := update(ctx, key, func(value string) string {
				got = value
				return strconv.Itoa(want + 1)
			})
			if n, _ := strconv.Atoi(got); err == nil && n != want {
				err = fmt.Errorf("%s %s: %q, not %d", c.Command, key, got, want)
			}
			want++
			return err
		}}
		keys[i], callers[i] = key, increment.withOwnContext().closedLoop(c)
	}
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	return callers, client.PrepareWrites(keys, slices.Repeat([]string{"0"}, len(keys)), 0)(ctx)
}

// prepareFieldReads prepares pipelines of c.Keys HMGET.
func prepareFieldReads(client clients.Client, c Cell, names []string) (calls, error) {
	service, ok := client.(clients.ServiceClient)
	if !ok {
		return calls{}, cannotRun(c)
	}
	keys := make([][]string, preparedCalls(c, names))
	for i := range keys {
		keys[i] = randomKeys(names, c.Keys)
	}
	fields, values := hashOf(c.Size)
	return calls{len(keys), func(ctx context.Context, i int) error {
		right := 0
		err := service.ReadFields(ctx, keys[i], fields, func(field int, value string) {
			if value == values[field] {
				right++
			}
		})
		if want := c.Keys * len(fields); err == nil && right != want {
			err = fmt.Errorf("hmget: %d right values, not %d", right, want)
		}
		return err
	}}, nil
}

// prepareStreamReads prepares calls of XREAD that do not block.
func prepareStreamReads(client clients.Client, c Cell, names []string) (calls, error) {
	reader, ok := client.(clients.StreamClient)
	if !ok {
		return calls{}, cannotRun(c)
	}
	want := valueOf(c.Size)
	return calls{len(names), func(ctx context.Context, i int) error {
		got, err := reader.ReadFirstEntry(ctx, names[i])
		if err == nil && got != want {
			err = fmt.Errorf("xread %s: %q, not %q", names[i], got, want)
		}
		return err
	}}, nil
}

// prepareMix prepares GET and SET calls in the proportions of c.Mix. A miss reads a key that is never written, so the
// rate of misses stays the same.
func prepareMix(client clients.Client, c Cell, names []string) calls {
	slices.Sort(names) // all clients must have the same popular keys, because the load of the shards depends on them
	rank := zipf(len(names), c.Mix.Zipf)
	keys := make([]string, 2*len(names))
	reads := int(c.Mix.Reads * float64(len(keys)))
	misses := int(c.Mix.Misses * float64(reads))
	for i := range keys {
		if keys[i] = names[rank()]; i < misses {
			keys[i] = keys[i][:len(keys[i])-1] + "?"
		}
	}
	get, set := prepareGets(client, c, keys), prepareSets(client, c, keys)
	return calls{len(keys), func(ctx context.Context, i int) error {
		switch {
		case i >= reads:
			return set.do(ctx, i)
		case i >= misses:
			return get.do(ctx, i)
		}
		_, err := client.Get(ctx, keys[i])
		switch {
		case err == nil:
			return fmt.Errorf("get %s: a value for a key that does not exist", keys[i])
		case clients.IsMissing(err):
			return nil
		}
		return err
	}}
}

// zipf returns a function that draws a number below n. It draws i in proportion to 1/(i+1)^exponent. The Zipf of
// math/rand does not allow exponents below 1.
func zipf(n int, exponent float64) func() int {
	sums, total := make([]float64, n), 0.0
	for i := range sums {
		total += math.Pow(float64(i+1), -exponent)
		sums[i] = total
	}
	return func() int {
		i, _ := slices.BinarySearch(sums, rand.Float64()*total)
		return i
	}
}
