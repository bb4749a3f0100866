//go:build integration

package realcluster

import (
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFilesAreRemovedBesideAProcessThatStillCreatesSome(t *testing.T) {
	for range 20 {
		dir, began := t.TempDir(), make(chan struct{})
		var snapshots sync.WaitGroup
		snapshots.Go(func() {
			for i := range 100 {
				_ = os.WriteFile(filepath.Join(dir, strconv.Itoa(i)), nil, 0o600) // fails once the directory is gone
				if i == 0 {
					close(began)
				}
			}
		})
		<-began
		err := removeFiles(dir)
		snapshots.Wait()
		require.NoError(t, err)
		require.NoDirExists(t, dir)
	}
}
