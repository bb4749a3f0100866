package routing

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// panickingWriter is an io.Writer whose Write method panics.
type panickingWriter struct{}

func (panickingWriter) Write([]byte) (int, error) { panic("writer of the caller") }

// A process can survive a panic, for example because net/http recovers panics in handlers. So the client must still
// work after the caller's io.Writer has panicked.
func TestPanicOfTheCallersWriterLeavesNoOldReply(t *testing.T) {
	cluster := newCluster(t, 1)
	r := cluster.router(t)
	for range 20 {
		require.Panics(t, func() {
			_ = r.Process(t.Context(), redis.NewRawWriteToCmd(t.Context(), panickingWriter{}, "get", cluster.key(0)))
		})
		cmd := redis.NewCmd(t.Context(), "mget", cluster.key(0))
		_ = r.ProcessPipeline(t.Context(), []redis.Cmder{cmd}) // a pipeline takes the general path, like the call that panicked
		require.NotEqual(t, "value of "+cluster.key(0), cmd.Val(), "the reply to GET")
	}
	require.NoError(t, r.Shutdown(t.Context()), "no call is left")
}
