//go:build integration

package failures_test

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// A ledger records what became of jobs.
type ledger struct {
	mu      sync.Mutex
	pushed  []string
	found   map[string]int // how often a job was taken, or is still in the list
	unknown int            // pops with an unknown outcome
}

func (l *ledger) note(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

// work pops jobs until ctx ends. Most calls are cancelled, or reach their deadline.
func (l *ledger) work(ctx context.Context, c *harness.Cluster, strict bool) {
	client := clusterClient(c, strict)
	for ctx.Err() == nil {
		end := []func(*harness.Cluster, time.Duration, func(context.Context) error) (time.Duration, error){cancelAfter, expireAfter}[rand.N(2)]
		_, _ = end(c, rand.N(100*time.Millisecond), func(ctx context.Context) error {
			reply, err := client.BLPop(ctx, 0, jobs).Result()
			l.note(func() {
				if err == nil {
					l.found[reply[1]]++
				} else if routing.OutcomeOf(err) == routing.Unknown {
					l.unknown++
				}
			})
			return err
		})
	}
}

func (l *ledger) produce(ctx context.Context, c *harness.Cluster) {
	for i := 0; ctx.Err() == nil; i++ {
		if job := strconv.Itoa(i); c.Client.RPush(c.T.Context(), jobs, job).Err() == nil {
			l.note(func() { l.pushed = append(l.pushed, job) })
		}
		time.Sleep(rand.N(40 * time.Millisecond))
	}
}

// awaitJobs waits until the workers have taken some more jobs.
func (l *ledger) awaitJobs(c *harness.Cluster) {
	taken := func() (n int) { l.note(func() { n = len(l.found) }); return n }
	before := taken()
	c.Eventually("workers take jobs", func() bool { return taken() > before+10 })
}

func TestHeavy_WorkersHarmNoServerAndLoseNoJobWhileWritesArePaused(t *testing.T) {
	t.Parallel()
	harness.Config{Masters: 1, Replicas: 1, Lines: []string{"appendonly yes"}}.OwnReal(t, func(c *harness.Cluster) {
		servers, l := c.Nodes.(*realcluster.Cluster), ledger{found: map[string]int{}}
		master, replica := c.Addrs()[0], c.Addrs()[1]
		ctx, cancel := context.WithCancel(c.T.Context())
		defer cancel()
		c.Callers.Go(func() { l.produce(ctx, c) })
		for i := range 8 {
			c.Callers.Go(func() { l.work(ctx, c, i%2 == 0) })
		}
		for _, pause := range []int{300, 2500} { // workers give up during the longer one
			l.awaitJobs(c)
			c.MustDo(master, "client", "pause", pause, "write")
		}
		l.awaitJobs(c)
		require.NoError(c.T, c.Promote(c.Context(), replica))
		master, replica = replica, master
		l.awaitJobs(c)

		// Since Redis 7.0, a master that shuts down pauses writes until its replica has caught up.
		resume := c.PauseNodes(replica)
		l.awaitJobs(c)
		time.AfterFunc(1500*time.Millisecond, resume)
		require.NoError(c.T, servers.Shutdown(c.Context(), master))
		require.NoError(c.T, c.Restart(c.Context(), master))
		l.awaitJobs(c)
		cancel()
		c.Callers.Wait()

		for _, addr := range c.Addrs() {
			require.Equal(c.T, "PONG", c.MustDo(addr, "ping"))
		}
		left, err := c.Client.LRange(c.Context(), jobs, 0, -1).Result()
		require.NoError(c.T, err)
		for _, job := range left {
			l.found[job]++
		}
		lost := 0
		for _, job := range l.pushed {
			assert.LessOrEqual(c.T, l.found[job], 1, "job %s", job)
			if l.found[job] == 0 {
				lost++
			}
		}
		c.T.Logf("%d jobs, %d lost, %d pops with an unknown outcome", len(l.pushed), lost, l.unknown)
		require.LessOrEqual(c.T, lost, l.unknown)
	})
}
