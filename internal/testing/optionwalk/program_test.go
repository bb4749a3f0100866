//go:build integration

package optionwalk

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/workload"
)

const callers = 3

// The bounds on the connections to one master.
const (
	// From docs/reference/connections.md: five for ordinary commands, and one each for pub/sub, the cache, BLPOP and each call of Watch.
	usualConnections = 5 + 3 + callers
	// While the master hangs. With default options, the client dials about ten times.
	dialsInOutage = 30
)

// program is what each setup must get through.
func (r *rig) program() {
	r.bytes = allocated(func() {
		r.connect()
		r.eachFace(func(f face) {
			r.writeInOrder(f)
			r.readOwnWrites(f)
			r.measureGet(f)
			if r.meetsFaults() {
				r.loseReplies(f)
			}
		})
		r.transact()
		r.passMessages()
	})
	open := r.connections()
	r.logins = slices.Compact(slices.Sorted(slices.Values(open)))
	if !r.control && len(open) > usualConnections {
		r.problem("%d connections to a healthy master, want at most %d", len(open), usualConnections)
	}
	if r.meetsFaults() && len(r.problems) == 0 {
		r.hangMaster()
	}
	r.succeeds("Close", r.client.Close())
	if !r.control {
		clustertest.WaitFor(r.t, "Close has closed all connections", func() bool { return len(r.connections()) == 0 })
	}
	r.succeeds("the ledger", r.ledger.Check(r.stored()))
}

// A face is a way to send commands: the client itself, or one of its auto-pipeliners.
type face struct {
	redis.Cmdable
	name      string
	unordered bool // a command may overtake one whose result the caller has not read
}

const syncPipeliner, asyncPipeliner = "auto-pipeliner", "asynchronous-auto-pipeliner"

// eachFace calls step with the client and with both kinds of auto-pipeliners.
func (r *rig) eachFace(step func(face)) {
	step(face{Cmdable: r.client, name: "client"})
	r.withPipeliner(false, step)
	r.withPipeliner(true, step)
}

func (r *rig) withPipeliner(async bool, step func(face)) {
	create := func(from redis.UniversalClient, async bool, o *redis.AutoPipelineOptions) (*redis.AutoPipeliner, error) {
		if async {
			return from.AsyncAutoPipelineWithOptions(o)
		}
		return from.AutoPipelineWithOptions(o)
	}
	from := r.client
	if r.fromPipeliner() {
		other, err := create(r.client, !async, new(redis.AutoPipelineOptions))
		require.NoError(r.t, err)
		defer other.Close()
		from = other
	}
	f := face{name: syncPipeliner}
	if async {
		f = face{name: asyncPipeliner, unordered: r.sets(auto + "Unordered")}
	}
	pipeliner, err := create(from, async, r.methods.AutoPipelineOptions)
	if err == nil {
		defer pipeliner.Close()
	}
	switch {
	case r.autoOptions != nil && r.autoOptions.Validate() != nil && err != nil: // the values of a pair contradict each other
	case async && r.fromPipeliner() && r.sets(auto+"NumShards") && err != nil: // this method is go-redis's, which asks for Unordered
	case r.succeeds("creating the "+f.name, err):
		f.Cmdable = pipeliner
		step(f)
	}
}

func list(shard int) string { return tags[shard] + "ledger" }

// push begins a write of the ledger. The result waits for its end. An empty writer asks for no order.
func (r *rig) push(ctx context.Context, to redis.Cmdable, writer string, shard int) (wait func() error) {
	if writer != "" {
		writer += tags[shard] // only the writes to one list have an order
	}
	id, end := r.ledger.Begin(writer)
	cmd := to.RPush(ctx, list(shard), id)
	return func() error {
		end(cmd.Err())
		return cmd.Err()
	}
}

// pushMany begins n writes to the shards in turn, before it reads any result.
func (r *rig) pushMany(f face, n int) (waits []func() error) {
	writer := f.name
	if f.unordered {
		writer = ""
	}
	for i := range n {
		waits = append(waits, r.push(r.ctx, f, writer, i%len(tags)))
	}
	return waits
}

func (r *rig) writeInOrder(f face) {
	waits := r.pushMany(f, 16)
	pipeline := f.Pipeline()
	waits = append(waits, r.pushMany(face{Cmdable: pipeline, name: "pipeline"}, 4)...)
	_, _ = pipeline.Exec(r.ctx) // each command has its own error
	for _, wait := range waits {
		r.succeeds("a write through the "+f.name, wait())
	}
}

func (r *rig) readOwnWrites(f face) {
	workload.Loop(callers, func(caller, turn int) bool {
		key, want := fmt.Sprint(tags[caller%len(tags)], caller), fmt.Sprint(f.name, turn)
		set := f.Set(r.ctx, key, want, 0)
		if f.unordered {
			_ = set.Err() // waits for the reply
		}
		if got, err := f.Get(r.ctx, key).Result(); r.succeeds("SET and GET through the "+f.name, cmp.Or(set.Err(), err)) && got != want {
			r.problem("GET through the %s returns %q after a SET to %q", f.name, got, want)
		}
		return turn < 1
	}).Wait()
}

// measureGet takes the cheapest of a few calls, because one of them may open a connection.
func (r *rig) measureGet(f face) {
	var bytes [4]int
	for i := range bytes {
		bytes[i] = allocated(func() { r.succeeds("GET through the "+f.name, f.Get(r.ctx, tags[0]+"0").Err()) })
	}
	r.bytesOfGet[f.name] = slices.Min(bytes[:])
}

// transact lets callers compete for a counter. Each transaction also makes a write of the ledger.
func (r *rig) transact() {
	counter := tags[0] + "counter"
	increment := func(tx *redis.Tx) error {
		n, err := tx.Get(r.ctx, counter).Int()
		if err != nil && err != redis.Nil {
			return err
		}
		id, end := r.ledger.Begin("")
		_, err = tx.TxPipelined(r.ctx, func(p redis.Pipeliner) error {
			p.Set(r.ctx, counter, n+1, 0)
			p.RPush(r.ctx, list(0), id)
			return nil
		})
		end(err)
		return err
	}
	workload.Loop(callers, func(_, turn int) bool {
		err := r.client.Watch(r.ctx, increment, counter)
		if err == redis.TxFailedErr && turn < callers-1 { // each conflict means that another caller has finished
			return true
		}
		r.succeeds("Watch", err)
		return false
	}).Wait()
	if got, err := r.client.Get(r.ctx, counter).Int(); r.succeeds("GET after Watch", err) && got != callers {
		r.problem("%d transactions have raised a counter to %d", callers, got)
	}
}

// passMessages uses the connections for pub/sub and for blocking commands.
func (r *rig) passMessages() {
	subscription := r.client.Subscribe(r.ctx, "channel")
	defer subscription.Close()
	_, err := subscription.ReceiveTimeout(r.ctx, time.Minute)
	if r.succeeds("Subscribe", err) && r.succeeds("Publish", r.client.Publish(r.ctx, "channel", "hello").Err()) {
		got, err := subscription.ReceiveTimeout(r.ctx, time.Minute)
		if message, ok := got.(*redis.Message); r.succeeds("Receive", err) && (!ok || message.Payload != "hello") {
			r.problem("the subscriber has received %v", got)
		}
	}
	queue := tags[0] + "queue"
	r.succeeds("LPUSH", r.client.LPush(r.ctx, queue, "job").Err())
	r.succeeds("BLPOP", r.client.BLPop(r.ctx, second, queue).Err())
}

// loseReplies breaks a connection after the node has run a write, and another after it has run a read.
func (r *rig) loseReplies(f face) {
	lose := func(command, key string) {
		r.servers.Fault(clustertest.Fault{Match: clustertest.Selector{Command: command, Key: key}, Kind: clustertest.ResetReply})
	}
	lose("rpush", list(0))
	if err := r.push(r.ctx, f, f.name, 0)(); slotmesh.OutcomeOf(err) != slotmesh.Unknown {
		r.problem("a write through the %s has lost its reply, but its outcome is %v: %v", f.name, slotmesh.OutcomeOf(err), err)
	}
	r.succeeds("the write after a lost reply", r.push(r.ctx, f, f.name, 0)())

	key := tags[0] + f.name // not in the cache
	lose("get", key)
	if err := f.Get(r.ctx, key).Err(); (err == redis.Nil) != r.retries() {
		r.problem("a read through the %s has lost its reply, and returns: %v", f.name, err)
	}
}

const (
	hang     = 6 * second // longer than the default ReadTimeout
	deadline = 1500 * ms
	leeway   = 100 * ms
)

// hangMaster pauses the first master while calls arrive.
func (r *rig) hangMaster() {
	r.succeeds("the write before the master hangs", r.push(r.ctx, r.client, "", 0)())
	dials := r.dials()
	require.NoError(r.t, r.servers.Pause(r.first))
	resume := time.Now().Add(hang)

	sent := workload.Loop(2, func(caller, _ int) bool {
		if caller == 0 {
			r.writeWithoutDeadline()
		} else {
			r.withPipeliner(true, func(f face) {
				// One write to an idle queue. Otherwise go-redis polls every 200 µs while the batch runs, which doubles the cost of a run.
				time.Sleep(roundTrip)
				_ = r.push(r.ctx, f, "", 0)() // the ledger checks the outcome
			})
		}
		return false
	})
	synctest.Wait() // the write goes first, or a read could take over its idle connection
	arrivals := workload.Arrivals(3, 70*ms, r.callDuringHang)
	time.Sleep(500 * ms)
	arrivals.Stop()
	time.Sleep(time.Until(resume))
	require.NoError(r.t, r.servers.Resume(r.first))
	sent.Wait()

	// Only a call starts a probe, so the first one may fail if it does not wait.
	_ = r.push(r.ctx, r.client, "", 0)()
	time.Sleep(second)
	r.succeeds("a write after the master has resumed", r.push(r.ctx, r.client, "", 0)())
	dials = r.dials() - dials
	if dials > dialsInOutage {
		r.problem("%d dials because of the hung master, want at most %d", dials, dialsInOutage)
	}
}

// writeWithoutDeadline makes a write that the hung master has received. It must wait for exactly ReadTimeout.
func (r *rig) writeWithoutDeadline() {
	want := 5 * second
	if timeout, ok := r.get("ReadTimeout").(time.Duration); ok {
		want = timeout
	}
	outlasts := want < 0 || want > hang
	if outlasts {
		want = hang
	}
	begun := time.Now()
	err := r.push(r.ctx, r.client, "", 0)()
	if took := time.Since(begun); (took-want).Abs() > leeway || outlasts != (err == nil) {
		r.problem("a write at the hung master has taken %v instead of %v, and returns: %v", took, want, err)
	}
}

func (r *rig) callDuringHang(caller, turn int) {
	ctx, cancel := context.WithTimeout(r.ctx, deadline)
	defer cancel()
	begun := time.Now()
	what, limit := "", deadline+leeway
	switch {
	case caller == 0:
		what = "a read of the hung shard"
		err := r.client.Get(ctx, fmt.Sprint(tags[0], "missing", turn)).Err()
		if answered := err == redis.Nil; answered && !r.readsElsewhere() || !answered && r.movesReads() {
			r.problem("%s returns: %v", what, err)
		}
	case caller == 1:
		what, limit = "a write at the hung master", limit+r.writeGrace()
		if r.push(ctx, r.client, "", 0)() == nil {
			r.problem("%s succeeds", what)
		}
	case r.deployment == cluster:
		what, limit = "a write at the healthy master", leeway
		r.succeeds(what, r.push(ctx, r.client, "", 1)())
	}
	if took := time.Since(begun); took > limit {
		r.problem("%s has taken %v, want at most %v", what, took, limit)
	}
}

// dials returns how many connections the first master has accepted.
func (r *rig) dials() int {
	_, rest, _ := strings.Cut(r.ask(r.first, "info", "stats").(string), "total_connections_received:")
	n, err := strconv.Atoi(strings.Fields(rest)[0])
	require.NoError(r.t, err)
	return n
}

// The following methods say how the options change what the program may expect.

func (s setup) readsElsewhere() bool {
	return s.sets("ReadOnly", "ReplicaOnly", "RouteByLatency", "RouteRandomly", "ReadFrom")
}

func (s setup) retries() bool {
	dialerRetries, _ := s.get("DialerRetries").(int)
	failsFast := s.deployment == plain && s.get("MaxRetries") == -1 && dialerRetries <= 1
	return !failsFast && s.get("Retry.MaxRetries") != -1
}

// movesReads reports whether a read at a hung node must go on to another node.
func (s setup) movesReads() bool {
	return s.readsElsewhere() && s.retries() && s.get("Breaker.SuspectAfter") != off
}

func (s setup) writeGrace() time.Duration {
	if s.sets("ContextTimeoutEnabled") {
		return 0
	}
	if grace, ok := s.get("WriteGrace").(time.Duration); ok {
		return grace
	}
	return 100 * ms
}
