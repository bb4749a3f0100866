//go:build integration

package stateful_test

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// stampedeSeed names the variable that makes the test program one of the processes of the stampede.
const stampedeSeed = "SLOTMESH_TEST_STAMPEDE_SEED"

func TestThousandCallersInFourProcessesLoadEachRowOnce(t *testing.T) {
	if seed := os.Getenv(stampedeSeed); seed != "" {
		stampede(t, seed)
		return
	}
	harness.Real(t, func(c *harness.Cluster) {
		start := time.Now()
		rows := runStampede(c, t.Name())
		if rows > 100 && locksMayHaveExpired(start) { // a slow run proves the promise too, but cannot refute it
			require.NoError(t, c.Client.FlushAll(c.Context()).Err())
			withinALockLife(c, func() { rows = runStampede(c, t.Name()) })
		}
		require.Equal(t, 100, rows)
	})
}

// runStampede runs the given test as four processes, and returns how many rows they have loaded in all.
func runStampede(c *harness.Cluster, test string) (total int) {
	var starts []io.Closer
	var outputs []*bufio.Reader
	for range 4 {
		cmd := exec.CommandContext(c.Context(), os.Args[0], "-test.run=^"+test+"$")
		cmd.Env = append(os.Environ(), stampedeSeed+"="+c.Masters()[0])
		in, err := cmd.StdinPipe()
		require.NoError(c.T, err)
		out, err := cmd.StdoutPipe()
		require.NoError(c.T, err)
		require.NoError(c.T, cmd.Start())
		output := bufio.NewReader(out)
		defer func() {
			_ = in.Close()
			rest, _ := io.ReadAll(output)
			assert.NoError(c.T, cmd.Wait(), "%s", rest)
		}()
		starts, outputs = append(starts, in), append(outputs, output)
	}
	for _, output := range outputs {
		_, err := fmt.Fscanf(output, "ready\n")
		require.NoError(c.T, err)
	}
	for _, start := range starts {
		require.NoError(c.T, start.Close())
	}
	for _, output := range outputs {
		var rows int
		_, err := fmt.Fscanf(output, "%d rows\n", &rows)
		require.NoError(c.T, err)
		total += rows
	}
	return total
}

// In virtual time no lock expires because the machine is slow, so the count always holds.
func TestManyCallersOfFourClientsLoadEachRowOnce(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.SetLatency(time.Millisecond)
		tb := table{takes: 20 * time.Millisecond}
		for range 4 {
			l := tb.loader(c.T, c.Connect(), func(o *loaderOptions) { o.Key = modelKey })
			for range 25 {
				c.Callers.Go(func() { getRows(c.Context(), c.T, l, rand.Perm(100)...) })
			}
		}
		c.Callers.Wait()
		require.Equal(c.T, upTo(100), tb.rows())
	})
}

// stampede starts 250 callers when the standard input ends, and prints how many rows they have loaded.
func stampede(t *testing.T, seed string) {
	o := slotmesh.Options{Addrs: []string{seed}}
	outlastStalls(&o)
	client := harness.Connect(t, o)
	tb := table{takes: 20 * time.Millisecond}
	// Keys that share slots need few commands, so that even a slow machine usually finishes within the life of a lock.
	l := tb.loader(t, client, longWait, func(o *loaderOptions) { o.Key = modelKey })
	fmt.Println("ready")
	_, _ = io.ReadAll(os.Stdin)
	var callers sync.WaitGroup
	for range 250 {
		callers.Go(func() {
			ids := rand.Perm(100)
			results, err := l.Get(t.Context(), ids)
			assert.True(t, slices.EqualFunc(results, ids, func(r loaded, id int) bool { return r.OK && r.Value == 10*id }), err)
		})
	}
	callers.Wait()
	fmt.Println(len(tb.rows()), "rows")
}
