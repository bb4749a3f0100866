//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// timeReads reads a key of the first shard n times. It returns the duration of the longest read,
// and the total duration.
func (c *cluster) timeReads(ctx context.Context, n int) (longest, all time.Duration) {
	c.T.Helper()
	begun := time.Now()
	for range n {
		start := time.Now()
		require.NoError(c.T, c.get(ctx, 0))
		longest = max(longest, time.Since(start))
	}
	return longest, time.Since(begun)
}

func TestReadsGoOnWithoutAKilledReplica(t *testing.T) { both(t, killReplica) }

func killReplica(c *cluster) {
	c.Client = c.connect(readingFrom(routing.PreferReplica), func(o *slotmesh.Options) {
		o.RefreshInterval = time.Second // refresh often, because CLUSTER SLOTS omits a newly started replica for a while
	})
	ctx := c.T.Context()
	c.reads(ctx, 0, 10)
	replica := c.replicas(0)[0]
	require.NoError(c.T, c.Kill(replica))
	longest, all := c.timeReads(ctx, 300)
	c.T.Logf("300 reads: %v, the longest %v", all, longest)
	if c.Faults != nil {
		require.LessOrEqual(c.T, longest, 30*time.Millisecond)
		require.LessOrEqual(c.T, all, 50*time.Millisecond)
	}
	require.NoError(c.T, c.Restart(ctx, replica))
	require.NoError(c.T, c.WaitReady())
	c.reads(c.T.Context(), 0, 1)
	require.Eventually(c.T, func() bool {
		before := c.requestsTo(replica, "get")
		c.reads(ctx, 0, 1)
		return c.requestsTo(replica, "get") > before
	}, harness.Timeout, 100*time.Millisecond, "it is read from again")
}

// silences lists the ways to make a node stop answering. Each has one function that begins the silence and one that
// ends it.
var silences = map[string]struct {
	begin, end func(c *clustertest.Cluster, addr string) error
}{
	"paused": {(*clustertest.Cluster).Pause, (*clustertest.Cluster).Resume},
	"cut off": {
		func(c *clustertest.Cluster, addr string) error { return c.Cut(clustertest.Clients, addr) },
		func(c *clustertest.Cluster, addr string) error { return c.Heal(clustertest.Clients, addr) },
	},
}

// A replica stops answering. As soon as the client marks it as suspect, the waiting reads are sent to another node.
// New reads avoid the replica until it answers again.
func TestReadsLeaveASilentReplica(t *testing.T) {
	for name, silence := range silences {
		t.Run(name, func(t *testing.T) {
			embedded(t, harness.Config{Replicas: 1}, func(c *cluster) {
				t, ctx := c.T, c.T.Context()
				replica := c.replicas(0)[0]
				c.reads(ctx, 0, 10)
				require.NoError(t, silence.begin(c.Faults, replica))
				first := make(chan time.Duration, 1)
				go func() {
					begun := time.Now()
					c.reads(ctx, 0, 1)
					first <- time.Since(begun)
				}()
				time.Sleep(450 * time.Millisecond) // the client sends a probe after 100 ms, and the node is suspect after 400 ms
				longest, _ := c.timeReads(ctx, 200)
				t.Logf("while it is suspect: %v at most", longest)
				require.Zero(t, longest)
				took := <-first
				t.Logf("the read in flight: %v", took)
				require.LessOrEqual(t, took, 410*time.Millisecond)
				for range 20 {
					time.Sleep(500 * time.Millisecond)
					c.reads(ctx, 0, 1)
				}
				require.NoError(t, silence.end(c.Faults, replica))
				c.reads(ctx, 0, 1)
				time.Sleep(time.Second)
				c.forget()
				c.reads(ctx, 0, 10)
				c.requireOnly(byReplicas, "get")
			}, readingFrom(routing.PreferReplica))
		})
	}
}

func TestReadReplicaReportsThatItsReplicaIsDown(t *testing.T) {
	embedded(t, oneReplica, killOnlyReplica)
}

func killOnlyReplica(c *cluster) {
	c.Client = c.connect(readingFrom(routing.ReadReplica), func(o *slotmesh.Options) { o.Limits.Waiting = 1 })
	require.NoError(c.T, c.get(c.T.Context(), 0))
	require.NoError(c.T, c.Kill(c.replicas(0)[0]))
	ctx, cancel := context.WithTimeout(c.T.Context(), 2*time.Second)
	defer cancel()
	begun := time.Now()
	err := c.get(ctx, 0)
	require.ErrorIs(c.T, err, context.DeadlineExceeded)
	require.True(c.T, slotmesh.SafeToRetry(err), "%v", err)
	require.LessOrEqual(c.T, time.Since(begun), 2*time.Second)

	waits, cancelFirst := context.WithCancel(c.T.Context())
	first := make(chan error, 1)
	go func() { first <- c.get(waits, 0) }()
	synctest.Wait()
	err = c.get(c.T.Context(), 0)
	require.ErrorIs(c.T, err, slotmesh.ErrCircuitOpen, "only one call may wait")
	require.True(c.T, slotmesh.SafeToRetry(err), "%v", err)
	cancelFirst()
	require.ErrorIs(c.T, <-first, context.Canceled)
	c.reads(c.T.Context(), 1, 10) // reads of another shard still work, because its replicas are up

	require.NoError(c.T, c.Restart(c.T.Context(), c.replicas(0)[0]))
	begun = time.Now()
	require.NoError(c.T, c.get(c.T.Context(), 0))
	require.LessOrEqual(c.T, time.Since(begun), time.Second)
}

func TestReadReplicaWithoutReplicasIsAnError(t *testing.T) {
	embedded(t, harness.Config{}, func(c *cluster) {
		ctx := c.T.Context()
		err := c.get(ctx, 0)
		require.ErrorIs(c.T, err, routing.ErrNoReplica)
		require.True(c.T, slotmesh.SafeToRetry(err), "%v", err)
		values, err := c.Client.MGet(ctx, harness.KeyOn(0, "0"), harness.KeyOn(1, "0")).Result()
		require.ErrorIs(c.T, err, routing.ErrNoReplica, "%v", values)
		require.NoError(c.T, c.Client.Set(ctx, harness.KeyOn(0, "0"), harness.KeyOn(0, "0"), 0).Err())
		for _, from := range []routing.ReadFrom{routing.ReadMaster, routing.PreferReplica, routing.PreferMaster, routing.ReadNearest} {
			require.NoError(c.T, c.get(slotmesh.WithReadFrom(ctx, from), 0))
		}
	}, readingFrom(routing.ReadReplica))
}

func TestPromotedReplicaIsFollowed(t *testing.T) { embedded(t, oneReplica, promoteReplicas) }

func promoteReplicas(c *cluster) {
	for _, from := range []routing.ReadFrom{routing.ReadReplica, routing.PreferReplica, routing.PreferMaster, routing.ReadNearest} {
		c.Client = c.connect(readingFrom(from))
		c.reads(c.T.Context(), 0, 10)
		slot := hashtag.Slot(harness.KeyOn(0, "0"))
		was := c.Client.SlotMap().Master(slot)
		shard := append([]string{c.Masters()[0]}, c.replicas(0)...)
		next := slices.DeleteFunc(shard, func(addr string) bool { return addr == was })[0]
		require.NoError(c.T, c.Faults.Promote(c.T.Context(), next))
		longest, all := c.timeReads(c.T.Context(), 20)
		c.T.Logf("%v: 20 reads %v, the longest %v", from, all, longest)
		require.LessOrEqual(c.T, all, 50*time.Millisecond)
		require.LessOrEqual(c.T, c.Client.Stats().Moved, int64(20))
		require.NoError(c.T, c.Client.Set(c.T.Context(), harness.KeyOn(0, "0"), harness.KeyOn(0, "0"), 0).Err())
		require.NoError(c.T, c.Client.Refresh(c.T.Context()))
		c.forget()
		c.reads(c.T.Context(), 0, 20)
		asked := c.requestsOf([]string{was, next}, "get")
		switch from {
		case routing.PreferMaster:
			require.Equal(c.T, []int{0, 20}, asked)
		case routing.ReadNearest:
		default:
			require.Equal(c.T, []int{20, 0}, asked, "the old master is a replica now")
		}
	}
}

// A replica that no longer serves a slot redirects each read to the slot's master.
func TestRedirectsOfReplicasAreFollowed(t *testing.T) { embedded(t, oneReplica, redirectReads) }

func redirectReads(c *cluster) {
	client := c.connect(readingFrom(routing.PreferReplica))
	c.Client = client
	c.reads(c.T.Context(), 0, 10)
	c.refuse(fmt.Sprintf("MOVED %d %s", hashtag.Slot(harness.KeyOn(0, "0")), c.Masters()[0]), c.replicas(0)...)
	_, all := c.timeReads(c.T.Context(), 50)
	require.Zero(c.T, all)
	require.EqualValues(c.T, 50, client.Stats().Moved)
	_, all = c.timeReads(slotmesh.WithReadFrom(c.T.Context(), routing.ReadReplica), 50)
	require.Zero(c.T, all)
	require.EqualValues(c.T, 100, client.Stats().Moved)
}

// A replica moves to another shard. Until the client has loaded the new slot map, it still sends reads for the old
// shard to this replica, and gets redirects.
func TestReplicaThatChangesItsMasterIsLeft(t *testing.T) { real(t, changeMaster) }

func changeMaster(c *cluster) {
	client := c.connect(readingFrom(routing.PreferReplica))
	c.Client = client
	c.reads(c.T.Context(), 0, 10)
	c.follow(c.replicas(0)[0], c.Masters()[1])
	c.T.Cleanup(func() { c.follow(c.replicas(0)[0], c.Masters()[0]) })
	longest, all := c.timeReads(c.T.Context(), 50)
	c.T.Logf("50 reads: %v, the longest %v; %d redirections", all, longest, client.Stats().Moved)
	require.LessOrEqual(c.T, client.Stats().Moved, int64(50))
	require.Eventually(c.T, func() bool {
		c.reads(c.T.Context(), 0, 1)
		return errors.Is(c.get(slotmesh.WithReadFrom(c.T.Context(), routing.ReadReplica), 0), routing.ErrNoReplica)
	}, harness.Timeout, 10*pollEvery, "the client knows")
}

// follow makes a node the replica of a master.
func (c *cluster) follow(replica, master string) {
	ctx := context.Background()
	id, err := c.Do(ctx, master, "cluster", "myid")
	require.NoError(c.T, err)
	_, err = c.Do(ctx, replica, "cluster", "replicate", id)
	require.NoError(c.T, err)
}

func TestPreferMasterReadsFromReplicasOfAKilledMaster(t *testing.T) {
	embedded(t, oneReplica, killMaster)
}

func killMaster(c *cluster) {
	client := c.connect(readingFrom(routing.PreferMaster))
	c.Client = client
	c.reads(c.T.Context(), 0, 10)
	require.NoError(c.T, c.Kill(c.Masters()[0]))
	synctest.Wait() // until the client has seen the connection close; a read that still takes it costs one more retry
	begun := time.Now()
	c.reads(c.T.Context(), 0, 1)
	first := time.Since(begun)
	longest, all := c.timeReads(c.T.Context(), 200)
	c.T.Logf("the first read took %v, the next 200 %v, the longest of them %v", first, all, longest)
	require.LessOrEqual(c.T, first, 10*time.Millisecond)
	require.LessOrEqual(c.T, all, 50*time.Millisecond)

	key := harness.KeyOn(0, "written")
	written := make(chan error, 1)
	go func() { written <- client.Set(c.T.Context(), key, "x", 0).Err() }()
	time.Sleep(2 * time.Second)
	require.Empty(c.T, written, "writes wait for a master")
	c.reads(c.T.Context(), 0, 10)
	require.NoError(c.T, c.Faults.Promote(c.T.Context(), c.replicas(0)[0]))
	require.NoError(c.T, <-written)
	c.reads(c.T.Context(), 0, 10)
}

// From Redis 7.2 on, a restarted master sends its slot map while it loads its data, and lists no replica of any shard.
func TestReadsFromReplicasGoOnWhileTheirMasterLoads(t *testing.T) {
	for _, masters := range []int{1, 3} {
		harness.Config{Masters: masters, Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
			client, key, loading := c.Connect(readingFrom(routing.PreferReplica)), harness.KeyOn(0, "k"), c.Masters()[0]
			require.NoError(c.T, client.Set(c.Context(), key, "v", 0).Err())
			slots := fmt.Sprintf("*%d\r\n", masters)
			for _, shard := range client.SlotMap().Shards() {
				host, port, _ := net.SplitHostPort(shard.Master.Addr)
				slots += fmt.Sprintf("*3\r\n:%d\r\n:%d\r\n*3\r\n+%s\r\n:%s\r\n+%s\r\n",
					shard.Ranges[0].First, shard.Ranges[0].Last, host, port, shard.Master.ID)
			}
			c.Faults.Fault(clustertest.Fault{
				Match: clustertest.Selector{Addr: loading, Command: "cluster slots"}, Count: -1, Kind: clustertest.Answer, Reply: slots,
			})
			for _, command := range []string{"get", "ping"} {
				c.AnswerAll(clustertest.Selector{Addr: loading, Command: command}, "LOADING Redis is loading the dataset in memory")
			}
			for range 30 {
				require.NoError(c.T, client.Refresh(c.Context()))
				require.NoError(c.T, client.Get(c.Within(time.Second), key).Err())
			}
		})
	}
}
