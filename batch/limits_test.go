package batch_test

import (
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
)

func TestLimitOnBytesCountsEachKindOfValue(t *testing.T) {
	text, marshaled := strings.Repeat("x", 1000), 0
	lazy := lazyValue(func() string { marshaled++; return text })
	for name, value := range map[string]any{"string": text, "bytes": []byte(text), "pointer": &text, "marshaled": lazy} {
		runLargeCall(t, name, func(c *largeCall) {
			keys, rounds := []string{"{a}1", "{a}2", "{a}3", "{a}4", "{a}5", "{a}6"}, 0
			opts := []batch.Option{batch.WithLimits(batch.Limits{Bytes: 2100}), batch.WithProgress(func(batch.Progress) { rounds++ })}
			_, err := batch.Transactions(c.Context(), c.client, keys, func(i int, tx redis.Pipeliner) { tx.RPush(c.Context(), keys[i], value) }, opts...)
			require.NoError(c, err)
			require.Equal(c, 3, rounds, "Transactions")

			var cmds []redis.Cmder
			for _, key := range keys {
				cmds = append(cmds, redis.NewIntCmd(c.Context(), "rpush", key, value))
			}
			rounds = 0
			_, err = batch.Do(c.Context(), c.client, cmds, opts...)
			require.NoError(c, err)
			require.Equal(c, 3, rounds, "Do")
		})
	}
	require.Equal(t, 12, marshaled, "once for each command")
}
