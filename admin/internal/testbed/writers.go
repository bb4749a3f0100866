package testbed

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A Writer is a background load that changes a list of keys in rounds. Each round writes to all keys.
type Writer struct {
	bed   *Bed
	end   func()
	write func(ctx context.Context, round int) bool // returns false if it has marked the test as failed
	check func()                                    // runs after the last round

	mu    sync.Mutex // held during a round
	round int
}

func (b *Bed) startWriter(write func(ctx context.Context, round int) bool, check func()) *Writer {
	w := &Writer{bed: b, write: write, check: check}
	w.end = b.repeat(func(ctx context.Context, _ int) bool { return w.next(ctx) })
	return w
}

func (w *Writer) next(ctx context.Context) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.round++
	return w.write(ctx, w.round)
}

// Step runs an extra round of writes and waits until the round has ended. Call Step after a crash, so that the
// restarted operation is sure to find changed keys.
func (w *Writer) Step() { require.True(w.bed, w.next(w.bed.Context())) }

// Stop ends the background load. Then it writes to all keys one last time, and runs the final check.
func (w *Writer) Stop() {
	w.end()
	w.Step()
	w.check()
}

// Edit keeps overwriting the keys while an operation copies them into the cluster. Edit skips a key until the key has
// arrived, so it never creates a key.
//
// The test fails in these cases:
//   - A key arrives with a different value than Fill stored.
//   - A key disappears or loses a write after it has arrived.
//   - A key is still missing when Stop is called.
func (b *Bed) Edit(keys []string) *Writer {
	client, written := b.Client(), map[string]string{}
	return b.startWriter(func(ctx context.Context, round int) bool {
		pipe, value := client.Pipeline(), fmt.Sprint("edit ", round)
		replies := make([]*redis.StatusCmd, len(keys))
		for i, key := range keys {
			replies[i] = pipe.SetArgs(ctx, key, value, redis.SetArgs{Mode: "XX", Get: true})
		}
		_, _ = pipe.Exec(ctx) // each command has its own error
		for i, key := range keys {
			old, err := replies[i].Result()
			if err == redis.Nil && written[key] == "" {
				continue
			}
			if !assert.NoError(b, err, key) || !assert.Equal(b, cmp.Or(written[key], key), old, key) {
				return false
			}
			written[key] = value
		}
		return true
	}, func() {
		require.Len(b, written, len(keys))
		require.NoError(b, client.Close())
	})
}

// Churn keeps deleting and rewriting the keys. In each round, it deletes a third of the keys, sets a third without a
// time to live, and sets a third with a time to live.
func (b *Bed) Churn(keys []string) *Writer {
	client := b.Client()
	return b.startWriter(func(ctx context.Context, round int) bool {
		pipe, value := client.Pipeline(), fmt.Sprint("churn ", round)
		for i, key := range keys {
			switch (i + round) % 3 {
			case 0:
				pipe.Del(ctx, key)
			case 1:
				pipe.Set(ctx, key, value, 0)
			case 2:
				pipe.Set(ctx, key, value, 24*time.Hour)
			}
		}
		_, err := pipe.Exec(ctx)
		return assert.NoError(b, err)
	}, func() { require.NoError(b, client.Close()) })
}
