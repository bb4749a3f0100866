package worker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/benchmarks/clients"
)

// A runner runs benchmark workloads. A Cell describes one workload.
type runner interface {
	// prepare returns one caller for each goroutine of the workload c. The callers are reusable.
	prepare(c Cell) ([]caller, error)
	close()
}

// clientRunner runs workloads with one of the compared clients.
type clientRunner struct{ client clients.Client }

func (r *clientRunner) close() { r.client.Close() }

func (r *clientRunner) prepare(c Cell) ([]caller, error) {
	prepared, err := r.prepareCalls(c, c.Dataset().names())
	if err != nil {
		return nil, err
	}
	callers := make([]caller, c.Callers)
	for i := range callers {
		if c.OpenLoop {
			callers[i] = prepared.openLoop(c, i)
		} else {
			callers[i] = prepared.closedLoop(c)
		}
	}
	return callers, nil
}

// prepareCalls creates the calls in advance, so that this work is not measured. If the command of the workload c takes
// one key, prepareCalls creates one call for each key. If the command takes many keys, it creates up to 2,500 calls,
// each with random keys.
func (r *clientRunner) prepareCalls(c Cell, names []string) (calls, error) {
	n := min(max(1, len(names)/c.Keys), 2_500)
	switch {
	case c.IsGetOrSet():
		return calls{len(names), r.prepareOneKey(c, names)}, nil
	case c.isMixed():
		return r.prepareMixed(c, names), nil
	case c.IsBatch():
		return calls{n, r.prepareManyKeys(c, names, n)}, nil
	case c.IsPipeline():
		return r.preparePipelines(c, names, n)
	}
	return r.prepareQueries(c, names)
}

func (r *clientRunner) prepareOneKey(c Cell, names []string) func(context.Context, int) error {
	if !c.reads() {
		value := valueOf(c.Size)
		return func(ctx context.Context, i int) error { return r.client.Set(ctx, names[i], value) }
	}
	return func(ctx context.Context, i int) error {
		value, err := r.client.Get(ctx, names[i])
		if err == nil && len(value) != c.Size {
			err = wrongSize(len(value), c.Size)
		}
		return err
	}
}

// prepareMixed prepares one call for each key. The calls alternate between GET and SET.
func (r *clientRunner) prepareMixed(c Cell, names []string) calls {
	kinds := [...]func(context.Context, int) error{
		r.prepareOneKey(Cell{Command: "get", Size: c.Size}, names),
		r.prepareOneKey(Cell{Command: "set", Size: c.Size}, names),
	}
	if c.Command == "mixed" {
		return calls{len(names), func(ctx context.Context, i int) error { return kinds[i%2](ctx, i) }}
	}
	return calls{min(len(names), 2000), func(ctx context.Context, i int) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		return kinds[i%2](ctx, i)
	}}
}

func wrongSize(got, want int) error { return fmt.Errorf("values of %d bytes, not of %d", got, want) }

func (r *clientRunner) prepareManyKeys(c Cell, names []string, n int) func(context.Context, int) error {
	if !c.reads() {
		prepared := make([]clients.WriteCall, n)
		values := slices.Repeat([]string{valueOf(c.Size)}, c.Keys)
		for i := range prepared {
			prepared[i] = r.client.PrepareWrites(randomKeys(names, c.Keys), values)
		}
		return func(ctx context.Context, i int) error { return prepared[i](ctx) }
	}
	prepared := make([]clients.ReadCall, n)
	for i := range prepared {
		prepared[i] = r.client.PrepareReads(randomKeys(names, c.Keys))
	}
	return func(ctx context.Context, i int) error {
		bytes := 0
		err := prepared[i](ctx, func(_, value string) { bytes += len(value) })
		if err == nil && bytes != c.Keys*c.Size {
			err = wrongSize(bytes, c.Keys*c.Size)
		}
		return err
	}
}

func (r *clientRunner) preparePipelines(c Cell, names []string, n int) (calls, error) {
	var prepare func([]clients.PipelineCommand, string) clients.WriteCall
	keys := min(c.Keys, len(names))
	if client, ok := r.client.(clients.PipelineClient); ok && c.Command == "pipeline" {
		prepare = client.PreparePipeline
	} else if client, ok := r.client.(clients.TransactionClient); ok {
		prepare, keys = client.PrepareTransaction, 1 // derive all keys from one key, because a transaction must stay in one slot
	} else {
		return calls{}, cannotRun(c)
	}
	prepared := make([]clients.WriteCall, n)
	for i := range prepared {
		prepared[i] = prepare(clients.MixedCommands(randomKeys(names, keys), c.Keys), valueOf(c.Size))
	}
	return calls{n, func(ctx context.Context, i int) error { return prepared[i](ctx) }}, nil
}

func (r *clientRunner) prepareQueries(c Cell, names []string) (calls, error) {
	client, ok := r.client.(clients.QueryClient)
	if !ok {
		return calls{}, cannotRun(c)
	}
	query, want := client.HGetAll, collectionSize
	switch c.Command {
	case "zrange":
		query = client.ZRange
	case "evalsha":
		sha := getScript.Hash()
		query = func(ctx context.Context, key string) (int, error) { return client.EvalSha(ctx, sha, key) }
		want = c.Size
	}
	return calls{len(names), func(ctx context.Context, i int) error {
		got, err := query(ctx, names[i])
		if err == nil && got != want {
			err = fmt.Errorf("%s: a reply of length %d, not %d", c.Command, got, want)
		}
		return err
	}}, nil
}

func cannotRun(c Cell) error { return fmt.Errorf("the client cannot run %s", c.Command) }
