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

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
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
	names := clientsExcept(worker.Released)
	var stdout, stderr strings.Builder
	s, err := parseFlags([]string{
		"-only", `^((handlers(/tls)?|job|light|watch|update|hmget|xread|twitter29)/1ms|(get|set)/64B/64|(m.et100|pipeline100|setpipeline2000|lrange10000|tx10)/.*)$`, "-rtt", "1ms",
		"-clients", names, "-keys", "200", "-rounds", "1", "-slice", "5ms", "-timeout", "1m", "-out", out,
	}, &stderr)
	require.NoError(t, err)
	for i := range s.cells {
		s.cells[i].Callers = 2 // hundreds of callers take too long with the race detector
	}
	require.NoError(t, s.run(t.Context(), &stdout, &stderr), &stderr)
	require.Regexp(t, `(?s)\| service \|.*handlers/1ms.*\| microbenchmark \|.*mget100/64B/2`, stdout.String())

	data, err := os.ReadFile(out)
	require.NoError(t, err)
	var results []result
	require.NoError(t, json.Unmarshal(data, &results))
	require.Len(t, results, 18)
	clients, err := parseClients(names)
	require.NoError(t, err)
	for _, r := range results {
		for _, client := range clients {
			if !client.Runs(r.Cell) {
				continue
			}
			c := r.client(client.Name)
			require.Positive(t, c.Median.PerSec, "%s in %s", client.Name, r.Name)
			require.Positive(t, c.Median.P99, "%s in %s", client.Name, r.Name)
			if runtime.GOOS == "linux" {
				require.Greater(t, c.Median.Memory, float64(megabyte))
			}
			if r.Cell.IsService() {
				require.Greater(t, c.Median.P50, r.Cell.RoundTrip/2, "%s must use the proxy", client.Name)
			}
		}
	}
}

func TestWrongFlagsAreExplained(t *testing.T) {
	noRedis := hangUp(t)
	for args, message := range map[string]string{
		"-rtt 0":                     "no positive duration",
		"-only nothing":              "no cell matches",
		"-clients slotmesh,someone":  "no client \"someone\"",
		"-against a,":                "a commit is empty",
		"-self -clients goredis":     "does not go with -clients",
		"-rounds -1":                 "must be positive",
		"-overload -loads 0":         "no number from",
		"-overload -megabits 0":      "from 1 to 100",
		"-overload -ramp 1s":         "does not go with -ramp",
		"-ramp -1s":                  "not negative",
		"-svg file":                  "needs -overload",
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
	args := "-clients slotmesh -only ^get/64B/(1|64)$ -keys 100 -rounds 2 -slice 5ms -timeout 1m -addrs " + hangUp(t)
	require.Equal(t, 1, run(t.Context(), strings.Fields(args), &stdout, &stderr))
	require.Contains(t, stderr.String(), "FAILED get/64B/1: preload")
	require.Regexp(t, `get/64B/1. \(failed: slotmesh.*\n.*get/64B/64. \(failed`, stdout.String())
}

func TestProgramIsComparedWithItself(t *testing.T) {
	t.Parallel()
	realcluster.Require(t)
	var stdout, stderr strings.Builder
	require.Zero(t, run(t.Context(), strings.Fields("-self -only ^mset24 -keys 100 -rounds 6 -slice 5ms -timeout 1m"), &stdout, &stderr), &stderr)
	require.Regexp(t, `\| self \| [\d.*]+ \([\d.]+–[\d.]+\) \|`, stdout.String())
}

func TestEachRoundHasNewProcessesByDefault(t *testing.T) {
	s, err := parseFlags(nil, &strings.Builder{})
	require.NoError(t, err)
	require.GreaterOrEqual(t, s.rounds, 15)
	d := driver{settings: s}
	for round := range s.rounds {
		require.Equal(t, round, d.restartsBefore(round))
	}
}

func TestRampFollowsTheSliceUnlessItIsGiven(t *testing.T) {
	for args, want := range map[string]time.Duration{"": 250 * time.Millisecond, "-slice 3s": time.Second, "-slice 3s -ramp 1ns": 1} {
		s, err := parseFlags(strings.Fields(args), &strings.Builder{})
		require.NoError(t, err)
		require.Equal(t, want, s.sliceOf(services[0]).Ramp, args)
	}
}

func TestProfileIsWritten(t *testing.T) {
	t.Parallel()
	realcluster.Require(t)
	path := filepath.Join(t.TempDir(), "cpu.pprof")
	var output strings.Builder
	args := append(strings.Fields("-only ^light -keys 100 -slice 5ms -timeout 1m -cpuprofile"), path)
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
	names := map[string]bool{}
	for _, c := range append(allCells(nil, 1), sweepCells(1)...) {
		require.False(t, names[c.Name()], c.Name())
		names[c.Name()] = true
	}
	require.Contains(t, names, "handlers/1ms")
	require.Contains(t, names, "get/64B/1024")
	require.Contains(t, names, "mget95/30shards/1ms")
}

func TestServiceIsComparedWithItsBestPeer(t *testing.T) {
	client := func(name string, cpu time.Duration, perSec ...float64) *clientResult {
		c := &clientResult{Client: name, client: worker.Client{Peer: name != worker.Slotmesh && name[0] != '@'}}
		for _, n := range slices.Repeat(perSec, 6/len(perSec)) {
			c.Rounds = append(c.Rounds, worker.Sample{PerSec: n, CPU: cpu, P99: 100 * cpu, Busy: 0.9})
		}
		c.Median = medians(c.Rounds)
		return c
	}
	r := &result{Name: "s", Cell: worker.Cell{RoundTrip: far}, Ping: far, Clients: []*clientResult{
		client(worker.Slotmesh, 10*time.Microsecond, 300, 100, 400),
		client("@commit", time.Microsecond, 900),
		client("fast", 40*time.Microsecond, 200),
		client("cheap", 20*time.Microsecond, 150),
	}}
	require.Equal(t, []string{"`s`", "1 ms", "300", "100", "1 ms", "10 us", "fast", "1.50 (0.50–2.00)", "**0.25** (0.25–0.25)", "**0.50** (0.50–0.50), cheap", "90%", "-"}, r.columns())

	r.Clients[2].Error = "broken"
	require.Subset(t, r.columns(), []string{"`s` (failed: fast)", "cheap", "2.00 (0.67–2.67)"})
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

func TestManyNodesHaveTheirConnectionsCounted(t *testing.T) {
	t.Parallel()
	var stdout, stderr strings.Builder
	require.Zero(t, run(t.Context(), strings.Fields("-nodes 4 -keys 200 -slice 20ms -clients slotmesh"), &stdout, &stderr), &stderr)
	require.Regexp(t, `\| slotmesh \| \d+ MB \| ([4-9]|\d\d) \|`, stdout.String())
}
