//go:build integration

package clustertest_test

import (
	"fmt"
	"net"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// simRuns returns the number of schedules for a test that must pass.
func simRuns(usual int) int {
	if integration.Soak() {
		return 500
	}
	return usual
}

func goRedisOf(t *clustertest.Sim, cfg clustertest.Config) redis.UniversalClient {
	opts := &redis.UniversalOptions{Addrs: t.Addrs(), Dialer: t.Dialer, Password: cfg.Password, IsClusterMode: cfg.Managed != 0}
	if cfg.Sentinels > 0 {
		opts.MasterName = "mymaster"
	}
	client := redis.NewUniversalClient(opts)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// failureOf returns the output of a simulation that must fail.
func failureOf(t *testing.T, opts clustertest.SimOptions, test func(*clustertest.Sim), env ...string) string {
	t.Helper()
	return outputOfFailure(t, func() { clustertest.Simulate(t, opts, test) }, env...)
}

var simulatedServers = map[string]clustertest.Config{
	"cluster":  {},
	"plain":    {Standalone: true},
	"sentinel": {Sentinels: 3},
	"managed":  {Managed: clustertest.OneEndpoint | clustertest.NoAdmin, Password: "secret", Version: "valkey-9.1"},
	"hasty":    {Replicas: 2, NodeTimeout: 2 * time.Second},
}

// keepsAcknowledgedWrites writes with both clients, and fails if a write is lost, or a command fails before Go or after
// Settle.
func keepsAcknowledgedWrites(cfg clustertest.Config) func(*clustertest.Sim) {
	return func(t *clustertest.Sim) {
		ctx, clients := t.Context(), []redis.UniversalClient{t.Client(), goRedisOf(t, cfg)}
		acknowledged := make([][]string, 12) // more than go-redis's retries, so that its pool has many dead connections
		for i := range acknowledged {
			require.NoError(t, clients[i%2].SAdd(ctx, fmt.Sprint(i%3), "first").Err())
		}
		for i := range acknowledged {
			t.Go(func() {
				for n := range 8 {
					if member := fmt.Sprint(i, "-", n); clients[i%2].SAdd(ctx, fmt.Sprint(i%3), member).Err() == nil {
						acknowledged[i] = append(acknowledged[i], member)
					}
					time.Sleep(time.Duration(n*n*n) * 10 * time.Millisecond)
				}
			})
		}
		t.Settle()
		for i, members := range acknowledged {
			require.NoError(t, clients[i%2].SAdd(ctx, fmt.Sprint(i%3), "last").Err())
			require.Subset(t, clients[i%2].SMembers(ctx, fmt.Sprint(i%3)).Val(), members, "a write is lost")
		}
	}
}

func TestHeavy_SimulationLosesNoAcknowledgedWriteByDefault(t *testing.T) {
	for name, cfg := range simulatedServers {
		t.Run(name, func(t *testing.T) {
			clustertest.Simulate(t, clustertest.SimOptions{Cluster: cfg, Runs: simRuns(6)}, keepsAcknowledgedWrites(cfg))
		})
	}
}

func TestHeavy_SimulationLosesWritesOnRequest(t *testing.T) {
	for _, name := range []string{"cluster", "plain", "sentinel"} {
		t.Run(name, func(t *testing.T) {
			integration.Require(t) // slow
			cfg := simulatedServers[name]
			output := failureOf(t, clustertest.SimOptions{Cluster: cfg, LoseWrites: true}, keepsAcknowledgedWrites(cfg))
			require.Contains(t, output, "a write is lost")
			require.Regexp(t, "crash-losing|crash-empty|partition", output)
		})
	}
}

func TestStoryOmitsTheFramesOfSimulateInAFolderWithASpace(t *testing.T) {
	const folder, indent = "C:/Users/Ada L", "\n\t            \t\t\t\t"
	output := failureOf(t, clustertest.SimOptions{}, func(t *clustertest.Sim) {
		t.Errorf("%s", "\n\tError Trace:\t"+folder+"/shop/cart_test.go:9"+indent+folder+"/clustertest/simulate_run.go:211"+
			indent+folder+"/runtime/asm_amd64.s:1771\n\tError:      \tno reply from node:7000\n") // as testify prints it
	})
	require.Regexp(t, `cart_test.go:9\s+Error:\s+no reply from node:7000`, output)
}

func TestStoryShowsOnlyTheNeededFaultAndItsCommandRepeatsIt(t *testing.T) {
	opts := clustertest.SimOptions{Cluster: clustertest.Config{Password: "hunter2"}}
	test := func(t *clustertest.Sim) {
		client, calls := goRedisOf(t, opts.Cluster), int64(0)
		t.Go(func() {
			for ; calls < 3; calls++ {
				client.Get(t.Context(), "other")
				client.Incr(t.Context(), "orders") // go-redis repeats it if the connection breaks
			}
			t.Log("all is sent")
		})
		t.Settle()
		require.LessOrEqual(t, client.IncrBy(t.Context(), "orders", 0).Val(), calls)
	}
	output := failureOf(t, opts, test)
	t.Log(output)
	require.Regexp(t, `run \d+ of 200 fails with one fault:\s+simulate_test.go:\d+`, output)
	require.Regexp(t, `FAULT: .*\n.* master A1: INCR orders -> \d`, output)
	require.Contains(t, output, "all is sent")
	require.LessOrEqual(t, len(regexp.MustCompile(`(?m)^\s+\d+\.\d{3}s `).FindAllString(output, -1)), 12)
	for _, noise := range []string{"hunter2", "127.0.0.1", "GET other", "simulate_run.go"} {
		require.NotContains(t, output, noise)
	}
	command := regexp.MustCompile(`to repeat it: (\S+) (\S+) go test -run '\^` + t.Name() + `\$'`).FindStringSubmatch(output)
	require.NotNil(t, command)
	repeated := failureOf(t, opts, test, command[1], strings.ReplaceAll(command[2], "'", ""))
	require.Contains(t, repeated, "the repeat fails with one fault")
	require.Contains(t, repeated, command[0])
}

func TestStoryShowsTheReactionToAFaultAtAnotherKey(t *testing.T) {
	output := failureOf(t, clustertest.SimOptions{}, func(t *clustertest.Sim) {
		ctx, client := t.Context(), t.Client()
		t.Go(func() {
			client.Decr(ctx, "ann")
			err := client.Incr(ctx, "bob").Err()
			client.Get(ctx, "unrelated")
			if err != nil {
				client.Incr(ctx, "ann")
			}
		})
		t.Settle()
		require.Zero(t, client.IncrBy(ctx, "ann", 0).Val()+client.IncrBy(ctx, "bob", 0).Val())
	}, "SLOTMESH_FAULTS=INCR:1:reset-reply:0s")
	require.Regexp(t, `INCR bob -> 1.*\n.*INCR ann -> 0\n`, output)
	require.NotContains(t, output, "unrelated")
}

func TestStoryTellsWhatBecomesOfAReply(t *testing.T) {
	for name, c := range map[string]struct{ fault, want string }{
		"reset":       {"reset-reply:0s", "INCR n -> 1 (reply lost)\n"},
		"slow":        {"slow-reply:1s", "INCR n -> 1 (reply late)\n"},
		"tooSlow":     {"slow-reply:20s", "INCR n -> 1 (reply lost)\n"},
		"lateRequest": {"slow-request:10s", "INCR n -> 0 (reply lost)\n"},
		"shortCut":    {"unreachable:1s", "INCR n -> 1 (reply late)\n"},
		"longCut":     {"unreachable:30s", "INCR n -> 1 (reply lost)\n"},
		"crash":       {"crash:2s", "DECR n -> no reply\n"}, // DECR is on its way when the node crashes
	} {
		t.Run(name, func(t *testing.T) {
			runs := 0
			output := failureOf(t, clustertest.SimOptions{Cluster: simulatedServers["plain"]}, func(t *clustertest.Sim) {
				runs++
				client := redis.NewClient(&redis.Options{Addr: t.Addrs()[0], Dialer: t.Dialer, MaxRetries: -1, ReadTimeout: 3 * time.Second})
				t.Cleanup(func() { _ = client.Close() })
				client.Set(t.Context(), "n", 0, 0)
				t.Go(func() {
					client.Incr(t.Context(), "n")
					client.Decr(t.Context(), "n")
				})
				t.Settle()
				require.Equal(t, 1, runs)
			}, "SLOTMESH_FAULTS=INCR:1:"+c.fault)
			require.Contains(t, output, c.want)
			require.Contains(t, output, "SET n 0 -> OK\n")
		})
	}
}

func TestSimulationLetsAnIdleSubscriberMissAMessage(t *testing.T) {
	test := func(t *clustertest.Sim) {
		client := t.Client()
		subscriber := t.Client().Subscribe(t.Context(), "news")
		t.Cleanup(func() { _ = subscriber.Close() })
		messages := subscriber.Channel()
		time.Sleep(time.Second)
		var err error
		t.Go(func() { err = client.Publish(t.Context(), "news", "hello").Err() })
		t.Settle()
		require.True(t, err != nil || len(messages) > 0, "the message is missed")
	}
	t.Run("drawn", func(t *testing.T) { // no other fault of a plain server loses the message
		output := failureOf(t, clustertest.SimOptions{Cluster: simulatedServers["plain"]}, test)
		require.Regexp(t, "(?s)the message is missed.*PUBLISH:1:reset-subscribers", output)
	})
	for name, cfg := range simulatedServers {
		t.Run(name, func(t *testing.T) {
			output := failureOf(t, clustertest.SimOptions{Cluster: cfg, Runs: 1}, test, "SLOTMESH_FAULTS=PUBLISH:1:reset-subscribers:0s")
			require.Regexp(t, "(?s)the repeat fails.*the message is missed", output)
		})
	}
}

func TestSimulationExplainsAWrongTest(t *testing.T) {
	plain := clustertest.SimOptions{Cluster: clustertest.Config{Standalone: true}}
	var global *slotmesh.Client
	for name, c := range map[string]struct {
		opts clustertest.SimOptions
		test func(*clustertest.Sim)
		env  string
		want string
	}{
		"failure": {plain, func(t *clustertest.Sim) { t.Go(func() { t.Fatal("wrong") }); t.Settle() }, "",
			`the test fails without any fault:\s+simulate_test.go:\d+: wrong`},
		"panic": {plain, func(t *clustertest.Sim) { t.Go(func() { panic("wrong") }) }, "", `(?s)without any fault:\s+panic: wrong.*simulate_test.go`},
		"ownPanic": {plain, func(t *clustertest.Sim) {
			client := t.Client()
			t.Go(func() {
				if err := client.Incr(t.Context(), "n").Err(); err != nil {
					go panic(err)
				}
			})
			t.Settle()
		}, "GODEBUG=tracebacklabels=1", `SLOTMESH_FAULTS"?: "?INCR:.*SLOTMESH_SEED"?: "?[1-9]`},
		"cleanup": {plain, func(t *clustertest.Sim) { t.Cleanup(t.FailNow) }, "", `without any fault`},
		"noGo":    {plain, func(t *clustertest.Sim) { t.Client().Incr(t.Context(), "n") }, "", `no command was sent between Sim.Go and Sim.Settle`},
		"endless": {plain, func(t *clustertest.Sim) { t.Go(func() { <-t.Context().Done() }); t.Settle() }, "",
			`(?s)has not ended after 2h0m0s of virtual time.*simulate_test.go`},
		"open": {clustertest.SimOptions{}, func(t *clustertest.Sim) {
			redis.NewClusterClient(&redis.ClusterOptions{Addrs: t.Addrs(), Dialer: t.Dialer}).Incr(t.Context(), "n")
		}, "", `has not closed a client of go-redis`},
		"global": {plain, func(t *clustertest.Sim) {
			if global == nil {
				global = slotmesh.NewClient(&redis.Options{Addr: t.Addrs()[0], Dialer: t.Dialer})
			}
			t.Go(func() { global.Incr(t.Context(), "n") })
		}, "", `has left a client open after its first run`},
		"chatty": {plain, func(t *clustertest.Sim) {
			for i := range 300_000 {
				t.Log("line", i)
			}
			t.Fail()
		}, "", `line 199\d+\n.*the test fails`},
		"runs":    {clustertest.SimOptions{Runs: -1}, func(*clustertest.Sim) {}, "", `Runs is -1`},
		"version": {clustertest.SimOptions{Cluster: clustertest.Config{Version: "1"}}, func(*clustertest.Sim) {}, "", `Version is "1"`},
		"seed":    {plain, func(*clustertest.Sim) {}, "SLOTMESH_SEED=x", `set it to a number or to random`},
		"faults":  {plain, func(*clustertest.Sim) {}, "SLOTMESH_FAULTS=GET:1:move-slot:1s", `is no fault of this simulation`},
	} {
		t.Run(name, func(t *testing.T) { require.Regexp(t, c.want, failureOf(t, c.opts, c.test, strings.Fields(c.env)...)) })
	}
	t.Run("bubble", func(t *testing.T) {
		require.Contains(t, outputOfFailure(t, func() {
			synctest.Test(t, func(t *testing.T) { clustertest.Simulate(t, plain, func(*clustertest.Sim) {}) })
		}), "call it outside synctest.Test")
	})
}

func TestSimulationStopsAtTheFirstFailureOfTheOuterTest(t *testing.T) {
	output := failureOf(t, clustertest.SimOptions{Cluster: simulatedServers["plain"]}, func(sim *clustertest.Sim) {
		client := sim.Client()
		sim.Go(func() { require.NoError(t, client.Incr(sim.Context(), "n").Err()) })
		sim.Settle()
	})
	require.Equal(t, 1, strings.Count(output, "Received unexpected error"), output)
	require.Regexp(t, `(?s)pass it the \*clustertest.Sim instead.*FAULT: .*to repeat it`, output)
}

func holdMutexAcrossCall(t *clustertest.Sim) {
	var mu sync.Mutex
	client := t.Client()
	for range 5 {
		t.Go(func() {
			mu.Lock()
			defer mu.Unlock()
			client.Incr(t.Context(), "n")
		})
	}
}

func waitForRealSocket(t *clustertest.Sim) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	_, _ = listener.Accept()
}

func spin(t *clustertest.Sim) {
	for t.Context().Err() == nil {
	}
}

func TestSimulationNamesWhatStopsVirtualTime(t *testing.T) {
	integration.Require(t) // waits for seconds
	t.Parallel()
	for name, c := range map[string]struct {
		test func(*clustertest.Sim)
		want string
	}{
		"holdMutexAcrossCall": {holdMutexAcrossCall, "waits for a mutex"},
		"waitForRealSocket":   {waitForRealSocket, "such as a socket"},
		"spin":                {spin, "never waits"},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "spin" {
				integration.RequireSoak(t) // computes for 30 s
			}
			t.Parallel()
			require.Regexp(t, "(?s)virtual time stands still.*"+c.want+`.*clustertest_test\.`+name, failureOf(t, clustertest.SimOptions{}, c.test))
		})
	}
}

func TestSimulationToleratesGoroutinesThatNeverEnd(t *testing.T) {
	runs, cleanups := 0, 0
	clustertest.Simulate(t, clustertest.SimOptions{Cluster: clustertest.Config{Standalone: true}, Runs: 2}, func(t *clustertest.Sim) {
		runs++
		client := t.Client()
		t.Cleanup(func() {
			assert.Error(t, t.Context().Err())
			cleanups++
		})
		go func() { select {} }()
		t.Go(func() { client.Incr(t.Context(), "n") })
	})
	require.Equal(t, [2]int{3, 3}, [2]int{runs, cleanups})
}

func TestGoroutineThatNeverEndsDoesNotKeepTheDataOfItsRun(t *testing.T) {
	const size = 4 << 20
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before := heap()
	clustertest.Simulate(t, clustertest.SimOptions{Cluster: clustertest.Config{Standalone: true}, Runs: 4}, func(t *clustertest.Sim) {
		client := t.Client()
		require.NoError(t, client.SetRange(t.Context(), "large", size, "x").Err())
		go func() {
			defer client.Close()
			select {}
		}()
		t.Go(func() { client.Incr(t.Context(), "n") })
	})
	require.Less(t, heap()-before, int64(3*size))
}

func TestSkipInASimulationSkipsTheTest(t *testing.T) {
	var inner *testing.T
	t.Run("inner", func(t *testing.T) {
		inner = t
		clustertest.Simulate(t, clustertest.SimOptions{}, func(t *clustertest.Sim) { t.SkipNow() })
	})
	require.True(t, inner.Skipped())
}

func TestExampleOfSimulatePasses(t *testing.T) { checkNoUserStaysBlocked(t) }
