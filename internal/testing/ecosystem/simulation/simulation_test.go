package simulation

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

func TestMain(m *testing.M) {
	logging.Disable()
	os.Exit(m.Run())
}

var soak = integration.Soak()

// fixRuns returns the number of schedules that a correct service must pass.
func fixRuns() int {
	if soak {
		return 200
	}
	return 8
}

// simulate runs one service, and logs how often it was run.
func simulate(t *testing.T, opts clustertest.SimOptions, service, clientName string, fixed bool) {
	opts.LoseWrites = service == "lock"
	opts.Cluster.Standalone = opts.Cluster.Standalone || clientName == "redigo"
	calls := 0
	defer func() { t.Logf("%d calls", calls) }()
	clustertest.Simulate(t, opts, func(t *clustertest.Sim) {
		calls++
		services[service](trial{t, opts.Cluster, connectors[clientName], fixed})
	})
}

// clientsFor leaves out redigo unless the service has processes, because redigo has no cluster mode.
func clientsFor(service string, plainServer bool) []string {
	clients := []string{"go-redis", "rueidis", "slotmesh"}
	if _, ok := processFaults[service]; ok && plainServer {
		clients = append(clients, "redigo")
	}
	return clients
}

func eachServiceAndClient(t *testing.T, plainServer bool, test func(t *testing.T, service, client string)) {
	for _, service := range slices.Sorted(maps.Keys(services)) {
		for _, client := range clientsFor(service, plainServer) {
			t.Run(service+"/"+client, func(t *testing.T) { test(t, service, client) })
		}
	}
}

func TestFixesPass(t *testing.T) {
	for name, cfg := range map[string]clustertest.Config{"cluster": {}, "plain": {Standalone: true}, "sentinel": {Sentinels: 3}} {
		opts := clustertest.SimOptions{Cluster: cfg, Runs: fixRuns()}
		t.Run(name, func(t *testing.T) {
			eachServiceAndClient(t, cfg.Standalone, func(t *testing.T, service, client string) {
				opts := opts
				if _, ok := processFaults[service]; ok && !soak {
					opts.Runs /= 2
				}
				simulate(t, opts, service, client, true)
			})
		})
	}
}

// childVariable has the service, the client and the word "bug" or "fix" for TestChild.
const childVariable = "SIMULATION_CHILD"

// TestChild is a simulation with default options, which other tests run in a process of its own.
func TestChild(t *testing.T) {
	words := strings.Fields(os.Getenv(childVariable))
	if len(words) == 0 {
		t.Skip("other tests of this package start it in a process of its own: run the whole package")
	}
	simulate(t, clustertest.SimOptions{}, words[0], words[1], words[2] == "fix")
}

func child(words string, env ...string) *exec.Cmd {
	cmd := exec.Command(os.Args[0], "-test.run=^TestChild$", "-test.timeout=10m")
	cmd.Env = slices.Concat(os.Environ(), []string{childVariable + "=" + words, "SLOTMESH_SEED="}, env)
	return cmd
}

var (
	symptoms = map[string]string{
		"lock": "lacks a charge", "counter": "counter is wrong", "queue": "never handled", "cache": "old price",
		"limiter": "still refused", "profile": "old name",
		"shipping": "never shipped", "payout": "paid twice", "lease": "lacks a charge",
	}
	repeatCommand = regexp.MustCompile(`to repeat it: (SLOTMESH_SEED=\d+) (SLOTMESH_FAULTS=)'(.*?)' go test -run '\^TestChild\$'`)
)

func TestBugsAreFoundAndRepeated(t *testing.T) {
	eachServiceAndClient(t, true, func(t *testing.T, service, client string) {
		fail := func(env ...string) string {
			output, err := child(fmt.Sprint(service, " ", client, " bug"), env...).CombinedOutput()
			require.Error(t, err, "the bug was not found")
			require.Contains(t, string(output), symptoms[service])
			return string(output)
		}
		story := fail()
		t.Log(story)
		require.Contains(t, story, "FAULT: ")
		require.Contains(t, story, processFaults[service])
		match := repeatCommand.FindStringSubmatch(story)
		require.NotNil(t, match)
		repeat := func() string { return fail(match[1], match[2]+match[3]) }
		require.Contains(t, repeat(), "the repeat fails")
		if soak {
			atOnce := 0
			for range 100 {
				atOnce += strings.Count(repeat(), ": 2 calls") // one without faults, and one with them
			}
			t.Logf("%d of 100 repeats have failed in their first run", atOnce)
			require.GreaterOrEqual(t, atOnce, 95)
		}
	})
}

// BenchmarkDefaultRuns reports the processor time of 200 runs. They need a process of their own, because a benchmark
// cannot start a bubble.
func BenchmarkDefaultRuns(b *testing.B) {
	for _, service := range slices.Sorted(maps.Keys(services)) {
		for _, client := range clientsFor(service, true) {
			b.Run(service+"/"+client, func(b *testing.B) {
				var used time.Duration
				for b.Loop() {
					cmd := child(fmt.Sprint(service, " ", client, " fix"))
					output, err := cmd.CombinedOutput()
					require.NoError(b, err, "%s", output)
					used += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
				}
				b.ReportMetric(used.Seconds()/float64(b.N), "cpu-s/op")
			})
		}
	}
}
