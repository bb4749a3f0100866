package newcmd

import (
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func TestCommandEqualsThatOfGoRedis(t *testing.T) {
	for _, key := range []string{"", "k", strings.Repeat("k", 5000)} {
		require.Equal(t, redis.NewStringCmd(t.Context(), "get", key), Get(t.Context(), key))
	}
}

func TestKeyOutlivesItsCommand(t *testing.T) {
	var keys []any
	for i := range 100 {
		args := Get(t.Context(), strings.Repeat("k", i)).Args()
		keys, args[1] = append(keys, args[1]), "replaced by a hook"
	}
	runtime.GC()
	for i, key := range keys {
		require.Equal(t, strings.Repeat("k", i), key)
	}
}

func TestCommandIsOneAllocation(t *testing.T) {
	ctx, key := t.Context(), t.Name()
	var cmd *redis.StringCmd
	require.Equal(t, 1.0, testing.AllocsPerRun(100, func() { cmd = Get(ctx, key) }))
	require.Equal(t, key, cmd.Args()[1])

	var set *redis.StatusCmd
	require.Equal(t, 1.0, testing.AllocsPerRun(100, func() { set = Set(ctx, key, "v", time.Minute) }))
	require.Equal(t, key, set.Args()[1])
}
