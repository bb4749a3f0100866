package doccheck_test

import (
	"context"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
)

func TestShardIsLostAndReturns(t *testing.T) {
	ctx := t.Context()
	cluster := clustertest.Start(t, clustertest.Config{Replicas: 1})
	client := cluster.Client(t)
	require.NoError(t, client.MSet(ctx, "a", "1", "b", "2").Err()) // these keys are on different masters

	master, err := cluster.Owner(ctx, hashtag.Slot("a"))
	require.NoError(t, err)
	require.NoError(t, cluster.Kill(master))

	short, cancel := context.WithTimeout(ctx, 200*time.Millisecond) // a call waits for a new master until its deadline
	defer cancel()
	require.Error(t, client.MGet(short, "a", "b").Err())
	require.Equal(t, "2", client.Get(ctx, "b").Val())

	require.NoError(t, cluster.Promote(ctx, cluster.Replicas(master)[0]))
	require.Equal(t, []any{"1", "2"}, client.MGet(ctx, "a", "b").Val())
}

// requireFailure runs a test in a process of its own. It must fail, with a story that matches the pattern.
func requireFailure(t *testing.T, pattern string, test func()) {
	const childVariable = "DOCCHECK_CHILD"
	if os.Getenv(childVariable) != "" {
		test()
		return
	}
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), childVariable+"=1", "SLOTMESH_SEED=")
	story, err := child.CombinedOutput()
	require.Error(t, err, "the bug was not found")
	require.Regexp(t, pattern, string(story))
}

func TestSecondHolderOfTheLockIsFound(t *testing.T) {
	requireFailure(t, `(?s)two processes hold the lock.* pauses just after its SET`, func() {
		clustertest.Simulate(t, clustertest.SimOptions{}, func(t *clustertest.Sim) {
			var holders atomic.Int32 // outside the processes, like a database
			for _, name := range []string{"ann", "bob"} {
				t.Process(name, func(t *clustertest.Sim) { // called again after a kill
					client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: t.Addrs(), Dialer: t.Dialer})
					client.AddHook(t.Hook())
					t.Cleanup(func() { client.Close() })
					for !client.SetNX(t.Context(), "lock", name, 30*time.Second).Val() {
						if t.Context().Err() != nil {
							return
						}
						time.Sleep(20 * time.Second)
					}
					if holders.Add(1) > 1 {
						t.Error("two processes hold the lock")
					}
					time.Sleep(time.Second) // the work
					holders.Add(-1)
				})
			}
			t.Settle() // waits for the processes: put further checks after it
		})
	})
}

func TestBufferThatOnlyAShutdownWouldFlushIsFound(t *testing.T) {
	requireFailure(t, `(?s)the order is lost.*worker is killed`, func() {
		clustertest.Simulate(t, clustertest.SimOptions{Cluster: clustertest.Config{Standalone: true}}, func(t *clustertest.Sim) {
			require.NoError(t, newClient(t).SAdd(t.Context(), "orders", "order:1").Err())
			storeOrder(t)
		})
	})
}

func storeOrder(t *clustertest.Sim) {
	var rows sync.Map // survives a kill
	t.Process("worker", func(t *clustertest.Sim) {
		insert := func(_ context.Context, id string) error {
			if err := t.Context().Err(); err != nil {
				return err
			}
			rows.Store(id, true)
			return nil
		}
		go work(t.Context(), newClient(t), insert)
	})
	t.Settle()
	_, stored := rows.Load("order:1")
	require.True(t, stored, "the order is lost")
}

func newClient(t *clustertest.Sim) *slotmesh.Client {
	client := slotmesh.NewClient(&redis.Options{Addr: t.Addrs()[0], Dialer: t.Dialer})
	client.AddHook(t.Hook())
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// work acknowledges an order when it is in a buffer. It flushes that buffer each second, and at shutdown.
func work(ctx context.Context, client *slotmesh.Client, insert func(context.Context, string) error) {
	buffer := make(chan string, 100)
	go func() {
		for ; ctx.Err() == nil; time.Sleep(time.Second) {
			for _, id := range client.SMembers(ctx, "orders").Val() {
				buffer <- id
				client.SRem(ctx, "orders", id)
			}
		}
	}()
	for ctx.Err() == nil {
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
		for len(buffer) > 0 {
			_ = insert(context.WithoutCancel(ctx), <-buffer)
		}
	}
}
