//go:build integration

package deployments_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// A stallingConn sometimes stops receiving, for longer than a reply may take before the client counts it as late.
type stallingConn struct{ net.Conn }

func (c stallingConn) Read(p []byte) (int, error) {
	if rand.N(500) == 0 {
		time.Sleep(150 * time.Millisecond)
	}
	return c.Conn.Read(p)
}

// A shift is the work of one new client, whose connections still have small buffers at the servers.
type shift struct {
	*slotmesh.Client
	t       *testing.T
	takeJob *redis.Script // not a global variable, because NewScript panics in strict FIPS mode
	queues  []string
	taken   atomic.Int64
}

// note counts the job in the result of cmd, and reports whether there is one. A job begins with the name of its queue.
func (s *shift) note(queue string, cmd *redis.Cmd) bool {
	if err := cmd.Err(); err != redis.Nil {
		assert.NoError(s.t, err)
	}
	job, isJob := cmd.Val().(string)
	if isJob && assert.True(s.t, strings.HasPrefix(job, queue+" "), "the job is from another queue") {
		s.taken.Add(1)
	}
	return isJob
}

func (s *shift) takeSingly(ctx context.Context) {
	var workers atomic.Int32
	atOnce(2*len(s.queues), func() {
		n := int(workers.Add(1))
		queue := s.queues[n/2%len(s.queues)]
		for hasMore := true; hasMore; {
			if rand.N(50) == 0 { // an error makes the client send a marker
				assert.Error(s.t, s.Eval(ctx, "return redis.error_reply('ERR no')", []string{queue}).Err())
			}
			if n%2 == 0 {
				hasMore = s.note(queue, s.Do(ctx, "lpop", queue))
			} else {
				hasMore = s.note(queue, s.takeJob.Run(ctx, s, []string{queue}))
			}
		}
	})
}

func (s *shift) takeInPipelines(ctx context.Context) {
	atOnce(2, func() {
		for hasMore := true; hasMore; {
			p, cmds := s.Pipeline(), make([]*redis.Cmd, 20*len(s.queues))
			for i := range cmds {
				cmds[i] = s.takeJob.Eval(ctx, p, []string{s.queues[i%len(s.queues)]}, strings.Repeat("x", 200))
			}
			_, _ = p.Exec(ctx)
			hasMore = false
			for i, cmd := range cmds {
				hasMore = s.note(s.queues[i%len(s.queues)], cmd) || hasMore
			}
		}
	})
}

// The test is not parallel, because its handshakes would take the CPU from those of other tests.
func TestHeavy_WorkersInAClusterOverTLSLoseNoJob(t *testing.T) {
	const queues, jobsInEach = 100, 25
	const fill = "for i = 1, ARGV[1] do redis.call('rpush', KEYS[1], KEYS[1] .. ' ' .. string.rep('j', ARGV[2] + math.random(2*ARGV[2]))) end return 1"
	shifts := 3
	if integration.Soak() {
		shifts = 100_000 / (queues * jobsInEach)
	}
	cluster, secure := startWithTLS(t, realcluster.Config{NodeTimeout: time.Minute}) // on a busy machine, no node shall count as failed
	filler := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs(), TLSConfig: secure})
	defer filler.Close()
	fullRecords := secure.Clone()
	fullRecords.DynamicRecordSizingDisabled = true

	for name, c := range map[string]struct {
		take     func(*shift, context.Context)
		shortest int
		secure   *tls.Config
	}{
		"single calls": {(*shift).takeSingly, 1500, secure}, // they need no help from the user's Dialer
		"pipelines":    {(*shift).takeInPipelines, 200, fullRecords},
	} {
		t.Run(name, func(t *testing.T) {
			if c.secure == fullRecords && cutsLongReplies(t) {
				t.Skip("Valkey 8.0.0 to 8.0.2 cuts the replies to a pipeline with any client: set SLOTMESH_SERVER to another server")
			}
			dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
				nc, err := dialNarrow(ctx, network, addr)
				if err != nil {
					return nil, err
				}
				return tls.Client(stallingConn{nc}, c.secure), nil
			}
			for n := range shifts {
				ctx := within(t)
				s := &shift{t: t, takeJob: redis.NewScript(popOrZero)}
				s.Client = slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs(), Dialer: dial, PoolSize: 4})
				for i := range queues {
					s.queues = append(s.queues, fmt.Sprint(name, i))
					require.NoError(t, filler.Eval(ctx, fill, s.queues[i:], jobsInEach, c.shortest*(1+n%3)).Err())
				}
				c.take(s, ctx)
				assert.NoError(t, s.Close())
				require.EqualValues(t, queues*jobsInEach, s.taken.Load())
			}
		})
	}
}
