//go:build integration

package deployments_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// A plannedFailover has a master, its replica and two Sentinels, in virtual time.
type plannedFailover struct {
	*clustertest.Cluster
	t         *testing.T
	old, next string
	client    *slotmesh.Client
}

func withPlannedFailover(t *testing.T, change func(*slotmesh.Options), test func(*testing.T, plannedFailover)) {
	integration.RequireEmbedded(t)
	synctest.Test(t, func(t *testing.T) {
		servers := clustertest.Start(t, clustertest.Config{Sentinels: 2, Replicas: 1, InMemory: true})
		p := plannedFailover{servers, t, servers.Addrs()[0], servers.Addrs()[1], servers.Client(t, change)}
		require.NoError(t, p.client.Set(t.Context(), "k", "before", 0).Err())
		synctest.Wait()
		test(t, p)
	})
}

func defaults(*slotmesh.Options) {}

// announce lets a Sentinel publish an event about a master. The embedded Sentinels promote at once, so the event comes
// in place of the reply to the next PING of the subscription.
func (p plannedFailover) announce(sentinel int, event, name, master string) {
	text := "master " + name + " " + strings.Replace(master, ":", " ", 1)
	if strings.HasSuffix(event, "-slave") {
		text = strings.Replace(text, "master", "slave "+p.next+" "+strings.Replace(p.next, ":", " ", 1)+" @", 1)
	}
	fault := p.Fault(clustertest.Fault{
		Match: clustertest.Selector{Addr: p.Sentinels()[sentinel], Command: "ping"}, Kind: clustertest.Answer,
		Reply: fmt.Sprintf(">3\r\n$7\r\nmessage\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", len(event), event, len(text), text),
	})
	for fault.Hits() == 0 {
		time.Sleep(time.Millisecond)
	}
	synctest.Wait()
}

func (p plannedFailover) begin() { p.announce(0, "+selected-slave", "mymaster", p.old) }

// commandsAt returns the names of the commands that the server has received since the given time.
func commandsAt(t *testing.T, servers *clustertest.Cluster, addr string, since time.Time) (names []string) {
	all, err := servers.Commands(addr)
	require.NoError(t, err)
	for _, c := range all {
		if !c.At.Before(since) {
			names = append(names, strings.ToLower(c.Args[0]))
		}
	}
	return names
}

// timed returns how long a call has taken, and its error.
func timed(call func() error) (time.Duration, error) {
	begun := time.Now()
	err := call()
	return time.Since(begun), err
}

func TestWritesWaitForAnAnnouncedFailover(t *testing.T) {
	for name, change := range map[string]func(*slotmesh.Options){
		"defaults":   defaults,
		"no retries": func(o *slotmesh.Options) { o.Retry.MaxRetries = -1 },
		"cache":      func(o *slotmesh.Options) { o.Cache = &slotmesh.CacheOptions{} },
	} {
		t.Run(name, func(t *testing.T) { withPlannedFailover(t, change, writeDuringPlannedFailover) })
	}
}

func writeDuringPlannedFailover(t *testing.T, p plannedFailover) {
	const promotion = 2500 * time.Millisecond
	ctx, c := within(t), p.client
	require.NoError(t, c.RPush(ctx, "jobs", "job").Err())
	watch := func(key string, first func()) error {
		return c.Watch(ctx, func(tx *redis.Tx) error {
			first()
			_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Incr(ctx, key).Err() })
			return err
		}, key)
	}
	announced := make(chan struct{})
	var writers sync.WaitGroup
	writers.Go(func() {
		assert.Equal(t, redis.TxFailedErr, watch("open watch", func() { <-announced }))
		assert.NoError(t, watch("open watch", func() {}))
	})
	p.begin()
	begun := time.Now()
	close(announced)

	writes := map[string]func(key string) error{
		"command":             func(key string) error { return c.Incr(ctx, key).Err() },
		"without a deadline":  func(key string) error { return c.Incr(context.Background(), key).Err() },
		"idempotent":          func(key string) error { return c.Set(slotmesh.Idempotent(ctx), key, 1, 0).Err() },
		"script":              func(key string) error { return c.Eval(ctx, "return redis.call('incr', KEYS[1])", []string{key}).Err() },
		"script without keys": func(key string) error { return c.Eval(ctx, "return redis.call('incr', ARGV[1])", nil, key).Err() },
		"watch":               func(key string) error { return watch(key, func() {}) },
		"pipeline": func(key string) error {
			_, err := c.Pipelined(ctx, func(p redis.Pipeliner) error { p.Exists(ctx, key); return p.Incr(ctx, key).Err() })
			return err
		},
		"transaction": func(key string) error {
			_, err := c.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Incr(ctx, key).Err() })
			return err
		},
		"batch with a time to live": func(key string) error {
			_, err := batch.MSetEx(ctx, c, []batch.Pair{{Key: "{" + key + "}", Value: "1"}, {Key: key, Value: "1"}}, time.Hour)
			return err
		},
		"batch": func(key string) error {
			_, err := batch.MSet(ctx, c, []batch.Pair{{Key: key, Value: "1"}, {Key: "other", Value: "1"}})
			return err
		},
	}
	for key, write := range writes {
		writers.Go(func() { assert.NoError(t, write(key), key) })
	}
	writers.Go(func() { assert.Equal(t, []string{"jobs", "job"}, c.BLPop(ctx, 0, "jobs").Val()) })

	require.Equal(t, "before", c.Get(ctx, "k").Val())
	require.NoError(t, c.Publish(ctx, "news", "for the subscribers of the old master").Err())
	require.NoError(t, c.Ping(ctx).Err())
	require.Zero(t, time.Since(begun), "these go on")

	time.Sleep(promotion)
	for _, name := range commandsAt(t, p.Cluster, p.old, begun) {
		require.NotContains(t, []string{"incr", "set", "mset", "eval", "exec", "blpop"}, name)
	}
	require.NoError(t, p.Promote(ctx, p.next))
	writers.Wait()
	require.Less(t, time.Since(begun), promotion+200*time.Millisecond)
	for key := range writes {
		require.Equal(t, "1", c.Get(ctx, key).Val(), key)
	}
	require.Equal(t, "1", c.Get(ctx, "open watch").Val())

	require.NoError(t, p.Promote(ctx, p.old))
	synctest.Wait()
	took, err := timed(func() error { return c.Incr(ctx, "command").Err() })
	require.NoError(t, err)
	require.Less(t, took, 100*time.Millisecond, "the old hold has ended")
}

func TestHeldWritesReachTheNewMasterAfterTheSubscribers(t *testing.T) {
	for name, c := range map[string]struct {
		own         bool
		delay, wait time.Duration // of the subscription, and of the write
	}{
		"of another client": {false, 80 * time.Millisecond, 100 * time.Millisecond},
		"its own":           {true, 300 * time.Millisecond, 300 * time.Millisecond},
		"unless they hang":  {true, time.Second, 500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			withPlannedFailover(t, defaults, func(t *testing.T, p plannedFailover) {
				ctx, subscriber := t.Context(), p.client
				p.begin()
				if !c.own {
					subscriber = p.Client(t, defaults)
				}
				defer subscriber.Subscribe(ctx, "changes").Close()
				slow := p.Hold(clustertest.Selector{Addr: p.next, Command: "subscribe"})
				time.AfterFunc(time.Second, func() { assert.NoError(t, p.Promote(ctx, p.next)) })
				time.AfterFunc(time.Second+c.delay, slow.Release)
				begun := time.Now()
				received, err := p.client.Eval(ctx, "return redis.call('publish', 'changes', 'row')", nil).Bool()
				require.NoError(t, err)
				require.Equal(t, c.delay <= c.wait, received)
				require.Equal(t, time.Second+c.wait, time.Since(begun))
			})
		})
	}
}

func TestNoWriteWaitsWithDisableWriteHold(t *testing.T) {
	withPlannedFailover(t, func(o *slotmesh.Options) { o.DisableWriteHold = true }, func(t *testing.T, p plannedFailover) {
		writeTo := func(master string) {
			begun := time.Now()
			require.Equal(t, "before", p.client.GetEx(t.Context(), "k", time.Hour).Val())
			require.NoError(t, p.client.Watch(t.Context(), func(*redis.Tx) error { return nil }, "k"))
			require.Zero(t, time.Since(begun))
			require.Subset(t, commandsAt(t, p.Cluster, master, begun), []string{"getex", "watch"})
		}
		require.NoError(t, p.client.Watch(t.Context(), func(*redis.Tx) error { return nil }, "k"))
		p.begin()
		writeTo(p.old)
		require.NoError(t, p.Promote(t.Context(), p.next))
		synctest.Wait()
		writeTo(p.next)
	})
}

// A lost lock or value costs only a query, but after a lost deletion an old row would return.
func TestOnlyInvalidateOfALoaderWaitsForAFailover(t *testing.T) {
	withPlannedFailover(t, defaults, func(t *testing.T, p plannedFailover) {
		loader, err := slotmesh.NewLoader(p.client, slotmesh.LoaderOptions[string, int]{
			Key: func(id string) string { return "row:" + id }, TTL: time.Hour, RequireCache: true,
			Load: func(_ context.Context, ids []string) (map[string]int, error) { return map[string]int{ids[0]: 1}, nil },
		})
		require.NoError(t, err)
		p.begin()
		took, err := timed(func() error { _, _, err := loader.GetOne(t.Context(), "1"); return err })
		require.NoError(t, err)
		require.Zero(t, took)
		synctest.Wait()
		require.EqualValues(t, 1, p.client.Exists(t.Context(), "row:1").Val())

		time.AfterFunc(time.Second, func() { assert.NoError(t, p.Promote(t.Context(), p.next)) })
		took, err = timed(func() error { return loader.Invalidate(t.Context(), "1") })
		require.NoError(t, err)
		require.GreaterOrEqual(t, took, time.Second)
	})
}

func TestHeldWriteWhoseTimeEndsIsNotExecuted(t *testing.T) {
	withPlannedFailover(t, func(o *slotmesh.Options) { o.Limits.Waiting = 2 }, func(t *testing.T, p plannedFailover) {
		const limit = 200 * time.Millisecond
		p.begin()
		short, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		var callers sync.WaitGroup
		for ctx, cause := range map[context.Context]string{short: "deadline exceeded", slotmesh.WithMaxWait(t.Context(), limit): "gave up waiting"} {
			callers.Go(func() {
				took, err := timed(func() error { return p.client.Set(ctx, "k", "held", 0).Err() })
				assert.Equal(t, limit, took)
				assert.Equal(t, slotmesh.NotExecuted, slotmesh.OutcomeOf(err))
				assert.ErrorContains(t, err, cause)
				assert.ErrorContains(t, err, "waited 200ms for the failover of "+p.old)
				assert.ErrorContains(t, err, "a Sentinel is replacing the master")
			})
		}
		synctest.Wait()
		err := p.client.Set(t.Context(), "k", "one too many", 0).Err()
		require.ErrorContains(t, err, "Limits.Waiting")
		require.Equal(t, slotmesh.NotExecuted, slotmesh.OutcomeOf(err))
		callers.Wait()
		require.Equal(t, "before", p.client.Get(t.Context(), "k").Val())

		time.AfterFunc(limit, func() { _ = p.client.Close() })
		took, err := timed(func() error { return p.client.Set(t.Context(), "k", "closed", 0).Err() })
		require.ErrorIs(t, err, redis.ErrClosed)
		require.Equal(t, limit, took)
	})
}

func TestHoldEndsWithoutANewMaster(t *testing.T) {
	abort := func(sentinel int, event, name string) func(plannedFailover) {
		return func(p plannedFailover) { p.announce(sentinel, event, name, p.old) }
	}
	for name, c := range map[string]struct {
		event  func(plannedFailover)
		atOnce bool
	}{
		"the replica times out":       {abort(0, "-failover-abort-slave-timeout", "mymaster"), true},
		"the master times out":        {abort(0, "-failover-abort-master-timeout", "mymaster"), true},
		"SENTINEL RESET":              {abort(0, "+reset-master", "mymaster"), true},
		"SENTINEL REMOVE":             {abort(0, "-monitor", "mymaster"), true},
		"a reset of another master":   {abort(0, "+reset-master", "other"), false},
		"a reset of another Sentinel": {abort(1, "+reset-master", "mymaster"), false},
		"the Sentinel dies":           {func(p plannedFailover) { require.NoError(p.t, p.Kill(p.Sentinels()[0])) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			withPlannedFailover(t, defaults, func(t *testing.T, p plannedFailover) {
				p.begin()
				want, written := time.Now().Add(3*time.Second), make(chan time.Time)
				go func() {
					assert.NoError(t, p.client.Set(t.Context(), "k", "after", 0).Err())
					written <- time.Now()
				}()
				c.event(p)
				if c.atOnce {
					want = time.Now()
				}
				require.WithinDuration(t, want, <-written, 5*time.Millisecond)
			})
		})
	}
}

// The event proves that the old master would lose the writes, however long the client needs to confirm the new one.
func TestPromotionRenewsTheHold(t *testing.T) {
	withPlannedFailover(t, defaults, func(t *testing.T, p plannedFailover) {
		p.begin()
		p.announce(0, "+promoted-slave", "mymaster", p.old)
		took, err := timed(func() error { return p.client.Incr(t.Context(), "n").Err() })
		require.NoError(t, err)
		require.InDelta(t, 3*time.Second, took, float64(5*time.Millisecond))
	})
}

func TestFailoverOfAnotherMasterHoldsNoWrite(t *testing.T) {
	withPlannedFailover(t, defaults, func(t *testing.T, p plannedFailover) {
		p.announce(0, "+selected-slave", "other", p.old)
		p.announce(0, "+selected-slave", "mymaster", p.next) // from a Sentinel that has missed the last failover
		took, err := timed(func() error { return p.client.Incr(t.Context(), "n").Err() })
		require.NoError(t, err)
		require.Zero(t, took)
	})
}

// A Sentinel also announces its choice after a crash, which a client with calls has noticed by then.
func TestAnnouncementDoesNotDelayTheRecoveryFromACrash(t *testing.T) {
	var took []time.Duration
	for _, announces := range []bool{false, true} {
		withPlannedFailover(t, defaults, func(t *testing.T, p plannedFailover) {
			require.NoError(t, p.Kill(p.old))
			require.Error(t, p.client.Ping(t.Context()).Err())
			if announces {
				p.begin()
			}
			time.AfterFunc(time.Second, func() { assert.NoError(t, p.Promote(t.Context(), p.next)) })
			d, err := timed(func() error { return p.client.Incr(within(t), "n").Err() })
			require.NoError(t, err)
			took = append(took, d)
		})
	}
	require.Equal(t, slices.Min(took), took[1])
}
