package bridge

import (
	"context"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A contextBackend keeps the context of the last call.
type contextBackend struct {
	fakeBackend
	ctx context.Context
}

func (b *contextBackend) Process(ctx context.Context, cmd redis.Cmder) error {
	return b.ProcessPipeline(ctx, []redis.Cmder{cmd})
}

func (b *contextBackend) ProcessPipeline(ctx context.Context, cmds []redis.Cmder) error {
	b.ctx = ctx
	return b.fakeBackend.ProcessPipeline(ctx, cmds)
}

// This test is no cluster client, so each look at its stack changes the context.
func TestOnlyCallsThatMayUseAReplicaCheckTheirCaller(t *testing.T) {
	for commands, checked := range map[string]bool{
		"get k": true, "ping": true, "scan 0": true, "eval_ro s 1 k": true, "unknown k": true, "set k v;get j": true, "multi;get k;exec": true,
		"set k v": false, "eval s 1 k": false, "set k v;incr n": false, "multi;set k v;exec": false,
	} {
		var b contextBackend
		c := NewConn(&b, resp.RESP2, 0)
		defer c.Close()
		c.ServeClusterClient(true)
		_, _ = c.Write(inline(commands))
		_, err := c.Read(make([]byte, 100))
		require.NoError(t, err)
		require.Equal(t, checked, b.ctx != c.life, commands)
	}
}
