//go:build integration

package failures_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// One table of pops runs through every interface that can send them.

var jobsKey, counterKey = harness.KeyOn(0, "jobs"), harness.KeyOn(0, "counter")

// A popCase takes the first job of jobsKey, or the value of counterKey. The reply to its first command has what it has taken.
type popCase struct {
	cmds [][]any
	form popForm
}

type popForm int

const (
	popInPipeline popForm = iota
	popInTransaction
	popInWatch // the first command comes before the transaction
)

var (
	firstJob, trimJobs = []any{"lindex", jobsKey, 0}, []any{"ltrim", jobsKey, 1, -1}

	pops = map[string]popCase{
		"LPOP":                           {cmds: [][]any{{"lpop", jobsKey}}},
		"BLMOVE":                         {cmds: [][]any{{"blmove", jobsKey, harness.KeyOn(0, "taken"), "left", "left", 0}}},
		"SET with GET":                   {cmds: [][]any{{"set", counterKey, 0, "get"}}},
		"pop in a transaction":           {[][]any{{"lpop", jobsKey}, {"incr", harness.KeyOn(0, "count")}}, popInTransaction},
		"read and trim in a pipeline":    {cmds: [][]any{firstJob, trimJobs}},
		"read and trim in a transaction": {[][]any{firstJob, trimJobs}, popInTransaction},
		"GET and SET in a transaction":   {[][]any{{"get", counterKey}, {"set", counterKey, 0}}, popInTransaction},
		"Watch that only removes":        {[][]any{firstJob, trimJobs}, popInWatch},
		"script":                         {cmds: [][]any{{"eval", "return redis.call('lpop', KEYS[1])", 1, jobsKey}}},
		"script that reads and trims":    {cmds: [][]any{{"eval", "local job = redis.call('lindex', KEYS[1], 0) redis.call('ltrim', KEYS[1], 1, -1) return job", 1, jobsKey}}},
		"script that returns numbers":    {cmds: [][]any{{"eval", "return tonumber(redis.call('lpop', KEYS[1]))", 1, jobsKey}}},
	}
)

// A popSender sends the commands of a pop. It calls `stall` before the request that removes the data.
type popSender func(ctx context.Context, cmds []redis.Cmder, stall func()) error

// viaGoRedis sends pops with the methods that slotmesh and go-redis have in common.
func viaGoRedis(c redis.UniversalClient, form popForm) popSender {
	exec := func(ctx context.Context, p redis.Pipeliner, cmds []redis.Cmder) error {
		_ = p.BatchProcess(ctx, cmds...)
		_, err := p.Exec(ctx)
		return err
	}
	return func(ctx context.Context, cmds []redis.Cmder, stall func()) error {
		if form == popInWatch {
			return c.Watch(ctx, func(tx *redis.Tx) error {
				if err := tx.Process(ctx, cmds[0]); err != nil {
					return err
				}
				stall()
				return exec(ctx, tx.TxPipeline(), cmds[1:])
			}, jobsKey)
		}
		stall()
		switch {
		case form == popInTransaction:
			return exec(ctx, c.TxPipeline(), cmds)
		case len(cmds) > 1:
			return exec(ctx, c.Pipeline(), cmds)
		}
		return c.Process(ctx, cmds[0])
	}
}

// viaBatch sends pops with package batch, and retries what has failed.
func viaBatch(c *slotmesh.Client, form popForm) popSender {
	return func(ctx context.Context, cmds []redis.Cmder, stall func()) (err error) {
		var results *batch.Results
		stall()
		if form == popInTransaction {
			results, err = batch.Transactions(ctx, c, []string{jobsKey}, func(_ int, tx redis.Pipeliner) { _ = tx.BatchProcess(ctx, cmds...) })
		} else {
			results, err = batch.Do(ctx, c, cmds)
		}
		if err != nil {
			err = results.Retry(ctx, c)
		}
		return err
	}
}

var popInterfaces = map[string]func(c *harness.Cluster, form popForm) popSender{
	"client": func(c *harness.Cluster, form popForm) popSender { return viaGoRedis(c.Client, form) },
	"batch":  func(c *harness.Cluster, form popForm) popSender { return viaBatch(c.Client, form) },
	"batch with a hook": func(c *harness.Cluster, form popForm) popSender {
		c.Client.AddHook(suffixHook{})
		return viaBatch(c.Client, form)
	},
	"node client": func(c *harness.Cluster, form popForm) popSender { return viaGoRedis(masterOfJobs(c, c.Client), form) },
	"bridge": func(c *harness.Cluster, form popForm) popSender {
		bridge := redis.NewClient(c.Client.RedisOptions())
		c.T.Cleanup(func() { _ = bridge.Close() })
		return viaGoRedis(bridge, form)
	},
	"cluster bridge": func(c *harness.Cluster, form popForm) popSender {
		bridge := redis.NewClusterClient(c.Client.RedisClusterOptions())
		c.T.Cleanup(func() { _ = bridge.Close() })
		return viaGoRedis(bridge, form)
	},
}

// A taking runs a pop: see popSender.
type taking func(ctx context.Context, stall func()) (job any, err error)

// withPops runs a test for each pop and each interface. That pop has already taken "1", and will next take "2".
func withPops(t *testing.T, test func(c *harness.Cluster, p popCase, take taking)) {
	for via, connect := range popInterfaces {
		for name, p := range pops {
			if p.form == popInWatch && strings.HasPrefix(via, "batch") {
				continue
			}
			t.Run(via+"/"+name, func(t *testing.T) {
				harness.Embedded(t, func(c *harness.Cluster) {
					send := connect(c, p.form)
					take := func(ctx context.Context, stall func()) (any, error) {
						cmds := make([]redis.Cmder, len(p.cmds))
						for i, args := range p.cmds {
							cmds[i] = redis.NewCmd(ctx, slices.Clone(args)...)
						}
						err := send(ctx, cmds, stall)
						return fmt.Sprint(cmds[0].(*redis.Cmd).Val()), err
					}
					require.NoError(c.T, c.Client.RPush(c.Context(), jobsKey, 1, 2, 3, 4).Err())
					require.NoError(c.T, c.Client.Set(c.Context(), counterKey, 1, 0).Err())
					requireJob(c, "1")(take(c.Context(), func() {}))
					require.NoError(c.T, c.Client.Set(c.Context(), counterKey, 2, 0).Err())
					test(c, p, take)
				})
			})
		}
	}
}

func TestPopOutlastsItsDeadlineWhileItsNodeStalls(t *testing.T) {
	withPops(t, func(c *harness.Cluster, _ popCase, take taking) {
		requireJob(c, "2")(take(c.Within(250*time.Millisecond), func() { stallFirst(c, 2*time.Second) }))
	})
}

func TestCloseWaitsForTheReplyToAPop(t *testing.T) {
	withPops(t, func(c *harness.Cluster, p popCase, take taking) {
		c.Callers.Go(func() {
			requireJob(c, "2")(take(c.Context(), func() { stallFirst(c, time.Second) }))
			_, err := take(c.Context(), func() {})
			assert.ErrorContains(c.T, err, "closed")
			// A bridge passes on only the text of an error, and a Watch can fail with that of its closed connection.
			if !strings.Contains(c.T.Name(), "bridge") && p.form != popInWatch {
				assert.ErrorIs(c.T, err, redis.ErrClosed)
			}
		})
		synctest.Wait()
		c.Callers.Go(func() {
			began := time.Now()
			assert.ErrorIs(c.T, c.Client.GetEx(c.Context(), harness.KeyOn(0, "k"), time.Hour).Err(), slotmesh.ErrClosed)
			assert.Zero(c.T, time.Since(began), "another call does not wait")
		})
		synctest.Wait()
		require.NoError(c.T, c.Client.Close())
		c.Callers.Wait()
	})
}

func TestIdempotentHidesNoLostPop(t *testing.T) {
	withPops(t, func(c *harness.Cluster, p popCase, take taking) {
		_, err := take(slotmesh.Idempotent(c.Context()), func() {
			last := "exec"
			if p.form == popInPipeline {
				last = p.cmds[len(p.cmds)-1][0].(string)
			}
			c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: last}, Kind: clustertest.ResetReply})
		})
		require.Equal(c.T, slotmesh.Unknown, slotmesh.OutcomeOf(err), "%v", err)
		require.GreaterOrEqual(c.T, c.Client.LLen(c.Context(), jobsKey).Val(), int64(2), "the pop has not run twice")
	})
}
