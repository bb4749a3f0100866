//go:build integration

package failures_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A brokenWriter is an io.Writer for which one chosen call of Write fails.
type brokenWriter struct {
	bytes.Buffer
	fails int // number of the Write call that fails, starting at 1; 0 means never
}

var errBroken = errors.New("the writer is broken")

func (w *brokenWriter) Write(p []byte) (int, error) {
	if w.fails--; w.fails == 0 {
		return 0, errBroken
	}
	return w.Buffer.Write(p)
}

// A command can stream its reply to an io.Writer that the caller provides. Written bytes cannot be taken back, so the
// client must not retry the command.
func TestReplyIsWrittenOnceToTheWriterOfTheCaller(t *testing.T) {
	harness.Sockets(t, func(c *harness.Cluster) {
		ctx, client := c.Context(), c.Connect(c.Direct)
		require.NoError(c.T, client.Set(ctx, "k", "value", 0).Err())
		const reply = "$5\r\nvalue\r\n"
		for fails := range 4 {
			w := &brokenWriter{fails: fails}
			err := client.Process(ctx, redis.NewRawWriteToCmd(ctx, w, "get", "k"))
			if got := w.String(); got != reply {
				require.ErrorIs(c.T, err, errBroken)
				require.Less(c.T, len(got), len(reply))
			}
		}
	})
}
