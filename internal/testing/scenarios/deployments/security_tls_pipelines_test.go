package deployments_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

const (
	popsPerRecord  = 16 << 10 / len("*2\r\n$4\r\nlpop\r\n$4\r\njobs\r\n")
	queueRoundTrip = 20 * time.Millisecond
)

var redisWithTLS = clustertest.Config{TLS: clustertest.ValidCertificate}

// A distantQueue is an embedded server with the list "jobs", and a client that has opened a connection for pops.
type distantQueue struct {
	*slotmesh.Client
	server *clustertest.Cluster
}

func withDistantQueue(t *testing.T, cfg clustertest.Config, jobs int, test func(t *testing.T, q distantQueue)) {
	synctest.Test(t, func(t *testing.T) {
		cfg.Standalone, cfg.InMemory = true, true
		server := clustertest.Start(t, cfg)
		require.NoError(t, server.Latency(server.Addr(), queueRoundTrip))
		client := slotmesh.NewClient(&redis.Options{Addr: server.Addr(), Dialer: server.Dialer})
		defer client.Close()
		require.NoError(t, client.RPush(t.Context(), "jobs", slices.Repeat([]any{"job"}, jobs+1)...).Err())
		require.NoError(t, client.LPop(t.Context(), "jobs").Err())
		test(t, distantQueue{client, server})
	})
}

// pop runs a pipeline of pops, and counts their outcomes.
func (q distantQueue) pop(ctx context.Context, count int) (outcomes map[slotmesh.Outcome]int, took time.Duration) {
	p := q.Pipeline()
	for range count {
		p.LPop(ctx, "jobs")
	}
	begun := time.Now()
	cmds, _ := p.Exec(ctx)
	outcomes = make(map[slotmesh.Outcome]int)
	for _, cmd := range cmds {
		outcomes[slotmesh.OutcomeOf(cmd.Err())]++
	}
	return outcomes, time.Since(begun)
}

func (q distantQueue) jobsLeft(t *testing.T) int {
	left, err := q.LLen(t.Context(), "jobs").Result()
	require.NoError(t, err)
	return int(left)
}

func TestOnlyPopsCostAPipelineRoundTripsWithTLS(t *testing.T) {
	repeat := func(count int, args ...any) [][]any { return slices.Repeat([][]any{args}, count) }
	pops := func(count int) [][]any { return repeat(count, "lpop", "jobs") }
	long := strings.Repeat("x", 40<<10)
	sets := repeat(10, "set", "k", long)
	mended := clustertest.Config{Version: "valkey-9.1", TLS: clustertest.ValidCertificate}
	for name, c := range map[string]struct {
		server     clustertest.Config
		cmds       [][]any
		roundTrips int
	}{
		"one record":          {redisWithTLS, pops(popsPerRecord), 1},
		"one pop more":        {redisWithTLS, pops(popsPerRecord + 1), 2},
		"five records":        {redisWithTLS, pops(5 * popsPerRecord), 5},
		"pop before writes":   {redisWithTLS, slices.Concat(pops(1), sets), 2},
		"pop between writes":  {redisWithTLS, slices.Concat(sets, pops(1), sets), 3},
		"pop with a long key": {redisWithTLS, slices.Concat(repeat(1, "zpopmin", long), pops(1)), 2},
		"transaction":         {redisWithTLS, slices.Concat(repeat(1, "multi"), pops(5*popsPerRecord), repeat(1, "exec")), 2},
		"writes and reads":    {redisWithTLS, slices.Concat(sets, repeat(1, "getex", "k"), sets, repeat(1, "get", "k")), 1},
		"mended server":       {mended, slices.Concat(pops(1), sets, sets, sets), 1},
		"without TLS":         {clustertest.Config{}, slices.Concat(pops(1), sets, sets, sets), 1},
	} {
		t.Run(name, func(t *testing.T) {
			withDistantQueue(t, c.server, 10*popsPerRecord, func(t *testing.T, q distantQueue) {
				var begun time.Time
				for range 2 { // the first may open a connection
					p := q.Pipeline()
					for _, args := range c.cmds {
						p.Do(t.Context(), args...)
					}
					begun = time.Now()
					_, err := p.Exec(t.Context())
					require.NoError(t, err)
				}
				require.EqualValues(t, c.roundTrips, time.Since(begun)/queueRoundTrip)
			})
		})
	}
}

func TestCancelledPipelineOfPopsGoesOnWithTLS(t *testing.T) {
	const jobs = 20 * popsPerRecord
	withDistantQueue(t, redisWithTLS, jobs, func(t *testing.T, q distantQueue) {
		ctx, cancel := context.WithTimeout(t.Context(), queueRoundTrip/2)
		defer cancel()
		outcomes, _ := q.pop(ctx, jobs)
		require.Equal(t, jobs, outcomes[slotmesh.Done])
	})
}

func TestCancelledPipelineOfManyPopsEndsBetweenItsParts(t *testing.T) {
	const jobs = 60 * popsPerRecord
	withDistantQueue(t, redisWithTLS, jobs, func(t *testing.T, q distantQueue) {
		ctx, cancel := context.WithTimeout(t.Context(), queueRoundTrip/2)
		defer cancel()
		outcomes, took := q.pop(ctx, jobs)
		require.Less(t, took, time.Second)
		left := q.jobsLeft(t)
		require.Equal(t, map[slotmesh.Outcome]int{slotmesh.Done: jobs - left, slotmesh.NotExecuted: left}, outcomes)
	})
}

func TestHungServerLeavesOnePartOfThePopsUnknown(t *testing.T) {
	const jobs = 5 * popsPerRecord
	for name, c := range map[string]struct{ deadline, within time.Duration }{
		"at the deadline":     {time.Second, 1100 * time.Millisecond},
		"at the read timeout": {time.Hour, 6 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withDistantQueue(t, redisWithTLS, jobs, func(t *testing.T, q distantQueue) {
				time.AfterFunc(queueRoundTrip*5/4, func() { assert.NoError(t, q.server.Pause(q.server.Addr())) })
				ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
				defer cancel()
				outcomes, took := q.pop(ctx, jobs)
				require.LessOrEqual(t, took, c.within)
				require.Equal(t, popsPerRecord, outcomes[slotmesh.Unknown])
				require.NoError(t, q.server.Resume(q.server.Addr()))
				time.Sleep(time.Minute)
				require.GreaterOrEqual(t, q.jobsLeft(t), outcomes[slotmesh.NotExecuted])
			})
		})
	}
}
