//go:build integration

package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// methods has test cases for those methods of *redis.ClusterClient that package typedcheck does not test.
// Before each case, the key "k" has the value "stored".
//
// Each case calls one method and returns what a caller can observe. If slotmesh and go-redis behave differently, the
// case lists both results and the reason.
var methods = []struct {
	name    string
	run     func(ctx context.Context, client clusterClient) any
	change  func(c *harness.Cluster, client clusterClient) any // replaces the field `run` if the test case modifies the cluster
	differs string
	ours    any // expected result with slotmesh; optional if both clients return the same
	theirs  any // expected result with go-redis; set only if it differs from the slotmesh result
}{
	{name: "AddHook", run: func(ctx context.Context, client clusterClient) any {
		var n atomic.Int32
		client.AddHook(countingHook{&n})
		client.Incr(ctx, "hooked")
		_, _ = client.Pipelined(ctx, func(p redis.Pipeliner) error { p.Incr(ctx, "hooked"); return nil })
		return n.Load()
	}},
	{name: "AutoPipeline", run: func(ctx context.Context, client clusterClient) any {
		return autoPipelined(ctx)(client.AutoPipeline())
	}},
	{name: "AutoPipelineWithOptions", run: func(ctx context.Context, client clusterClient) any {
		return autoPipelined(ctx)(client.AutoPipelineWithOptions(&redis.AutoPipelineOptions{MaxBatchSize: 10}))
	}},
	{name: "AsyncAutoPipeline", run: func(ctx context.Context, client clusterClient) any {
		return autoPipelined(ctx)(client.AsyncAutoPipeline())
	}},
	{name: "AsyncAutoPipelineWithOptions", run: func(ctx context.Context, client clusterClient) any {
		return autoPipelined(ctx)(client.AsyncAutoPipelineWithOptions(&redis.AutoPipelineOptions{MaxBatchSize: 10}))
	}},
	{name: "CSCStats", run: func(_ context.Context, client clusterClient) any { return client.CSCStats() }},
	{name: "CSCRefreshStats", run: func(_ context.Context, client clusterClient) any { return client.CSCRefreshStats() }},
	{name: "Do", run: func(ctx context.Context, client clusterClient) any {
		return results(client.Do(ctx, "set", "k", "v").Result())
	}},
	{name: "DoRaw", run: func(ctx context.Context, client clusterClient) any {
		raw, err := client.DoRaw(ctx, "get", "k").Result()
		return results(string(raw), err)
	}, ours: results("$6\r\nstored\r\n", nil)},
	{name: "DoRawWriteTo", run: func(ctx context.Context, client clusterClient) any {
		var b bytes.Buffer
		n, err := client.DoRawWriteTo(ctx, &b, "get", "k").Result()
		return results(n, err, b.String())
	}, ours: results(12, nil, "$6\r\nstored\r\n")},
	{name: "FTExplainCli", run: func(ctx context.Context, client clusterClient) any {
		return client.FTExplainCli(ctx, "index", "query").Error()
	}},
	{name: "ForEachMaster", run: func(ctx context.Context, client clusterClient) any { return visited(ctx, client.ForEachMaster) }},
	{name: "ForEachSlave", run: func(ctx context.Context, client clusterClient) any { return visited(ctx, client.ForEachSlave) }},
	{name: "ForEachShard", run: func(ctx context.Context, client clusterClient) any { return visited(ctx, client.ForEachShard) }},
	{name: "MasterForKey", run: func(ctx context.Context, client clusterClient) any {
		node, err := client.MasterForKey(ctx, "k")
		return results(node.Options().Addr, err, node.Get(ctx, "k").Val())
	}},
	{name: "SlaveForKey", run: func(ctx context.Context, client clusterClient) any {
		node, err := client.SlaveForKey(ctx, "k")
		role, _ := node.Do(ctx, "role").Slice()
		return results(role[0], err, redis.HasErrorPrefix(node.Get(ctx, "k").Err(), "MOVED"))
	}, ours: results("slave", nil, false), theirs: results("slave", nil, true),
		differs: "the replica clients of go-redis answer reads with MOVED, unless the option ReadOnly is set"},
	{name: "Monitor", run: func(ctx context.Context, client clusterClient) any {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		lines := make(chan string, 1000)
		cmd := client.Monitor(ctx, lines)
		cmd.Start()
		first := <-lines
		cmd.Stop()
		return results(first, cmd.Err())
	}},
	{name: "OnNewNode", run: func(ctx context.Context, client clusterClient) any {
		var announced sync.Map
		client.OnNewNode(func(node *redis.Client) { announced.Store(node, true) })
		var n atomic.Int32
		err := client.ForEachShard(ctx, func(_ context.Context, node *redis.Client) error {
			if _, ok := announced.Load(node); ok {
				n.Add(1)
			}
			return nil
		})
		return results(n.Load(), err)
	}, ours: results(6, nil)},
	{name: "Options", run: func(_ context.Context, client clusterClient) any {
		o := client.Options()
		return results(len(o.Addrs), nil, o.ClientName, o.ReadOnly, o.MaxRedirects)
	}, ours: results(3, nil, "test", false, 5), theirs: results(3, nil, "test", false, 3),
		differs: "the default of MaxRedirects is 5, not 3"},
	{name: "PoolStats", run: func(ctx context.Context, client clusterClient) any {
		err := client.Get(ctx, "k").Err()
		return results(client.PoolStats().TotalConns > 0, err)
	}, ours: results(true, nil)},
	{name: "Process", run: func(ctx context.Context, client clusterClient) any {
		cmd := redis.NewStringCmd(ctx, "get", "k")
		err := client.Process(ctx, cmd)
		return results(cmd.Val(), err, cmd.Err())
	}, ours: results("stored", nil, nil)},
	{name: "ReloadState", change: func(c *harness.Cluster, client clusterClient) any {
		ctx, slot := c.Context(), c.NewSlot()
		from, to, _ := c.OwnerAndOthers(slot)
		master := func() string {
			node, err := client.MasterForKey(ctx, harness.KeyIn(slot, "k"))
			require.NoError(c.T, err)
			return node.Options().Addr
		}
		require.Equal(c.T, from, master())
		c.MoveSlot(slot, to)
		c.Eventually("the client knows the new master", func() bool {
			client.ReloadState(ctx) // reload on every attempt, because a replica may still report the old master
			return master() == to
		})
		return results(client.Set(ctx, harness.KeyIn(slot, "k"), "v", 0).Result())
	}, ours: results("OK", nil)},
	{name: "Pipeline", run: func(ctx context.Context, client clusterClient) any {
		p := client.Pipeline()
		p.Get(ctx, "k")
		p.Incr(ctx, "n")
		return results(p.Exec(ctx))
	}, ours: results("[get k: stored incr n: 1]", nil)},
	{name: "TxPipeline", run: func(ctx context.Context, client clusterClient) any {
		p := client.TxPipeline()
		p.Get(ctx, "k")
		p.Incr(ctx, "{k}n")
		return results(p.Exec(ctx))
	}, ours: results("[get k: stored incr {k}n: 1]", nil)},
	{name: "Quit", run: func(ctx context.Context, client clusterClient) (panicked any) {
		defer func() { panicked = recover() }()
		return client.Quit(ctx).Err()
	}, ours: "not implemented"},
	{name: "Subscribe", run: func(ctx context.Context, client clusterClient) any { return received(ctx, client.Subscribe(ctx, "c")) }},
	{name: "PSubscribe", run: func(ctx context.Context, client clusterClient) any {
		return received(ctx, client.PSubscribe(ctx, "c*"))
	}},
	{name: "SSubscribe", run: func(ctx context.Context, client clusterClient) any { return received(ctx, client.SSubscribe(ctx, "c")) }},
	{name: "Sync", run: func(ctx context.Context, client clusterClient) (panicked any) {
		defer func() { panicked = recover() }()
		client.Sync(ctx)
		return nil
	}},
	{name: "Wait", run: func(ctx context.Context, client clusterClient) any {
		return fateOf(client.Wait(ctx, 0, time.Millisecond).Err())
	}, ours: "refused", theirs: "sent",
		differs: "go-redis sends it on any connection, where it says nothing about the writes of the caller"},
	{name: "WaitAOF", run: func(ctx context.Context, client clusterClient) any {
		return fateOf(client.WaitAOF(ctx, 0, 0, time.Millisecond).Err())
	}, ours: "refused", theirs: "sent",
		differs: "go-redis sends it on any connection, where it says nothing about the writes of the caller"},
	{name: "Watch", run: func(ctx context.Context, client clusterClient) any {
		err := client.Watch(ctx, func(tx *redis.Tx) error {
			client.Set(ctx, "k", "changed", 0)
			_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { p.Set(ctx, "k", "mine", 0); return nil })
			return err
		}, "k")
		return results(client.Get(ctx, "k").Val(), err)
	}},
	{name: "Close", run: func(ctx context.Context, client clusterClient) any {
		return results(nil, client.Close(), errors.Is(client.Get(ctx, "k").Err(), redis.ErrClosed))
	}},
}

// The test calls each method in the table `methods` on both clients, which use the same real cluster.
func TestSized_ClusterClientSideBySide(t *testing.T) {
	withReplicas.Real(t, func(c *harness.Cluster) {
		// Each test case gets new clients, which reload the slot map only when the test case triggers a reload.
		options := func() *redis.ClusterOptions {
			return &redis.ClusterOptions{
				Addrs: c.Masters(), ClientName: "test", ReadTimeout: harness.Timeout, ClusterStateReloadInterval: time.Hour,
			}
		}
		for _, row := range methods {
			if row.name == "Monitor" && integration.Race() { // redis.MonitorCmd has a data race of its own
				continue
			}
			run := func(client clusterClient) any {
				defer client.Close()
				require.NoError(c.T, c.Client.FlushAll(c.Context()).Err())
				require.NoError(c.T, c.Client.Set(c.Context(), "k", "stored", 0).Err())
				if row.change != nil {
					return row.change(c, client)
				}
				return row.run(c.Context(), client)
			}
			theirs, ours := run(redis.NewClusterClient(options())), run(slotmesh.NewClusterClient(options()))
			assert.NotNil(c.T, ours, "%s observes nothing", row.name)
			if row.ours != nil || row.differs != "" {
				assert.Equal(c.T, row.ours, ours, "%s of slotmesh", row.name)
			}
			if row.differs == "" {
				assert.Equal(c.T, theirs, ours, row.name)
				continue
			}
			assert.Equal(c.T, row.theirs, theirs, "%s of go-redis", row.name)
			assert.NotEqual(c.T, theirs, ours, "%s does not differ any more: %s", row.name, row.differs)
		}
	})
}

// fateOf uses err to tell whether the client sent a command. It returns:
//   - "sent" if err is nil, or if an old server replied "unknown command"
//   - "refused" if the client rejected the command without sending it
//   - the error text in all other cases
func fateOf(err error) string {
	switch {
	case errors.Is(err, slotmesh.ErrUnsupported):
		return "refused"
	case err == nil, redis.HasErrorPrefix(err, "unknown command"):
		return "sent"
	}
	return err.Error()
}

// results formats the results of a method as a string, so that they can be compared.
func results(value any, err error, more ...any) string {
	return fmt.Sprintf("%v %v %v", value, err, more)
}

func autoPipelined(ctx context.Context) func(*redis.AutoPipeliner, error) string {
	return func(p *redis.AutoPipeliner, err error) string {
		if err != nil {
			return err.Error()
		}
		return results(p.Incr(ctx, "auto").Result())
	}
}

// visited returns the addresses of the nodes that a method such as ForEachMaster visits.
func visited(ctx context.Context, each func(context.Context, func(context.Context, *redis.Client) error) error) any {
	addrs := make(chan string, 100)
	err := each(ctx, func(ctx context.Context, node *redis.Client) error {
		addrs <- node.Options().Addr
		return node.Ping(ctx).Err()
	})
	close(addrs)
	var all []string
	for addr := range addrs {
		all = append(all, addr)
	}
	slices.Sort(all)
	return results(all, err)
}

// received returns the first reply on sub, which is the subscription confirmation.
func received(ctx context.Context, sub *redis.PubSub) any {
	defer sub.Close()
	message, err := sub.Receive(ctx)
	return results(message, err)
}

// countingHook counts commands and pipelines.
type countingHook struct{ n *atomic.Int32 }

func (countingHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h countingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { h.n.Add(1); return next(ctx, cmd) }
}

func (h countingHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { h.n.Add(1); return next(ctx, cmds) }
}

// If a client is created with the options of another client, it behaves like that client.
func TestOptionsRoundTrip(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client := c.Connect(func(o *slotmesh.Options) {
			o.ClientName, o.Username, o.Password = "me", "", "secret"
			o.ReadFrom, o.Retry.MaxRedirects, o.ReadTimeout = slotmesh.PreferReplica, -1, 7*time.Second
		})
		want := client.Options()
		require.Equal(c.T, "secret", want.Password)
		require.Equal(c.T, 7*time.Second, want.WriteTimeout)
		copied := slotmesh.NewClusterClient(want)
		defer copied.Close()
		require.NoError(c.T, copied.Set(c.Context(), "k", "v", 0).Err())
		got := copied.Options()
		want.Dialer, got.Dialer = nil, nil // functions cannot be compared
		require.Equal(c.T, want, got)
	})
}
