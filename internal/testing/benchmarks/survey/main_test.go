package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/proxy"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// The survey starts this test binary as its proxy.
func TestMain(m *testing.M) {
	proxy.ServeIfProcess()
	os.Exit(m.Run())
}

var oneShortRound = []string{"-rounds", "1", "-slice", "1ms"}

// shrunk returns a job with a tiny input and at most four shards. Two callers are enough to bring in all peers.
func shrunk(j job) job {
	j.small = input{callers: min(j.small.callers, 2), count: min(j.small.count, 10), bytes: j.small.bytes}
	j.servers.shards = min(j.servers.shards, 4)
	return j
}

func TestEveryJobHasItsResultsChecked(t *testing.T) {
	realcluster.Require(t)
	var tiny []job
	for _, j := range jobs {
		tiny = append(tiny, shrunk(j))
	}
	var stdout, stderr strings.Builder
	s, err := parseFlags(tiny, append(oneShortRound, "-only", "/small/delayed$", "-jitter", "0", "-v"), &stderr)
	require.NoError(t, err)
	require.NoError(t, s.run(t.Context(), &stdout, &stderr), &stderr)

	require.Len(t, s.cells(), len(jobs))
	for _, c := range s.cells() {
		require.Contains(t, stdout.String(), "\n| "+c.job.name+" | ")
		require.Greater(t, len(c.standings), 1, c.name)
		for _, entrant := range c.standings {
			require.Len(t, entrant.laps, 1, "%s in %s", entrant.name, c.name)
			require.Positive(t, entrant.laps[0].checked, "%s in %s", entrant.name, c.name)
			if !strings.Contains(strings.ToLower(c.name), "cache") {
				require.GreaterOrEqual(t, entrant.laps[0].took, s.delay, "%s must use the proxy in %s", entrant.name, c.name)
			}
		}
	}
}

func TestSummaryRacesEachCellAgainstGoRedisAlone(t *testing.T) {
	realcluster.Require(t)
	var tiny []job
	for _, j := range jobs {
		j = shrunk(j)
		j.large = j.small
		tiny = append(tiny, j)
	}
	var stdout, stderr strings.Builder
	s, err := parseFlags(tiny, append(oneShortRound, "-summary"), &stderr)
	require.NoError(t, err)
	require.NoError(t, s.run(t.Context(), &stdout, &stderr), &stderr)

	require.Len(t, s.cells(), len(summaryCells), "each name must be that of a cell")
	for _, c := range s.cells() {
		require.Greater(t, len(c.standings), 2, c.name)
		require.Len(t, c.besideDefaults.standings, 2, c.name)
		require.Contains(t, []string{"go-redis", "go-redis/cache"}, c.besideDefaults.bestPeer().name, c.name)
		require.Contains(t, stdout.String(), " | "+c.besideDefaults.markdown()+" | "+c.markdown()+" | "+c.bestPeer().name+" |\n")
	}
}

func TestWrongResultFailsOnlyItsCell(t *testing.T) {
	realcluster.Require(t)
	broken := []job{
		{name: "wrong value", run: func(c *contest) {
			c.storeStrings()
			must(c.site.admin.Set(c.ctx, c.keys[0], c.values[1], 0).Err())
			c.raceCommand(c.slotmesh(), c.getCommand())
		}},
		{name: "lost write", run: func(c *contest) {
			c.expectWrites(c.hasValue)
			c.raceSingle(func(int) (int, error) { return 1, nil }, c.setCommand(c.value, 0))
		}},
		{name: "lazy peer", run: func(c *contest) {
			c.expectDeletions(c.suppliedKeys())
			unlink := c.unlinkCommand()
			lazy := unlink
			lazy.goRedis = func(r redis.Cmdable, k int) redis.Cmder { return r.Exists(c.ctx, c.keys[k]) }
			c.raceSingle(func(k int) (int, error) { return unlink.run(c.site.admin, k) }, lazy)
		}},
		{name: "no check", run: func(c *contest) {
			idle := func() lap { return lap{took: time.Second} }
			c.race(entrant{"ours", idle}, entrant{"peer", idle})
		}},
		{name: "error", run: func(c *contest) { c.raceCalls(call{"ours", func(int) (int, error) { return 1, errors.New("broken") }}) }},
		{name: "panic", run: func(c *contest) { c.raceCalls(call{"ours", func(int) (int, error) { panic("broken") }}) }},
		{name: "healthy", run: get},
	}
	var stdout, stderr strings.Builder
	require.Equal(t, 1, run(t.Context(), broken, append(oneShortRound, "-only", "/small/loopback$"), &stdout, &stderr))
	for _, want := range []string{
		"wrong value/small/loopback: FAILED: slotmesh: 0 right results instead of 1",
		"lost write/small/loopback: FAILED: slotmesh: key:0 was not written correctly",
		"lazy peer/small/loopback: FAILED: go-redis: the servers have 500 keys",
		"no check/small/loopback: FAILED: ours: no result was checked",
		"error/small/loopback: FAILED: ours: broken",
		"panic/small/loopback: FAILED: ours: panic: broken",
		"6 of 7 cells have failed",
	} {
		require.Contains(t, stderr.String(), want)
	}
	require.Regexp(t, `(?s)\| panic \|  \| failed \|.*\| healthy \|  \| [\d.]+ / `, stdout.String())
}

func TestProfileIsWritten(t *testing.T) {
	realcluster.Require(t)
	path := filepath.Join(t.TempDir(), "cpu.pprof")
	var output strings.Builder
	require.Zero(t, run(t.Context(), jobs, append(oneShortRound, "-only", "^MGet/small/delayed", "-cpuprofile", path), &output, &output), &output)
	profile, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NotEmpty(t, profile)
}

func TestWrongFlagsAreExplained(t *testing.T) {
	for args, message := range map[string]string{
		"-only nothing":    "no cell matches",
		"-rounds 0":        "must be positive",
		"-jitter -1ms":     "not negative",
		"extra":            "unexpected argument",
		"-cpuprofile file": "needs one cell",
		"-cpuprofile file -only ^ops.health/small/loopback": "needs one cell of the client",
	} {
		var stderr strings.Builder
		require.Equal(t, 2, run(t.Context(), jobs, strings.Fields(args), &strings.Builder{}, &stderr), args)
		require.Contains(t, stderr.String(), message, args)
	}
}

func TestCellsHaveUniqueNamesAndShareTheirServers(t *testing.T) {
	s, err := parseFlags(jobs, nil, &strings.Builder{})
	require.NoError(t, err)
	names := map[string]bool{}
	var started []siteKind
	for _, c := range s.cells() {
		names[c.name] = true
		if kind := c.siteKind(); len(started) == 0 || kind != started[len(started)-1] {
			require.NotContains(t, started, kind, c.name)
			started = append(started, kind)
		}
	}
	require.Len(t, names, 4*len(jobs))
}

func TestSeedDecidesTheSizes(t *testing.T) {
	inputs := func(jobs []job, seed uint64) (all []input) {
		for _, r := range selectRows(jobs, seed, func(string) bool { return true }) {
			all = append(all, r.cells[0][0].input, r.cells[1][1].input)
		}
		return all
	}
	usual, drawn := inputs(jobs, 0), inputs(jobs, 1)
	require.Equal(t, jobs[0].large, usual[1])
	require.NotEqual(t, usual, drawn)
	require.NotEqual(t, drawn, inputs(jobs, 2))
	require.Equal(t, drawn[2:], inputs(jobs[1:], 1), "a job's sizes must not depend on the other jobs")
	for i, in := range drawn {
		for _, sizes := range [][2]int{{usual[i].callers, in.callers}, {usual[i].count, in.count}, {usual[i].bytes, in.bytes}} {
			require.True(t, sizes[0] <= 2*sizes[1] && sizes[1] <= 2*sizes[0], sizes)
			require.Equal(t, sizes[0] > 1, sizes[1] > 1, sizes)
		}
	}
	require.False(t, slices.ContainsFunc(usual, func(in input) bool { return in.bytes > 0 && in.bytes/2 < markLength }), "a drawn value must hold its mark")
}
