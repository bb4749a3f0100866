//go:build integration

package sharding_test

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

const (
	readOnly    = "READONLY You can't write against a read only replica."
	outOfMemory = "OOM command not allowed when used memory > 'maxmemory'."
	noScript    = "NOSCRIPT"
	lostReply   = "lost reply"
	cancelled   = "cancellation"
)

// Random programs run while single commands are refused, lose their replies or are cancelled. A standalone server must explain
// all replies, all outcomes and the final data. The soak has over 10,000 programs.
func TestFaultsChangeNoResult(t *testing.T) {
	for name, unshared := range map[string]bool{"embedded": false, "embedded, unshared": true} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				judgeFaults(c, unshared, func() *redis.Options {
					s := clustertest.Start(c.T, clustertest.Config{Standalone: true, InMemory: true})
					return &redis.Options{Addr: s.Addr(), Dialer: s.Dialer}
				})
			})
		})
	}
	t.Run("real", func(t *testing.T) {
		harness.Config{}.OwnReal(t, func(c *harness.Cluster) {
			judgeFaults(c, false, func() *redis.Options {
				return &redis.Options{Addr: realcluster.Start(t, realcluster.Config{Standalone: true}).Addrs()[0], Dialer: c.Dialer}
			})
		})
	})
}

func judgeFaults(c *harness.Cluster, unshared bool, startStandalone func() *redis.Options) {
	j, standalone, waves := newJudge(c, startStandalone()), startStandalone(), 1
	direct := slotmesh.NewClient(standalone)
	defer direct.Close()
	if integration.Soak() {
		waves = 19
	}
	impatient := func(o *slotmesh.Options) {
		o.WriteGrace, o.Retry.MaxRetries = -1, 2
		o.DisableConnSharing = unshared
	}
	for range waves {
		for _, fault := range []string{harness.Loading, harness.ClusterDown, harness.Busy, outOfMemory, noScript, lostReply, cancelled} {
			r := &relay{fault: fault, seed: j.seed + uint64(j.programs), dial: c.Dialer}
			j.runFaultyWave(r, slotmesh.NewWith(&redis.ClusterOptions{Addrs: c.Masters(), Dialer: r.Dial}, impatient), c.Client)
		}
		for _, fault := range []string{readOnly, harness.Loading, lostReply, cancelled} {
			r := &relay{fault: fault, seed: j.seed + uint64(j.programs), dial: standalone.Dialer}
			j.runFaultyWave(r, slotmesh.NewWith(&redis.Options{Addr: standalone.Addr, Dialer: r.Dial}, impatient), direct)
		}
	}
	c.T.Logf("%d programs", j.programs)
}

// runFaultyWave runs programs through a client that uses r, and closes it. `direct` prepares and reads their keys.
func (j *judge) runFaultyWave(r *relay, client, direct *slotmesh.Client) {
	quiet := face{name: "at rest", send: sendThrough(direct.Pipeline)}
	faces, closeFaces := j.facesOf(client)
	programs := j.newPrograms(quiet)
	var running sync.WaitGroup
	for _, p := range programs {
		running.Go(func() {
			// An uncertain write may run after later calls, so it ends its program.
			for n, uncertain := 0, 0; n < 4 && uncertain == 0; n++ {
				time.Sleep(time.Duration(p.IntN(50)) * time.Millisecond)
				ctx, cancel := context.WithCancel(j.T.Context())
				if r.fault == cancelled {
					time.AfterFunc(time.Duration(p.IntN(10_000))*time.Microsecond, cancel)
				}
				p.randomCall(ctx, pick(p, faces), j.skips)
				cancel()
				_, uncertain = p.steps()
			}
		})
	}
	running.Wait()
	closeFaces()
	require.NoError(j.T, client.Close())
	j.Eventually("the servers have run all that was sent", func() bool { return r.open.Load() == 0 })
	require.Positive(j.T, r.hits.Load(), r.fault)
	for _, p := range programs {
		p.readAndDelete(j.T.Context(), quiet)
		j.requireTrueResults(r.fault, p)
	}
}

// A relay passes requests to the servers one by one, and applies its fault to some. So the fault begins and ends within
// pipelines far more often than a server's own state would.
type relay struct {
	fault             string
	seed              uint64
	dial              harness.DialFunc
	dials, open, hits atomic.Int64
}

func (r *relay) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	server, err := r.dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	ours, theirs := net.Pipe()
	r.open.Add(1)
	go func() {
		defer r.open.Add(-1)
		defer server.Close()
		defer theirs.Close()
		r.serve(theirs, server, rand.New(rand.NewPCG(r.seed, uint64(r.dials.Add(1)))))
	}()
	return ours, nil
}

func (r *relay) serve(client, server net.Conn, random *rand.Rand) {
	for requests := resp.NewReader(client); ; {
		words, ok, err := requests.Next()
		if err != nil || !ok && requests.Fill() != nil {
			return
		}
		if !ok {
			continue
		}
		var args []any
		for _, word := range words {
			args = append(args, string(word))
		}
		var reply []byte
		if r.strikes(redis.NewCmd(context.Background(), args...), random) {
			r.hits.Add(1)
			reply = r.disturb(server, args)
		} else {
			reply = forward(server, args...)
		}
		if reply == nil {
			return
		}
		_, _ = client.Write(reply) // a server also runs the requests of a client that has left
	}
}

func (r *relay) strikes(cmd redis.Cmder, random *rand.Rand) bool {
	switch name := cmd.Name(); {
	case r.fault == lostReply:
		return (name == "exec" || keysIn(cmd) != nil) && random.IntN(15) == 0
	case r.fault == noScript:
		return name == "evalsha" && random.IntN(3) > 0
	case strings.HasPrefix(name, "eval") && slices.Contains([]string{readOnly, outOfMemory, harness.Busy}, r.fault):
		return false // the client takes these for the script's own result
	case r.fault == readOnly, r.fault == outOfMemory:
		return keysIn(cmd) != nil && isWrite(name) && name != "watch" && random.IntN(3) == 0
	default:
		return keysIn(cmd) != nil && random.IntN(4) == 0
	}
}

// disturb returns the reply to a request that meets the fault, or nil if the connection breaks.
func (r *relay) disturb(server net.Conn, args []any) []byte {
	switch r.fault {
	case lostReply:
		forward(server, args...)
		return nil
	case cancelled:
		time.Sleep(2 * time.Millisecond)
		return forward(server, args...)
	case noScript:
		args[1] = strings.Repeat("0", 40)
		return forward(server, args...)
	default:
		forward(server, "get") // like any refusal, a malformed command aborts an open transaction
		return resp.AppendError(nil, r.fault)
	}
}

func forward(server net.Conn, args ...any) (reply []byte) {
	request, _ := resp.AppendRequest(nil, args)
	_, err := server.Write(request)
	var scanner resp.Scanner
	for buf := make([]byte, 512); err == nil; {
		var n int
		n, err = server.Read(buf)
		reply = append(reply, buf[:n]...)
		if _, complete, _ := scanner.Scan(buf[:n]); complete {
			return reply
		}
	}
	return nil
}
