package worker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/benchmarks/clients"
)

// collectionSize is the number of entries in each hash and in each sorted set.
const collectionSize = 100

// getScript is the script that EVALSHA runs.
var getScript = redis.NewScript("return redis.call('GET', KEYS[1])")

// Dataset describes the keys that one workload (a Cell) uses. Workloads with equal datasets share their keys.
type Dataset struct {
	collection string // Redis command that reads the collection ("hgetall" or "zrange"); empty for strings
	size       int    // size of a value in bytes
	keys       int
}

// Dataset describes the keys that the workload c uses. With large values there are fewer keys, to save memory.
func (c Cell) Dataset() Dataset {
	if c.isCollection() {
		return Dataset{collection: c.Command, size: c.Size, keys: max(1, c.MaxKeys/collectionSize)}
	}
	keys := max(1, min(c.MaxKeys, 128*megabyte/c.Size))
	if c.IsBatch() {
		keys = max(keys, c.Keys) // one call needs c.Keys distinct keys
	}
	return Dataset{size: c.Size, keys: keys}
}

// names returns the names of all keys, in random order.
func (d Dataset) names() []string {
	names, prefix := make([]string, d.keys), "bench:"+d.collection+sizeName(d.size)
	for i, at := range rand.Perm(d.keys) {
		names[at] = fmt.Sprintf("%s:%06d", prefix, i)
	}
	return names
}

// Preload writes all keys, and loads the script for EVALSHA.
func (d Dataset) Preload(ctx context.Context, config clients.Config) error {
	client := config.NewGoRedis()
	defer client.Close()
	value := valueOf(d.size)
	for chunk := range slices.Chunk(d.names(), max(1, min(1_000, 4*megabyte/d.size))) {
		pipe := client.Pipeline()
		for _, name := range chunk {
			d.write(ctx, pipe, name, value)
		}
		if _, err := pipe.Exec(ctx); err != nil {
			return err
		}
	}
	return getScript.Load(ctx, client).Err()
}

func (d Dataset) write(ctx context.Context, pipe redis.Pipeliner, key, value string) {
	switch d.collection {
	case "hgetall":
		for i := range collectionSize {
			pipe.HSet(ctx, key, fmt.Sprint("field:", i), value)
		}
	case "zrange":
		for i := range collectionSize {
			pipe.ZAdd(ctx, key, redis.Z{Score: float64(i), Member: fmt.Sprintf("m%0*d", d.size-1, i)})
		}
	default:
		pipe.Set(ctx, key, value, 0)
	}
}

// valueOf returns a value of the given size. All keys of a dataset hold the same value.
func valueOf(size int) string { return strings.Repeat("v", size) }

// randomKeys returns n different names. It changes the order of the slice `all`.
func randomKeys(all []string, n int) []string {
	for i := range n {
		j := i + rand.IntN(len(all)-i)
		all[i], all[j] = all[j], all[i]
	}
	return slices.Clone(all[:n])
}
