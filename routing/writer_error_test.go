package routing

import (
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// A failingWriter returns its error from each Write.
type failingWriter struct{ err error }

func (w failingWriter) Write([]byte) (int, error) { return 0, w.err }

// An errorOfAnotherServer is an error reply, as a go-redis client returns it.
type errorOfAnotherServer string

func (e errorOfAnotherServer) Error() string { return string(e) }
func (errorOfAnotherServer) RedisError()     {}

// The command writes its reply to the caller's io.Writer, which may store it in another Redis server. If that server
// returns an error such as TRYAGAIN, the router must not retry the command. The command has already run.
func TestErrorOfTheWriterIsNoRejectionByTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newInMemoryCluster(t, 1)
		r := cluster.router(t)
		rejection := errorOfAnotherServer(tryAgain)
		cmd := redis.NewRawWriteToCmd(t.Context(), failingWriter{rejection}, "incr", cluster.key(0))
		err := r.Process(t.Context(), cmd)
		require.Len(t, cluster.nodes[0].requests(), 1)
		require.Equal(t, error(rejection), err)
	})
}
