package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/rueidis"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/routing"
)

// In the scenario "unreachable", the program starts a copy of itself in a network namespace. In a test, that copy is
// the test binary, so it must run main instead of the tests.
func TestMain(m *testing.M) {
	if os.Getenv(inNamespaceEnv) != "" {
		main()
	}
	os.Exit(m.Run())
}

func TestFailoverIsReported(t *testing.T) {
	realcluster.Require(t)
	var stdout, stderr strings.Builder
	code := run(t.Context(), []string{
		"-rounds", "1", "-only", "^failover/(unpinned|arrivals)$", "-clients", slotmeshName,
		"-callers", "4", "-rate", "200", "-before", "200ms", "-markdown",
	}, &stdout, &stderr)
	require.Zero(t, code, stderr.String())
	require.Contains(t, stdout.String(), "| CLUSTER FAILOVER | unpinned | slotmesh |")
	require.Contains(t, stdout.String(), "| CLUSTER FAILOVER | arrivals | slotmesh |")
}

// In this scenario a master is lost. So the test also covers the code that reads the counters from that master's
// append-only file.
func TestLostMasterIsReported(t *testing.T) {
	realcluster.Require(t)
	var stdout, stderr strings.Builder
	code := run(t.Context(), []string{
		"-rounds", "1", "-only", "^unreachable/pinned$", "-clients", slotmeshName,
		"-callers", "3", "-before", "200ms",
	}, &stdout, &stderr)
	require.Zero(t, code, stderr.String())
	if strings.Contains(stderr.String(), "SKIPPED") {
		integration.Lacks(t, "%s", &stderr)
	}
	require.Contains(t, stdout.String(), "unreachable/pinned")
}

func TestWrongFlagsAreExplained(t *testing.T) {
	for args, message := range map[string]string{
		"-only nothing":             "no test case matches",
		"-clients slotmesh,someone": "no client \"someone\"",
		"-rounds 0":                 "must be positive",
		"extra":                     "unexpected argument",
	} {
		var stderr strings.Builder
		require.Equal(t, 2, run(t.Context(), strings.Fields(args), io.Discard, &stderr), args)
		require.Contains(t, stderr.String(), message, args)
	}
}

func TestLostAndDoubledIncrementsAreFound(t *testing.T) {
	for name, test := range map[string]struct {
		replies     func(h *incrementHistory)
		value, lost int64
		want        increments
	}{
		"all there":           {acknowledged(1, 2, 3), 3, unknownValue, increments{acknowledged: 3}},
		"lost":                {acknowledged(1, 2, 3), 1, unknownValue, increments{acknowledged: 3, lost: 2}},
		"lost by replication": {acknowledged(1, 2, 3), 1, 3, increments{acknowledged: 3, replication: 2}},
		"never executed":      {acknowledged(1, 2, 3), 1, 2, increments{acknowledged: 3, lost: 2}},
		"lost on the way":     {acknowledged(1, 2, 3, 3), 3, 3, increments{acknowledged: 4, replication: 1}},
		"doubled":             {acknowledged(1, 2), 3, unknownValue, increments{acknowledged: 2, doubled: 1}},
		"doubled on the way":  {acknowledged(1, 3), 3, unknownValue, increments{acknowledged: 2, doubled: 1}},
		"unknown and done":    {unknownThen(2), 2, unknownValue, increments{acknowledged: 1, unknown: 1}},
		"unknown and not":     {unknownThen(1), 1, unknownValue, increments{acknowledged: 1, unknown: 1}},
		"unknown, late":       {unknownThen(1), 2, unknownValue, increments{acknowledged: 1, unknown: 1}},
		"unknown, twice":      {unknownThen(2), 3, unknownValue, increments{acknowledged: 1, unknown: 1, doubled: 1}},
	} {
		var h incrementHistory
		test.replies(&h)
		require.Equal(t, test.want, h.finish(test.value, test.lost), name)
	}
}

func acknowledged(values ...int64) func(*incrementHistory) {
	return func(h *incrementHistory) {
		for _, v := range values {
			h.acknowledge(v)
		}
	}
}

func unknownThen(value int64) func(*incrementHistory) {
	return func(h *incrementHistory) {
		h.addUnknown()
		h.acknowledge(value)
	}
}

func TestErrorsAreCountedByCause(t *testing.T) {
	refused := fmt.Errorf("dial tcp 127.0.0.1:7000: %w", syscall.ECONNREFUSED)
	for want, err := range map[string]error{
		"deadline":                   fmt.Errorf("read: %w", os.ErrDeadlineExceeded),
		"deadline after refused":     fmt.Errorf("%w while waiting after: %w", context.DeadlineExceeded, refused),
		"deadline after CLUSTERDOWN": fmt.Errorf("%w while waiting after: CLUSTERDOWN The cluster is down", context.DeadlineExceeded),
		"refused":                    refused,
		"connection lost":            fmt.Errorf("read: %w", io.EOF),
		"circuit open":               &routing.Error{Op: "incr", Err: routing.ErrCircuitOpen},
		"node # of # is odd":         errors.New("node 10.0.0.1:7000 of 3 is odd"),
	} {
		require.Equal(t, want, kindOf(err, false))
	}
	due := fmt.Errorf("%w: probe: %w", routing.ErrCircuitOpen, os.ErrDeadlineExceeded)
	require.Equal(t, "circuit open", kindOf(due, false), "the timeout is the probe's")
	require.Equal(t, "deadline after circuit open", kindOf(due, true))
	require.False(t, rueidisCounters{}.notExecuted(rueidis.ErrClosing))
	require.InDelta(t, 3, errorCounts{"a": 1, "b": 2}.total(), 0)
	require.Equal(t, "2 b, 1 a", errorCounts{"a": 1, "b": 2}.String())
}

func TestRateAndGapOfHealthyShards(t *testing.T) {
	l := newCallLog()
	for at := range 1000 {
		if at < 400 || at >= 700 {
			l.addSuccess(1, time.Duration(at)*time.Millisecond)
		}
	}
	require.InDelta(t, 700, l.rateWithout(0, 0, time.Second), 1e-9)
	require.Zero(t, l.rateWithout(1, 0, time.Second), "the excluded shard")
	require.Equal(t, 301*time.Millisecond, l.longestGap(1, 0, time.Second))
	require.Equal(t, time.Second, l.longestGap(2, 0, time.Second))
}

// hungClient answers no call.
type hungClient struct{ goRedisCounters }

func (c hungClient) incr(ctx context.Context, key string) (int64, error) { return 0, c.get(ctx, key) }

func (hungClient) get(ctx context.Context, _ string) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestArrivalsKeepTheirRateWhileCallsHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startLoad(t.Context(), hungClient{}, arrivals, 100, newCounters(2))
		time.Sleep(3 * time.Second)
		l.stop()
		require.InDelta(t, 300, len(l.log.failures), 1)
		require.InDelta(t, 100, len(l.callers), 1, "idle callers are used again")
		keys := map[string]bool{}
		for _, c := range (&trial{load: l}).allCounters() {
			keys[c.key] = true
		}
		require.Len(t, keys, len(l.callers)*shards*countersPerCaller, "callers share no counter")
	})
}

func TestShareOfSuccessesCountsCallsByTheirStart(t *testing.T) {
	l := newCallLog()
	for range 4 {
		l.addStart(0, 0)
		l.addStart(1, 0)
	}
	l.failures = []failure{{shard: 0}, {shard: 1, end: time.Minute}, {shard: 1, begin: time.Second}}
	require.InDelta(t, 0.75, l.succeededWithout(0, 0, time.Second), 1e-9)
}

func TestErrorsAreAssignedToPhases(t *testing.T) {
	l := newCallLog()
	tr := &trial{settings: &settings{}, phases: []phase{{
		shard: 0, begin: time.Second, writable: 4 * time.Second, end: 9 * time.Second, quiet: 2 * time.Second,
	}}}
	fail := func(shard int, begin, end time.Duration) {
		l.failures = append(l.failures, failure{shard, begin, end, syscall.ECONNREFUSED, false})
	}
	require.Equal(t, noError, l.lastErrorIn(tr.phases[0]))
	fail(0, 500*time.Millisecond, 900*time.Millisecond)
	fail(0, 3*time.Second, 4500*time.Millisecond)
	fail(1, 3*time.Second, 8*time.Second)
	require.InDelta(t, 0.5, l.lastErrorIn(tr.phases[0]), 1e-9)
	early, victim, healthy := tr.countErrors(l.failures)
	require.Equal(t, []errorCounts{{"refused": 1}, {"refused": 1}, {"refused": 1}}, []errorCounts{early, victim, healthy})
	fail(0, 7*time.Second, 8*time.Second)
	require.Equal(t, stillFailing, l.lastErrorIn(tr.phases[0]))
}

func TestNumbersAndMedians(t *testing.T) {
	require.Equal(t, "+6.30 s", formatInstant(6.3))
	require.Equal(t, "-0.05 s", formatInstant(-0.05))
	require.Equal(t, "none", formatInstant(noError))
	require.Equal(t, "goes on", formatInstant(stillFailing))
	require.Equal(t, "12 ms", formatSeconds(0.012))
	require.Equal(t, "0.4", formatCount(0.4))
	require.Equal(t, "161", formatCount(161))
	m := medians([]outcome{{lastError: noError}, {lastError: 2, increments: increments{unknown: 3}}, {lastError: 1}})
	require.InDelta(t, 1, m.lastError, 1e-9)
	require.Equal(t, int64(3), m.increments.unknown)
}
