//go:build integration

package stateful_test

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// firstLoader is the commit that has released the Loader.
const firstLoader = "c7447005"

// buildReleased compiles testdata/released with the code of that commit, and returns the path of the program.
func buildReleased(t *testing.T) string {
	if os.Getenv("SLOTMESH_SERVER") != "" {
		t.Skip("compiles a second client, and does not depend on the server: run it without SLOTMESH_SERVER")
	}
	dir := t.TempDir()
	run := func(in string, args ...string) {
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Dir = in
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s: %s", cmd, out)
	}
	if exec.Command("git", "-c", "safe.directory=*", "cat-file", "-e", firstLoader+"^{commit}").Run() != nil {
		integration.Lacks(t, "needs the commit %s: run git fetch --unshallow", firstLoader)
	}
	run("../../../..", "git", "-c", "safe.directory=*", "archive", "-o", filepath.Join(dir, "tree.tar"), firstLoader)
	run(dir, "tar", "-xf", "tree.tar")
	require.NoError(t, os.CopyFS(filepath.Join(dir, "released"), os.DirFS("testdata/released")))
	run(dir, "go", "build", "-gcflags=./...=-N -l -dwarf=false", "-o", "program", "./released") // unoptimized code compiles faster
	return filepath.Join(dir, "program")
}

func TestHeavy_ReleasedClientSharesValuesLocksAndMarks(t *testing.T) {
	program := buildReleased(t)
	harness.Real(t, func(c *harness.Cluster) {
		cmd := exec.CommandContext(c.Context(), program, c.Masters()[0])
		in, err := cmd.StdinPipe()
		require.NoError(t, err)
		out, err := cmd.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		defer func() { _, _ = in.Close(), cmd.Wait() }()
		lines := bufio.NewReader(out)
		send := func(words ...any) { _, _ = fmt.Fprintln(in, words...) }
		expect := func(want string) {
			line, _ := lines.ReadString('\n')
			assert.Equal(t, want, strings.TrimSpace(line))
		}

		var tb table
		duringLoad := func() {}
		l := tb.loader(t, c.Client, longWait, loadTimeout(time.Minute), func(o *loaderOptions) {
			o.Load = func(ctx context.Context, ids []int) (map[int]int, error) {
				duringLoad()
				return tb.load(ctx, ids)
			}
		})
		const moment = 300 * time.Millisecond

		// The released client loads. The new one waits for its lock, and takes its value or mark.
		for _, step := range []struct {
			command, result string
			id, row         int
		}{{"get", "10 ok=true hit=false <nil>", 1, 10}, {"get", "0 ok=false hit=false <nil>", -1, -1}, {"getorload", "20 <nil>", 2, 20}} {
			send(step.command, rowKey(step.id))
			expect("loading")
			require.ErrorContains(t, getWithin(moment, l, step.id), "load of another caller")
			time.AfterFunc(moment, func() { send(step.row) })
			getRows(c.Context(), t, l, step.id)
			expect(step.result)
			require.True(t, getRows(c.Context(), t, l, step.id)[0].Hit)
		}
		require.Empty(t, tb.rows())

		// The other way round.
		for id, result := range map[int]string{3: "30 ok=true", -3: "0 ok=false"} {
			duringLoad = func() { send("get", rowKey(id)); time.Sleep(moment) }
			getRows(c.Context(), t, l, id)
			expect(result + " hit=false <nil>")
			send("get", rowKey(id))
			expect(result + " hit=true <nil>")
		}

		// Each client revokes the lock of the other.
		duringLoad = func() { send("invalidate", rowKey(4)); expect("<nil>") }
		getRows(c.Context(), t, l, 4)
		send("get", rowKey(4))
		expect("loading")
		require.NoError(t, l.Invalidate(c.Context(), 4))
		send(41)
		expect("41 ok=true hit=false <nil>")
		require.Empty(t, c.Value(rowKey(4)))
	})
}
