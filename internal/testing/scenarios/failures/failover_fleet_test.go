//go:build integration

package failures_test

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

func TestFleetCostsTheServersLittle(t *testing.T) {
	testseed.Jitter(t, testseed.First(t))
	electing.Embedded(t, func(c *harness.Cluster) {
		const clients, rolesPerSecond = 4, 10
		c.SetLatency(time.Millisecond)
		for _, addr := range c.Addrs() {
			c.MustDo(addr, "config", "set", "cluster-node-timeout", 8000)
		}
		cost := measureFleet(c, clients, slotmesh.NewClusterClient)
		c.T.Logf("%+v", cost)
		require.Equal(c.T, clients*4, cost.start.maps, "a majority of six seeds")
		require.LessOrEqual(c.T, cost.atMasters, clients*3*3, "for reads, writes and queries")
		require.Zero(c.T, cost.atReplicas)
		require.LessOrEqual(c.T, cost.pause.roles, clients*4*rolesPerSecond)
		require.LessOrEqual(c.T, cost.pause.maps, clients*3)
		require.LessOrEqual(c.T, cost.death.roles, int(clients*cost.outage.Seconds()*rolesPerSecond)+clients)
		require.LessOrEqual(c.T, cost.death.maps, clients*14)
		require.Zero(c.T, cost.failed)
		require.LessOrEqual(c.T, cost.lastError, 100*time.Millisecond+roundTrip)
	})
}

// TestFleetBesideGoRedis prints what 200 clients cost real servers. It takes about 40 s, and needs an idle machine:
//
//	go test -tags integration,soak -v -run FleetBesideGoRedis ./internal/testing/scenarios/failures
func TestFleetBesideGoRedis(t *testing.T) {
	integration.RequireSoak(t) // a measurement
	logging.Disable()          // go-redis logs each failed dial
	const clients = 200
	servers := harness.Config{Replicas: 1, Lines: []string{"cluster-node-timeout 8000"}}
	var ours, theirs fleetCost
	var runs sync.WaitGroup
	run := func(name string, test func(*harness.Cluster)) {
		runs.Go(func() { t.Run(name, func(t *testing.T) { servers.OwnReal(t, test) }) })
	}
	run("slotmesh", func(c *harness.Cluster) { ours = measureFleet(c, clients, slotmesh.NewClusterClient) })
	run("go-redis", func(c *harness.Cluster) { theirs = measureFleet(c, clients, redis.NewClusterClient) })
	runs.Wait()
	if ours.outage == 0 || theirs.outage == 0 {
		t.Skip("a fleet was not measured")
	}
	row := func(what string, a, b any) { fmt.Fprintf(t.Output(), "| %s | %v | %v |\n", what, a, b) }
	row(fmt.Sprint(clients, " clients, six seeds"), "slotmesh", "go-redis")
	row("---", "---", "---")
	row("start: connections after 10 s", ours.atMasters+ours.atReplicas, theirs.atMasters+theirs.atReplicas)
	row("start: queries for the map", ours.start.maps, theirs.start.maps)
	row("a master pauses for 4 s: ROLE", ours.pause.roles, theirs.pause.roles)
	row("a master pauses for 4 s: queries for the map", ours.pause.maps, theirs.pause.maps)
	row("a master dies: time until the promotion", ours.outage, theirs.outage)
	row("a master dies: ROLE", ours.death.roles, theirs.death.roles)
	row("a master dies: queries for the map", ours.death.maps, theirs.death.maps)
	row("calls that begin within 2 s after the promotion, and fail", ours.failed, theirs.failed)
	row("last error after the promotion", ours.lastError, theirs.lastError)
}

// A fleetCost is what many clients have cost the servers together, and how soon they found a new master.
type fleetCost struct {
	atMasters, atReplicas int // connections, ten seconds after the start
	start, pause, death   queryCounts

	outage    time.Duration // from the death to the promotion
	lastError time.Duration // from the promotion
	failed    int           // calls that began after the promotion
}

type queryCounts struct{ maps, roles int }

// measureFleet starts clients together, each with a read and a write for every master. Then one master pauses, and
// another one dies.
func measureFleet[C redis.UniversalClient](c *harness.Cluster, clients int, connect func(*redis.ClusterOptions) C) (cost fleetCost) {
	require.NoError(c.T, c.Client.Close())
	masters, replicas := c.Addrs()[:3], c.Addrs()[3:]
	time.Sleep(halfASecond) // until the servers have noticed that
	atMasters, atReplicas := sumInfo(c, masters, "connected_clients:"), sumInfo(c, replicas, "connected_clients:")
	takeQueryCounts(c, c.Addrs())

	f := make(fleet, clients)
	for i := range f {
		opts := &redis.ClusterOptions{Addrs: c.Addrs(), PoolSize: 10}
		if c.Faults != nil {
			opts.Dialer = c.Dialer
		}
		f[i] = connect(opts)
		defer f[i].Close()
	}
	var first sync.WaitGroup
	for i := range 6 * clients {
		first.Go(func() {
			time.Sleep(time.Duration(i) * time.Microsecond) // some calls begin while the first slot map is loading
			if err := f.call(i, harness.Timeout); err != nil {
				c.T.Errorf("first call: %v", err)
			}
		})
	}
	first.Wait()
	f.callDuring(func() { time.Sleep(10 * time.Second) })
	cost.atMasters = sumInfo(c, masters, "connected_clients:") - atMasters
	cost.atReplicas = sumInfo(c, replicas, "connected_clients:") - atReplicas
	cost.start = takeQueryCounts(c, c.Addrs())

	f.callDuring(func() {
		require.NoError(c.T, c.Pause(masters[2]))
		time.Sleep(4 * time.Second)
		require.NoError(c.T, c.Resume(masters[2]))
		time.Sleep(time.Second)
	})
	cost.pause = takeQueryCounts(c, c.Addrs())

	var promoted time.Time
	failures := f.callDuring(func() {
		require.NoError(c.T, c.Kill(masters[0]))
		died := time.Now()
		require.Eventually(c.T, func() bool {
			_, err := c.Do(c.T.Context(), firstReplica(c), "set", harness.KeyOn(0, "k"), "v")
			return err == nil
		}, harness.Timeout, 20*time.Millisecond)
		promoted = time.Now()
		cost.outage = promoted.Sub(died).Round(time.Millisecond)
		time.Sleep(2 * time.Second)
	})
	cost.death = takeQueryCounts(c, c.Addrs()[1:])
	for _, call := range failures {
		cost.lastError = max(cost.lastError, call.End.Sub(promoted).Round(time.Millisecond))
		if call.Begin.After(promoted) {
			cost.failed++
		}
	}
	return cost
}

type fleet []redis.UniversalClient

// call makes the i-th call of the fleet. The clients take turns, and each one alternates between masters, reads and writes.
func (f fleet) call(i int, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	client, turn := f[i%len(f)], i/len(f)+i%len(f)
	key := harness.KeyOn(turn%3, "k")
	if turn%2 == 0 {
		return client.Exists(ctx, key).Err()
	}
	return client.Set(ctx, key, "v", 0).Err()
}

// callDuring makes six calls per second and client while action runs, and returns those that failed.
func (f fleet) callDuring(action func()) (failures []harness.Call) {
	var mu sync.Mutex
	var calls sync.WaitGroup
	going, end := context.WithCancel(context.Background())
	defer end()
	calls.Go(func() {
		for i, due := 0, time.Now(); going.Err() == nil; i++ {
			calls.Go(func() {
				begin := time.Now()
				if f.call(i, time.Second) != nil {
					mu.Lock()
					defer mu.Unlock()
					failures = append(failures, harness.Call{Begin: begin, End: time.Now()})
				}
			})
			due = due.Add(time.Second / time.Duration(6*len(f)))
			time.Sleep(time.Until(due))
		}
	})
	action()
	end()
	calls.Wait()
	return failures
}

// takeQueryCounts returns the queries that the nodes have answered, and resets their statistics.
func takeQueryCounts(c *harness.Cluster, addrs []string) queryCounts {
	n := queryCounts{
		maps:  sumInfo(c, addrs, `cmdstat_cluster\|(?:slots|shards|nodes):calls=`),
		roles: sumInfo(c, addrs, "cmdstat_role:calls="),
	}
	for _, addr := range addrs {
		c.MustDo(addr, "config", "resetstat")
	}
	return n
}

// sumInfo adds up the numbers that follow a pattern in the INFO of the nodes.
func sumInfo(c *harness.Cluster, addrs []string, pattern string) (sum int) {
	number := regexp.MustCompile(pattern + `(\d+)`)
	for _, addr := range addrs {
		for _, match := range number.FindAllStringSubmatch(fmt.Sprint(c.MustDo(addr, "info", "all")), -1) {
			n, _ := strconv.Atoi(match[1])
			sum += n
		}
	}
	return sum
}
