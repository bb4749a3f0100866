//go:build integration

package failures_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// A program is a list of writes, each with a reply of one line. The arguments of the type int are the numbers of its keys.
type program [][]any

// The keys 0 to 2 are sets, and the others are strings.
const programKeys = 5

func randomProgram(random *rand.Rand) (p program) {
	set, text := func() int { return random.IntN(3) }, func() int { return 3 + random.IntN(2) }
	for n := range 2 + random.IntN(5) {
		value := fmt.Sprint("v", n)
		choices := program{
			{"sadd", set(), value}, {"sadd", set(), value}, {"del", set()}, {"del", set(), text()}, {"srem", set(), "old"},
			{"sunionstore", set(), set(), set()}, {"sdiffstore", set(), set(), set()}, {"smove", set(), set(), "old"},
			{"set", text(), value}, {"mset", 3, value, 4, value}, {"append", text(), value}, {"copy", 3, 4, "replace"},
		}
		p = append(p, choices[random.IntN(len(choices))])
	}
	return p
}

// A cutRig runs programs on keys of their own.
type cutRig struct {
	*harness.Cluster
	runs  int
	lines atomic.Int64 // how many more replies arrive before the connection ends; negative: all
}

func (r *cutRig) key(n int) string { return harness.KeyOn(0, fmt.Sprint(r.runs, ":", n)) }

func (r *cutRig) commands(p program) (cmds []redis.Cmder) {
	for _, args := range p {
		args = slices.Clone(args)
		for i, arg := range args {
			if n, isKey := arg.(int); isKey {
				args[i] = r.key(n)
			}
		}
		cmds = append(cmds, redis.NewCmd(r.T.Context(), args...))
	}
	return cmds
}

// dataAfter fills new keys, lets `run` send p, and returns what they then hold.
func (r *cutRig) dataAfter(p program, run func([]redis.Cmder)) (data []string) {
	ctx := r.T.Context()
	r.runs++
	r.plainly(r.commands(program{{"sadd", 0, "old", "older"}, {"sadd", 1, "other"}, {"set", 3, "old"}}))
	run(r.commands(p))
	for n := range programKeys {
		members := r.Client.SMembers(ctx, r.key(n)).Val()
		slices.Sort(members)
		data = append(data, fmt.Sprint(members, r.Client.Get(ctx, r.key(n)).Val()))
	}
	return data
}

func (r *cutRig) plainly(cmds []redis.Cmder) {
	require.NoError(r.T, inPipeline(r.T.Context(), r.Client, cmds))
}

func inPipeline(ctx context.Context, c *slotmesh.Client, cmds []redis.Cmder) error {
	p := c.Pipeline()
	_ = p.BatchProcess(ctx, cmds...)
	_, err := p.Exec(ctx)
	return err
}

// isIdempotent reports whether p leaves the same data if it starts again after any of its commands.
func (r *cutRig) isIdempotent(p program, want []string) bool {
	for n := range p {
		if !slices.Equal(want, r.dataAfter(slices.Concat(p[:n+1], p), r.plainly)) {
			return false
		}
	}
	return true
}

type lineCutConn struct {
	net.Conn
	lines *atomic.Int64
	ended bool
}

func (c *lineCutConn) Read(p []byte) (int, error) {
	if c.ended {
		return 0, io.EOF
	}
	n, err := c.Conn.Read(p)
	kept := 0
	for line := range bytes.Lines(p[:n]) {
		if c.lines.Add(-1) == -1 {
			time.Sleep(time.Millisecond) // in virtual time, the node runs all that it has got
			c.ended = true
			return kept, io.EOF
		}
		kept += len(line)
	}
	return n, err
}

// The node runs all commands, and the client gets their replies only up to some position. A program that may start again at any
// point must then leave the data of one run, or say that it has failed.
func TestSized_IdempotentCallLeavesTheDataOfOneRunWhereverItsRepliesEnd(t *testing.T) {
	inRounds := func(ctx context.Context, c *slotmesh.Client, cmds []redis.Cmder) error {
		_, err := batch.Do(ctx, c, cmds, batch.WithLimits(batch.Limits{Keys: 2}))
		return err
	}
	for name, way := range map[string]struct {
		send   func(ctx context.Context, c *slotmesh.Client, cmds []redis.Cmder) error
		hooked bool
	}{
		"pipeline":           {send: inPipeline},
		"rounds of a batch":  {send: inRounds},
		"rounds with a hook": {send: inRounds, hooked: true},
		"Retry": {send: func(ctx context.Context, c *slotmesh.Client, cmds []redis.Cmder) error {
			results, _ := batch.Do(context.Background(), c, cmds)
			return results.Retry(ctx, c)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(testseed.First(t), 0))
			programs := []program{
				{{"sadd", 2, "a"}, {"sadd", 2, "b"}, {"sunionstore", 0, 2}, {"del", 2}},
				{{"del", 3}, {"append", 3, "a"}, {"append", 3, "b"}},
			}
			for range integration.Size(15, 200) {
				programs = append(programs, randomProgram(random))
			}
			harness.Embedded(t, func(c *harness.Cluster) {
				r := &cutRig{Cluster: c}
				r.lines.Store(-1)
				client := c.Connect(func(o *slotmesh.Options) {
					o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
						nc, err := c.Dialer(ctx, network, addr)
						return &lineCutConn{Conn: nc, lines: &r.lines}, err
					}
				})
				if way.hooked {
					client.AddHook(suffixHook{})
				}
				outcomes := map[slotmesh.Outcome]int{}
				for _, p := range programs {
					want := r.dataAfter(p, r.plainly)
					if !r.isIdempotent(p, want) {
						continue
					}
					for replies := range p {
						var err error
						got := r.dataAfter(p, func(cmds []redis.Cmder) {
							require.NoError(c.T, inPipeline(c.T.Context(), client, r.commands(program{{"del", 9}, {"del", 9}}))) // opens the connection
							require.NoError(c.T, client.Do(c.T.Context(), "del", r.key(9)).Err())
							time.Sleep(10 * time.Millisecond)
							r.lines.Store(int64(replies))
							err = way.send(slotmesh.Idempotent(c.T.Context()), client, cmds)
							require.Negative(c.T, r.lines.Load(), "a reply was lost")
						})
						outcomes[slotmesh.OutcomeOf(err)]++
						if replies == 0 || name == "pipeline" {
							require.NoError(c.T, err, "%v can be repeated as a whole", p)
						}
						if err == nil || name == "pipeline" || name == "Retry" { // after a failure, a batch skips its later rounds
							require.Equal(c.T, want, got, "%v with %d replies: %v", p, replies, err)
						}
					}
				}
				require.Zero(c.T, outcomes[slotmesh.NotExecuted])
				require.Equal(c.T, name != "pipeline", outcomes[slotmesh.Unknown] > 0, "what has run in an earlier round is not sent again")
				require.Greater(c.T, outcomes[slotmesh.Done], outcomes[slotmesh.Unknown])
			})
		})
	}
}
