package worker

import (
	"context"
	"fmt"
	"slices"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
)

// prepareRecords connects a client that writes hashes with a time to live, and checks its first call.
func prepareRecords(open *OpenRequest, c Cell) ([]caller, error) {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	write, err := clients.NewRecordWriter(ctx, open.Client, c.Command == "transactions", open.Config, valueOf(c.Size))
	if err != nil {
		return nil, err
	}
	names := c.Dataset().names()
	for i := range names {
		names[i] += ":record"
	}
	keys := slices.Collect(slices.Chunk(names, c.Keys))
	check, first := open.Config.NewGoRedis(), keys[0][0]
	defer check.Close()
	check.Del(ctx, first)
	if err = write(ctx, keys[0]); err == nil && (check.HLen(ctx, first).Val() != 4 || check.TTL(ctx, first).Val() <= 0) {
		err = fmt.Errorf("%s lacks fields or its time to live", first)
	}
	writes := calls{len(keys), func(ctx context.Context, i int) error { return write(ctx, keys[i]) }}
	return slices.Repeat([]caller{writes.closedLoop(c)}, c.Callers), err
}
