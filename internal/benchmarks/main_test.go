package main

import (
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/benchmarks/worker"
	"github.com/slotmesh/slotmesh/internal/realcluster"
)

// The benchmarks start this test binary as a worker.
func TestMain(m *testing.M) {
	if worker.IsWorker() {
		worker.Main()
	}
	// Switch off the race detector's sleep at exit, which would delay the end of each worker by a second.
	_ = os.Setenv("GORACE", os.Getenv("GORACE")+" atexit_sleep_ms=0")
	// Switch off compiler optimizations, so that the tests can build the last release of slotmesh much faster. No test
	// checks the speed of that release.
	_ = os.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" '-gcflags=github.com/slotmesh/...=-N -l -dwarf=false' -ldflags=-s")
	os.Exit(m.Run())
}

// Each worker also checks that its client writes and reads the right values.
func TestEveryClientRunsEveryKindOfCell(t *testing.T) {
	t.Parallel()
	realcluster.Require(t)
	out := filepath.Join(t.TempDir(), "out.json")
	var stdout, stderr strings.Builder
	code := run(t.Context(), []string{
		"-only", `^(get/64B/(1|64/tls|256/1ms|1024/open)|set/64B/16|(m.et|pipeline)10/64B/(1|32)|tx10/64B/1|(evalsha|hgetall|zrange).*)$`,
		"-clients", clientsInThisClone(t), "-keys", "200", "-rounds", "1", "-slice", "5ms", "-timeout", "1m", "-v", "-out", out,
	}, &stdout, &stderr)
	require.Zero(t, code, stderr.String())
	require.Contains(t, stdout.String(), "| `mget10/64B/32")

	data, err := os.ReadFile(out)
	require.NoError(t, err)
	var results []result
	require.NoError(t, json.Unmarshal(data, &results))
	require.Len(t, results, 15)
	clients, err := parseClients(clientsInThisClone(t))
	require.NoError(t, err)
	for _, r := range results {
		for _, client := range clients {
			if !client.Runs(r.Cell) {
				continue
			}
			c := r.client(client.Name)
			require.NotNil(t, c, "%s in %s", client.Name, r.Name)
			require.Positive(t, c.Median.PerSec, "%s in %s", client.Name, r.Name)
			require.Positive(t, c.Median.P99, "%s in %s", client.Name, r.Name)
			if runtime.GOOS == "linux" {
				require.Greater(t, c.Median.Memory, float64(megabyte))
			}
			if r.Cell.Network == worker.Delayed {
				require.Greater(t, c.Median.P50, proxyDelay*9/10, "%s must use the proxy", client.Name)
			}
		}
	}
}

// clientsInThisClone returns the names of all clients. It leaves out the client "released" if this Git clone does not
// contain the commit of the last release.
func clientsInThisClone(t *testing.T) string {
	names := worker.ClientNames()
	if _, err := findReleased(t.Context()); err != nil {
		t.Log(err)
		names = slices.DeleteFunc(names, func(name string) bool { return name == worker.Released })
	}
	return strings.Join(names, ",")
}

func TestWrongFlagsAreExplained(t *testing.T) {
	noRedis := hangUp(t)
	for args, message := range map[string]string{
		"-cells some":                "there are quick and full",
		"-only nothing":              "no cell matches",
		"-clients slotmesh,someone":  "no client \"someone\"",
		"-spin perhaps":              "there are off, on and both",
		"-procs 0":                   "no number of processors",
		"-rounds -1":                 "must be positive",
		"extra":                      "unexpected argument",
		"-cancel -addrs " + noRedis:  "does not go with -addrs",
		"-reshard -addrs " + noRedis: "does not go with -addrs",
		"-reshard -slots 0":          "must be positive",
		"-cpuprofile file":           "needs one cell",
	} {
		var stderr strings.Builder
		require.NotZero(t, run(t.Context(), strings.Fields(args), &strings.Builder{}, &stderr), args)
		require.Contains(t, stderr.String(), message, args)
	}
}

func TestFailedCellDoesNotStopTheNext(t *testing.T) {
	t.Parallel()
	realcluster.Require(t)
	var stdout, stderr strings.Builder
	args := "-clients slotmesh -only ^get/64B/64(/tls)?$ -keys 100 -rounds 2 -slice 5ms -timeout 1m -addrs " + hangUp(t)
	require.Equal(t, 1, run(t.Context(), strings.Fields(args), &stdout, &stderr))
	require.Contains(t, stderr.String(), "FAILED get/64B/64: preload")
	require.Regexp(t, `failed: slotmesh.*\n.*/tls. \| \d`, stdout.String(), "a cell with TLS has its own cluster")
}

func TestProfileIsWritten(t *testing.T) {
	t.Parallel()
	realcluster.Require(t)
	path := filepath.Join(t.TempDir(), "cpu.pprof")
	var output strings.Builder
	args := append(strings.Fields("-only ^get/64B/1$ -keys 100 -slice 5ms -timeout 1m -cpuprofile"), path)
	require.Zero(t, run(t.Context(), args, &output, &output), &output)
	profile, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NotEmpty(t, profile)
}

// hangUp returns the address of a server that closes each connection at once.
func hangUp(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_ = conn.Close()
		}
	}()
	return listener.Addr().String()
}

func TestCellNamesAreUnique(t *testing.T) {
	procs := runtime.GOMAXPROCS(0)
	names := map[string]bool{}
	for _, c := range combine(fullCells(), []bool{false, true}, []int{procs, procs + 1}, 1) {
		require.False(t, names[c.Name()], c.Name())
		names[c.Name()] = true
	}
	require.Contains(t, names, "tx1000000/64B/1")
	require.Contains(t, names, "get/64B/1024")
	require.Contains(t, names, "mset1000/1KB/32/spin")
}

func TestMediansAndSpread(t *testing.T) {
	samplesOf := func(perSec ...float64) (samples []worker.Sample) {
		for _, n := range perSec {
			samples = append(samples, worker.Sample{PerSec: n, P50: time.Duration(n)})
		}
		return samples
	}
	require.Equal(t, worker.Sample{PerSec: 3, P50: 3}, medians(samplesOf(9, 3, 1)))
	require.Equal(t, worker.Sample{PerSec: 5, P50: 5}, medians(samplesOf(9, 3, 1, 7)))
	require.Zero(t, medians(nil))
	require.InDelta(t, 0.2, spread(samplesOf(1, 4, 5, 6, 90)), 1e-9)
	require.Zero(t, spread(samplesOf(7)))
	require.Zero(t, spread(nil))
}

func TestNumbersHaveThreeDigits(t *testing.T) {
	require.Equal(t, "950", formatCount(950))
	require.Equal(t, "12.3k", formatCount(12_345))
	require.Equal(t, "123k", formatCount(123_456))
	require.Equal(t, "1.62M", formatCount(1_620_000))
	require.Equal(t, "0.146 us", formatDuration(146*time.Nanosecond))
	require.Equal(t, "1000 us", formatDuration(999_999*time.Nanosecond))
	require.Equal(t, "1.5 ms", formatDuration(1500*time.Microsecond))
	require.Equal(t, "2 s", formatDuration(2*time.Second))
}
