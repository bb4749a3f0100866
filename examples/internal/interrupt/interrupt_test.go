//go:build unix

package interrupt

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSignalsEndTheContextAndCtrlCIsNamed(t *testing.T) {
	defer func(stderr *os.File) { os.Stderr = stderr }(os.Stderr)
	for signal, want := range map[syscall.Signal]string{syscall.SIGINT: "demo: interrupted\n", syscall.SIGTERM: ""} {
		file, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
		require.NoError(t, err)
		os.Stderr = file
		ctx := Context("demo")
		require.NoError(t, syscall.Kill(os.Getpid(), signal))
		<-ctx.Done()
		require.NoError(t, file.Close())
		said, err := os.ReadFile(file.Name())
		require.NoError(t, err)
		require.Equal(t, want, string(said))
	}
}
