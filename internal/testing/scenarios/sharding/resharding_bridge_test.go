//go:build integration

package sharding_test

import (
	"context"
	"fmt"
	"os/exec"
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
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// Random programs run while their slot moves or fails over. A plain server then gets the same commands, except those that
// have reported that they did not run. All replies, values and TTLs must be equal.
func TestMovingSlotChangesNoResult(t *testing.T) {
	for name, option := range map[string]func(*slotmesh.Options){"embedded": nil, "embedded, unshared": harness.Unshared} {
		t.Run(name, func(t *testing.T) {
			harness.Config{Replicas: 1, Client: option}.Embedded(t, func(c *harness.Cluster) {
				plain := clustertest.Start(c.T, clustertest.Config{Standalone: true, InMemory: true})
				j := newJudge(c, &redis.Options{Addr: plain.Addr(), Dialer: plain.Dialer})
				j.compare(event{"half moved", j.moveHalf}, event{"failover", j.failOver})
			})
		})
	}
	t.Run("real", func(t *testing.T) {
		harness.Config{Replicas: 1, Lines: []string{"cluster-replica-no-failover yes"}}.OwnReal(t, func(c *harness.Cluster) {
			j := newJudge(c, &redis.Options{Addr: realcluster.Start(t, realcluster.Config{Standalone: true}).Addrs()[0]})
			events := []event{{"half moved", j.moveHalf}, {"redis-cli", j.reshardWithCLI}}
			if realcluster.ServerVersion(t).AtLeast(realcluster.Valkey(9, 0), realcluster.Redis(8, 4)) {
				events = append(events, event{"atomic move", j.moveAtomically})
			}
			j.compare(append(events, event{"failover", j.failOver})...)
		})
	})
}

// An event changes the master of slot 0. It calls `start` when the programs should begin.
type event struct {
	name string
	run  func(start func())
}

// A judge runs programs on a cluster, and compares their results with those of a plain server.
type judge struct {
	*harness.Cluster
	plain     *redis.Client
	seed      uint64
	chanceTag string
	programs  int // so far
	hasMSetEX bool

	// atomicOn is the kind of server while an atomic migration runs, and otherwise nil.
	atomicOn *dialect.Kind
}

func newJudge(c *harness.Cluster, plain *redis.Options) *judge {
	plain.ReadTimeout = harness.Timeout
	j := &judge{Cluster: c, plain: redis.NewClient(plain), seed: testseed.First(c.T), chanceTag: otherTagOf(0)}
	c.T.Cleanup(func() { _ = j.plain.Close() })
	require.NoError(c.T, j.plain.ScriptLoad(c.Context(), appendScript).Err())
	j.hasMSetEX = j.plain.Do(c.Context(), "msetex", 1, "probe", 1).Err() == nil
	return j
}

// skips leaves out what the server lacks, and what it loses itself: see "Known server bugs" in docs/reference/servers.md.
//
// To reproduce the servers' own bugs by hand, let `a` be redis-cli at the master of slot 0, `b` at the master of slot 15495,
// and `r` at the replica of b:
//
//	move() {
//	  a eval "for i = 1, 2000 do redis.call('setrange', KEYS[1] .. i, 999, 'x') end" 1 {06S}
//	  a config set rdb-key-save-delay 1000
//	  b cluster migration import 0 0                                # Redis
//	  a cluster migrateslots slotsrange 0 0 node $(b cluster myid)  # Valkey
//	  sleep 1
//	}
//	finish() { while b exists {06S}k | grep -q MOVED; do sleep 1; done; }
//
//	# Redis 8.6 and 8.8 lose MSETEX: nil
//	move; a msetex 1 {06S}k v; finish; b get {06S}k
//	# Valkey 9.1.0 loses the writes after a script in a transaction: nil
//	move; a <<< $'multi\neval redis.call([[incr]],KEYS[1]) 1 {06S}n\nset {06S}k v\nexec'; finish; b get {06S}k
//	# Valkey 9.1.0 leaves evicted keys at the target's replica: r has more
//	b setrange {a}k 9000000 x; b config set maxmemory-policy allkeys-lru maxmemory $(($(b memory stats | sed -n 4p) + 1000000)); move; finish; b dbsize; r dbsize
//	# Valkey 9.1.0 writes to the wrong database: v
//	a -n 1 set {06S}j v; move; a set {06S}k v; finish; b -n 1 get {06S}k
//	# Both lose the pending entries of deleted messages: 0
//	s={06S}s; a xadd $s 1 f v; a -r 999 xadd $s '*' f v; a xgroup create $s g 0; a xreadgroup group g c count 1 streams $s '>'; a xdel $s 1; move; finish; b xpending $s g
//	# Valkey 9.1.0 does not redirect MSETEX: 1, nil
//	b msetex 1 {06S}k v; a get {06S}k
//	# Valkey 9.1.0 with appendonly yes and user default off: the key is gone after a restart
//	a <<< $'multi\nincr {06S}k\nincr {06S}k\nexec'
func (j *judge) skips(f face, form string) bool {
	switch {
	case isMSetEX(form) && !j.hasMSetEX:
		return true
	case j.atomicOn == nil:
		return false
	case *j.atomicOn == dialect.KindValkey:
		return f.atomic && strings.HasPrefix(form, "eval")
	default:
		return isMSetEX(form) && (f.atomic || strings.Contains(form, " nx") || strings.Contains(form, " xx"))
	}
}

// peerSkips also leaves out MSETEX, with which go-redis would leave keys at the wrong node.
func (j *judge) peerSkips(f face, form string) bool { return isMSetEX(form) || j.skips(f, form) }

func isMSetEX(form string) bool { return strings.HasPrefix(form, "msetex") }

// A callCount counts the calls through the faces that go-redis has too.
type callCount struct{ calls, failed int }

func (t *callCount) add(p *program, faces []face) {
	for _, call := range p.calls[1 : len(p.calls)-1] {
		if slices.ContainsFunc(faces, func(f face) bool { return f.name == call.name }) {
			t.calls++
			if slices.ContainsFunc(call.cmds, wasRefused) {
				t.failed++
			}
		}
	}
}

func (t *callCount) failedShare() float64 { return float64(t.failed) / float64(t.calls) }

func wasRefused(cmd redis.Cmder) bool {
	return slices.ContainsFunc([]string{"TRYAGAIN ", "ASK ", "MOVED "}, func(code string) bool { return strings.Contains(fmt.Sprint(cmd.Err()), code) })
}

const programsOfWave = 50

// compare runs waves of programs during each event. The soak has 10,000 programs, and counts the errors of go-redis beside ours.
func (j *judge) compare(events ...event) {
	client := j.Connect(j.Direct, harness.NoReadTimeout, func(o *slotmesh.Options) { o.Trace, o.Retry.MaxWait = nil, harness.Timeout })
	faces, closeFaces := j.facesOf(client)
	defer closeFaces()
	peer := redis.NewClusterClient(&redis.ClusterOptions{Addrs: j.Masters(), Dialer: j.Dialer})
	defer peer.Close()
	require.NoError(j.T, peer.ScriptLoad(j.Context(), appendScript).Err())
	common, waves := commonFaces(peer), 2
	if integration.Soak() {
		waves = 1 + 10_000/programsOfWave/(len(events)-1)
	}
	var ours, theirs callCount
	for _, e := range events {
		redirects := client.Stats().Moved
		withPeer := integration.Soak() && j.Faults == nil
		if e.name == "failover" { // the last event
			waves, withPeer = 2, false // a second election of one node so soon can lose writes (redis/redis#8753)
		}
		for wave := range waves {
			for _, p := range j.runWave(e, faces, j.skips) {
				j.requireOnlyOvertakenFail(e, p)
				j.requireTrueResults(e.name, p)
				ours.add(p, common)
			}
			if withPeer && wave%5 == 0 {
				for _, p := range j.runWave(e, common, j.peerSkips) {
					theirs.add(p, common)
				}
			}
		}
		j.T.Logf("%s: %d programs, %d MOVED; so far slotmesh %+v, go-redis %+v", e.name, waves*programsOfWave, client.Stats().Moved-redirects, ours, theirs)
	}
	if theirs.calls > 0 {
		require.LessOrEqual(j.T, ours.failedShare(), theirs.failedShare()/10)
	}
	require.Positive(j.T, client.Stats().Asked, "the programs have met an open slot")
}

func (j *judge) facesOf(client *slotmesh.Client) (faces []face, closeFaces func()) {
	require.NoError(j.T, client.ScriptLoad(j.Context(), appendScript).Err())
	auto, err := client.AutoPipeline()
	require.NoError(j.T, err)
	async, err := client.AsyncAutoPipeline()
	require.NoError(j.T, err)
	bridge, clusterBridge := redis.NewClient(client.RedisOptions()), redis.NewClusterClient(client.RedisClusterOptions())
	return allFaces(client, auto, async, bridge, clusterBridge), func() { _, _ = bridge.Close(), clusterBridge.Close() }
}

func (j *judge) newPrograms(quiet face) []*program {
	programs := make([]*program, programsOfWave)
	for i := range programs {
		j.programs++
		programs[i] = newProgram(j.seed, j.programs, j.chanceTag)
		programs[i].call(j.Context(), quiet, "set K V", "set K V", "set K V ex 5000", "set X V", "rpush L V V")
	}
	return programs
}

// runWave runs programs side by side, each at its own pace, until the event has ended.
func (j *judge) runWave(e event, faces []face, skips func(face, string) bool) []*program {
	ctx, cancel := context.WithTimeout(j.T.Context(), 5*harness.Timeout)
	defer cancel()
	quiet := face{name: "at rest", send: sendThrough(j.Client.Pipeline), waits: true}
	programs := j.newPrograms(quiet)
	var ended atomic.Bool
	var running sync.WaitGroup
	e.run(func() {
		for _, p := range programs {
			running.Go(func() {
				for n := 1; n == 1 || n <= 20 && !ended.Load(); n++ {
					time.Sleep(time.Duration(p.IntN(20*n)) * time.Millisecond)
					p.randomCall(ctx, pick(p, faces), skips)
				}
			})
		}
	})
	ended.Store(true)
	running.Wait()
	j.atomicOn = nil
	for _, p := range programs {
		p.readAndDelete(ctx, quiet)
	}
	return programs
}

func (j *judge) requireOnlyOvertakenFail(e event, p *program) {
	for _, call := range p.calls {
		for i, cmd := range call.cmds {
			if claimedOutcome(cmd) == slotmesh.Done {
				continue
			}
			// A bridge sends no further round after a refused write, whose own error is checked below.
			if strings.Contains(cmd.Err().Error(), "not executed: an earlier command") && slices.ContainsFunc(call.cmds, wasRefused) {
				continue
			}
			overtakes := func(later redis.Cmder) bool {
				return claimedOutcome(later) != slotmesh.NotExecuted && slices.ContainsFunc(keysIn(later), func(key string) bool { return slices.Contains(keysIn(cmd), key) })
			}
			require.True(j.T, !call.waits && slices.ContainsFunc(call.cmds[i+1:], overtakes), "%s: %v\n%v", e.name, cmd, p)
			require.ErrorContains(j.T, cmd.Err(), "not executed: ")
			require.ErrorContains(j.T, cmd.Err(), "TxPipeline")
		}
	}
}

func (j *judge) moveHalf(start func()) {
	_, to, _ := j.OwnerAndOthers(0)
	require.NoError(j.T, j.BeginMigration(j.Context(), 0, to))
	_, err := j.MoveKeys(j.Context(), 0, 3*programsOfWave/2)
	require.NoError(j.T, err)
	start()
	time.Sleep(300 * time.Millisecond) // as if the slot were large
	require.NoError(j.T, j.FinishMigration(j.Context(), 0))
}

// reshardWithCLI relies on redis-cli to take the first slot of the source.
func (j *judge) reshardWithCLI(start func()) {
	from, to, _ := j.OwnerAndOthers(0)
	require.NoError(j.T, j.WaitReady())
	cli := exec.CommandContext(j.Context(), realcluster.Tool(j.T, "redis-cli"), "--cluster", "reshard", from, "--cluster-yes",
		"--cluster-from", fmt.Sprint(j.MustDo(from, "cluster", "myid")), "--cluster-to", fmt.Sprint(j.MustDo(to, "cluster", "myid")),
		"--cluster-slots", "1", "--cluster-pipeline", "1")
	start()
	out, err := cli.CombinedOutput()
	require.NoError(j.T, err, "%s", out)
}

func (j *judge) moveAtomically(start func()) {
	from, to, _ := j.OwnerAndOthers(0)
	require.NoError(j.T, j.WaitReady())
	servers := j.Nodes.(*realcluster.Cluster)
	j.MustDo(from, "config", "set", "rdb-key-save-delay", 1000) // as if the slot were large
	j.atomicOn = new(servers.Version().Kind)
	start()
	require.NoError(j.T, servers.MigrateAtomically(j.Context(), to, 0))
	j.MustDo(from, "config", "set", "rdb-key-save-delay", 0)
}

func (j *judge) failOver(start func()) {
	require.NoError(j.T, j.WaitReady())
	master, _, _ := j.OwnerAndOthers(0)
	var replica string
	j.Eventually("the master has a replica", func() bool {
		replicas := j.MustDo(master, "role").([]any)[2].([]any)
		if len(replicas) > 0 {
			replica = fmt.Sprintf("%v:%v", replicas[0].([]any)[:2]...)
		}
		return replica != ""
	})
	start()
	require.NoError(j.T, j.Promote(j.Context(), replica))
}
