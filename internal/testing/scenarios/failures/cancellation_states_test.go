//go:build integration

package failures_test

import (
	"context"
	"errors"
	"fmt"
	"testing/synctest"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// state describes a situation in which the context of a call may end.
type state struct {
	slowRetries bool                                                  // the backoff before each retry is one minute
	cold        bool                                                  // the client has no open connection yet
	before      func(c *harness.Cluster)                              // runs before the call
	call        func(ctx context.Context, c *harness.Cluster) []error // makes the call under test and returns its errors, which must be context errors
	after       func(c *harness.Cluster)                              // starts other calls, which queue up behind the call under test
	end         func(c *harness.Cluster)                              // lets the other calls continue
	check       func(c *harness.Cluster)                              // checks the result when all other calls have succeeded
	want        routing.Outcome
}

func pause(c *harness.Cluster, i int)  { require.NoError(c.T, c.Pause(c.Masters()[i])) }
func resume(c *harness.Cluster, i int) { require.NoError(c.T, c.Resume(c.Masters()[i])) }

func holdDials(c *harness.Cluster)    { c.Network.HoldDials() }
func releaseDials(c *harness.Cluster) { c.Network.ReleaseDials() }

func pauseFirst(c *harness.Cluster) { pause(c, 0) }

func resumeFirst(c *harness.Cluster) { resume(c, 0) }

func readFirst(c *harness.Cluster) { c.StartReads(0) }

func pauseAndRead(c *harness.Cluster) {
	pause(c, 0)
	c.StartReads(0)
}

func cutOff(c *harness.Cluster) {
	require.NoError(c.T, c.Faults.Cut(c.Masters()[0], clustertest.Clients))
}

func heal(c *harness.Cluster) {
	require.NoError(c.T, c.Faults.Heal(c.Masters()[0], clustertest.Clients))
}

func pauseAll(c *harness.Cluster) {
	for i := range c.Masters() {
		pause(c, i)
	}
}

func resumeAll(c *harness.Cluster) {
	for i := range c.Masters() {
		resume(c, i)
	}
}

// fillBuffers makes other callers write more data to the first node than the network buffers can hold.
func fillBuffers(c *harness.Cluster) {
	for i := range 3 {
		c.StartCall(func(ctx context.Context) error {
			return c.Client.Set(ctx, harness.KeyOn(0, fmt.Sprint("large", i)), harness.LargeValue, 0).Err()
		})
	}
}

func pauseAndFillBuffers(c *harness.Cluster) {
	pause(c, 0)
	fillBuffers(c)
}

func cutOffAndFillBuffers(c *harness.Cluster) {
	cutOff(c)
	fillBuffers(c)
}

func get(ctx context.Context, c *harness.Cluster) []error { return []error{c.Read(ctx, 0, 0)} }

func incr(ctx context.Context, c *harness.Cluster) []error {
	return []error{c.Client.Incr(ctx, harness.KeyOn(0, "n")).Err()}
}

func setLarge(ctx context.Context, c *harness.Cluster) []error {
	return []error{c.Client.Set(ctx, harness.KeyOn(0, "mine"), harness.LargeValue, 0).Err()}
}

// pop waits for an element of a list on the first node.
func pop(ctx context.Context, c *harness.Cluster) []error {
	return []error{c.Client.BLPop(ctx, 0, harness.KeyOn(0, "list")).Err()}
}

// push adds n elements to the list, so that n calls of the function `pop` return.
func push(n int) func(c *harness.Cluster) {
	return func(c *harness.Cluster) {
		for range n {
			require.NoError(c.T, c.Client.RPush(c.T.Context(), harness.KeyOn(0, "list"), "x").Err())
		}
	}
}

// poppers returns a function that starts n BLPOP calls, which all block.
func poppers(n int) func(c *harness.Cluster) {
	return func(c *harness.Cluster) {
		for range n {
			c.StartCall(func(ctx context.Context) error { return errors.Join(pop(ctx, c)...) })
		}
	}
}

func errs(cmds []redis.Cmder) (all []error) {
	for _, cmd := range cmds {
		all = append(all, cmd.Err())
	}
	return all
}

// incrs returns a pipeline with two INCRs for each of the given nodes.
func incrs(nodes ...int) func(p redis.Pipeliner) error {
	return func(p redis.Pipeliner) error {
		for _, i := range nodes {
			p.Incr(context.Background(), harness.KeyOn(i, "n"))
			p.Incr(context.Background(), harness.KeyOn(i, "m"))
		}
		return nil
	}
}

func pipeline(ctx context.Context, c *harness.Cluster) []error {
	cmds, _ := c.Client.Pipelined(ctx, incrs(0))
	return errs(cmds)
}

func transaction(ctx context.Context, c *harness.Cluster) []error {
	cmds, _ := c.Client.TxPipelined(ctx, incrs(0))
	return errs(cmds)
}

// wide sends a pipeline with commands for all three nodes. It checks that the commands for the second
// and third node succeed. It returns the errors of the first node's commands, followed by the error of the pipeline.
func wide(ctx context.Context, c *harness.Cluster) []error {
	cmds, err := c.Client.Pipelined(ctx, incrs(2, 0, 1))
	for _, i := range []int{0, 1, 4, 5} {
		if cmds[i].Err() != nil {
			c.T.Errorf("another node answers: %v", cmds[i])
		}
	}
	return append(errs(cmds[2:4]), err)
}

// mget reads keys from all nodes in one batch. The parameter `fail` is the number of keys that must fail.
func mget(fail int) func(ctx context.Context, c *harness.Cluster) []error {
	return func(ctx context.Context, c *harness.Cluster) []error {
		keys := []string{harness.KeyOn(1, "0"), harness.KeyOn(0, "0"), harness.KeyOn(0, "1"), harness.KeyOn(2, "0")}
		values, err := batch.MGet(ctx, c.Client, keys)
		failed := []error{err}
		for i, key := range keys {
			if values.Err(i) != nil {
				failed = append(failed, values.Err(i))
			} else if got, _ := values.At(i); got != key {
				c.T.Errorf("MGET %s: got %q", key, got)
			}
		}
		if len(failed) != 1+fail {
			c.T.Errorf("want %d keys that fail, got %d", fail, len(failed)-1)
		}
		return failed
	}
}

// isUnset returns a check that the given keys do not exist on the first node.
func isUnset(names ...string) func(c *harness.Cluster) {
	return func(c *harness.Cluster) {
		for _, name := range names {
			require.Equal(c.T, redis.Nil, c.Client.Get(c.T.Context(), harness.KeyOn(0, name)).Err(), name)
		}
	}
}

// isSet checks that a key has the wanted value, although the call that wrote it was cancelled. The write still runs,
// because the client always finishes sending a request that it has begun to send.
func isSet(name, want string) func(c *harness.Cluster) {
	return func(c *harness.Cluster) {
		got, err := c.Client.Get(c.T.Context(), harness.KeyOn(0, name)).Result()
		require.NoError(c.T, err)
		require.True(c.T, want == got, "%d bytes", len(got))
	}
}

// answer makes the first node answer each call of a command with an error.
func answer(command, text string) func(c *harness.Cluster) {
	return func(c *harness.Cluster) {
		c.AnswerAll(clustertest.Selector{Addr: c.Masters()[0], Command: command}, text)
	}
}

var held *clustertest.ActiveHold // the hold on the delayed request; shared by the callbacks in `states`

var states = map[string]state{
	"queued":               {before: pauseAndFillBuffers, call: incr, after: readFirst, end: resumeFirst, check: isUnset("n"), want: routing.NotExecuted},
	"queued, a read":       {before: pauseAndFillBuffers, call: get, after: readFirst, end: resumeFirst, want: routing.NotExecuted},
	"queued, large":        {before: pauseAndFillBuffers, call: setLarge, after: readFirst, end: resumeFirst, check: isUnset("mine"), want: routing.NotExecuted},
	"queued, pipeline":     {before: pauseAndFillBuffers, call: pipeline, after: readFirst, end: resumeFirst, check: isUnset("n", "m"), want: routing.NotExecuted},
	"queued, transaction":  {before: pauseAndFillBuffers, call: transaction, after: readFirst, end: resumeFirst, check: isUnset("n", "m"), want: routing.NotExecuted},
	"queued, cut off":      {before: cutOffAndFillBuffers, call: incr, after: readFirst, end: heal, check: isUnset("n"), want: routing.NotExecuted},
	"writing":              {before: pauseFirst, call: setLarge, after: readFirst, end: resumeFirst, check: isSet("mine", harness.LargeValue)},
	"writing, others read": {before: func(c *harness.Cluster) { openForReadsAndWrites(c); pauseAndRead(c) }, call: setLarge, after: readFirst, end: resumeFirst, check: isSet("mine", harness.LargeValue)},
	"reading":              {before: pauseFirst, call: get, end: resumeFirst},
	"reading, a write":     {before: pauseFirst, call: incr, end: resumeFirst, check: isSet("n", "1")},
	"reading for others":   {before: pauseFirst, call: get, after: readFirst, end: resumeFirst},
	"read for by others":   {before: pauseAndRead, call: get, after: readFirst, end: resumeFirst},
	"behind a write that is held": {
		before: func(c *harness.Cluster) {
			held = c.Faults.Hold(clustertest.Selector{Addr: c.Masters()[0], Command: "incr"})
			c.StartCall(func(ctx context.Context) error { return c.Client.Incr(ctx, harness.KeyOn(0, "n")).Err() })
		},
		call: func(ctx context.Context, c *harness.Cluster) []error {
			return []error{c.Client.Append(ctx, harness.KeyOn(0, "mine"), "x").Err()}
		},
		after: readFirst, end: func(*harness.Cluster) { held.Release() }, check: isSet("mine", "x"),
	},
	"pipeline":                    {before: pauseFirst, call: pipeline, after: readFirst, end: resumeFirst, check: isSet("n", "1")},
	"transaction":                 {before: pauseFirst, call: transaction, after: readFirst, end: resumeFirst, check: isSet("n", "1")},
	"pipeline over several nodes": {before: pauseFirst, call: wide, after: readFirst, end: resumeFirst},
	"batch":                       {before: pauseFirst, call: mget(2), after: readFirst, end: resumeFirst},
	"MGET": {before: pauseFirst, after: readFirst, end: resumeFirst, call: func(ctx context.Context, c *harness.Cluster) []error {
		return []error{c.Client.MGet(ctx, harness.KeyOn(1, "0"), harness.KeyOn(0, "0")).Err()}
	}},
	"BLPOP":                            {call: pop, after: poppers(2), end: push(2), want: routing.NotExecuted},
	"BLPOP on a connection of its own": {before: poppers(3), call: pop, after: poppers(1), end: push(4), want: routing.NotExecuted},
	"BLPOP, many":                      {before: poppers(manyPoppers), call: pop, end: push(manyPoppers), want: routing.NotExecuted},
	"connecting":                       {cold: true, before: holdDials, call: get, end: releaseDials, want: routing.NotExecuted},
	"connecting, with others": {
		cold: true, before: func(c *harness.Cluster) { c.Network.HoldDials(); c.StartReads(0) },
		call: incr, after: readFirst, end: releaseDials, check: isUnset("n"), want: routing.NotExecuted,
	},
	"connecting, handshake": {cold: true, before: pauseAndRead, call: incr, after: readFirst, end: resumeFirst, check: isUnset("n"), want: routing.NotExecuted},
	"connecting, BLPOP": {
		before: func(c *harness.Cluster) {
			for range 2 { // a pop that can be cancelled would free its connection after each step, just as the context ends
				c.StartCall(func(ctx context.Context) error { return errors.Join(pop(context.WithoutCancel(ctx), c)...) })
			}
			c.Network.HoldDials()
		},
		call: pop, end: func(c *harness.Cluster) { c.Network.ReleaseDials(); push(2)(c) }, want: routing.NotExecuted,
	},
	"connecting, batch": {
		cold: true, before: holdDials, end: releaseDials, want: routing.NotExecuted, call: mget(4),
	},
	"backing off":           {slowRetries: true, before: answer("get", harness.Loading), call: get, want: routing.NotExecuted},
	"backing off, a write":  {slowRetries: true, before: answer("incr", harness.ClusterDown), call: incr, want: routing.NotExecuted},
	"backing off, pipeline": {slowRetries: true, before: answer("incr", harness.Loading), call: pipeline, want: routing.NotExecuted},
	"backing off, and it may have run": {
		slowRetries: true, call: func(ctx context.Context, c *harness.Cluster) []error { return incr(slotmesh.Idempotent(ctx), c) },
		before: func(c *harness.Cluster) {
			c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "incr"}, Kind: clustertest.ResetReply})
		},
		check: isSet("n", "1"),
	},
	"redirected by ASK": {
		before: func(c *harness.Cluster) {
			require.NoError(c.T, c.BeginMigration(c.T.Context(), 0, c.Masters()[1]))
			pause(c, 1)
		},
		call: incr, end: func(c *harness.Cluster) { resume(c, 1) },
	},
	"asking about an unknown command": {
		before: pauseAll, end: resumeAll, want: routing.NotExecuted,
		call: func(ctx context.Context, c *harness.Cluster) []error {
			return []error{c.Client.Do(ctx, "module.command", harness.KeyOn(0, "0")).Err()}
		},
	},
}

// openForReadsAndWrites lets a read and a write overlap, so that each has a connection from then on.
func openForReadsAndWrites(c *harness.Cluster) {
	read := c.Faults.Hold(clustertest.Selector{Command: "exists"})
	c.StartCall(func(ctx context.Context) error { return c.Client.Exists(ctx, harness.KeyOn(0, "absent")).Err() })
	require.NoError(c.T, c.Client.Del(c.Context(), harness.KeyOn(0, "absent")).Err())
	read.Release()
	synctest.Wait()
}
