package link

import (
	"bufio"
	"io"
	"math"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

func readHeaders(headers string) error {
	_, err := (&replyReader{in: bufio.NewReader(strings.NewReader(headers))}).read(0)
	return err
}

func TestHugeReplyIsRefusedAtItsHeader(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	for _, headers := range []string{"*300000000\r\n", "$9223372036854775807\r\n", "*12000000\r\n*12000000\r\n"} {
		err := readHeaders(headers)
		require.ErrorIs(t, err, resp.ErrReplyTooLarge, "%q", headers)
		require.True(t, retry.IsFinal(err), "%q", headers)
	}
	for _, headers := range []string{"*12000000\r\n", "$536870912\r\n"} {
		require.ErrorIs(t, readHeaders(headers), io.EOF, "%q", headers)
	}
}

func TestMemoryLimitOfGoAllowsLargerReplies(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(64 << 30))
	require.ErrorIs(t, readHeaders("*300000000\r\n"), io.EOF)
	require.ErrorIs(t, readHeaders("*3000000000\r\n"), resp.ErrReplyTooLarge)
}
