package errno

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestResetIsRecognizedOnUnixAndWindows(t *testing.T) {
	for cause, want := range map[error]bool{
		syscall.ECONNRESET:   true,
		syscall.Errno(10053): true,
		syscall.Errno(10054): true,
		syscall.Errno(10061): false,
		syscall.ECONNREFUSED: false,
		io.EOF:               false,
	} {
		err := &net.OpError{Op: "read", Err: os.NewSyscallError("read", cause)}
		require.Equal(t, want, Is(err, syscall.ECONNRESET), "%v", err)
		require.Equal(t, want, Is(errors.Join(syscall.EINVAL, err), syscall.ECONNRESET), "%v after another error", err)
	}
	require.False(t, Is(nil, syscall.ECONNRESET))
}
