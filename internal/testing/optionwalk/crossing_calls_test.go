//go:build integration

package optionwalk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
)

// A call is a kind of call. If go-redis lacks it, the control does the same work with what go-redis has.
type call struct {
	name   string
	covers string // the functions and methods that it stands for: see TestEachKindOfCallIsCrossedOrHasAReason
	do     func(ctx context.Context, w *worker) error

	// stored returns the IDs of the worker's ledger that have reached the servers. It is nil if the call keeps no ledger.
	stored  func(w *worker) []string
	prepare func(w *worker) error

	not       deployment
	notBridge bool // it needs a *slotmesh.Client
	costly    bool // it is made less often
	waits     bool // it spends the pause between two calls itself, waiting for the helper
	slowness  slowness
}

// slowness says what happens to the first call that counts.
type slowness int

const (
	quick slowness = iota

	// Real slow commands would queue up at a server, so the cells share one silence instead. A client cannot tell the difference.
	silenced

	spins // its script keeps the node busy itself, so the cell needs servers of its own
)

var crossedCalls = slices.Concat(reads, writes, wholeCluster, waitingCalls, slowCalls, cachingCalls,
	manyKeys("cross-slot", "", nil),
	manyKeys("Serial", "batch.Serial batch.MGet batch.MSet batch.Del batch.Exists", batch.WithStrategy(batch.Serial)),
	manyKeys("Pipelined", "batch.Pipelined", batch.WithStrategy(batch.Pipelined)),
	manyKeys("Parallel", "batch.Parallel", batch.WithStrategy(batch.Parallel)),
)

// notCrossedCalls gives the reason for each other function and method that takes a context, or returns something to call.
var notCrossedCalls = map[string]string{
	"it only derives a context, or looks at one": `Idempotent WithMaxAge WithMaxWait WithReadFrom WithWriteGrace Client.IsBackgroundDial`,
	"it sends no command of the caller":          `Client.Drain Client.Shutdown Client.Hold Client.Refresh Client.ReloadState Client.FTExplainCli Client.Sync`,
	"every other command takes the same way":     `Client.Process Client.Do Client.DoRaw Client.DoRawWriteTo`,
	"it runs as a crossed call does, with other commands, types or nodes": `Client.ForEachShard Client.ForEachSlave Client.SlaveForKey Client.Ready
		Client.AsyncAutoPipeline Client.AsyncAutoPipelineWithOptions Client.AutoPipelineWithOptions Loader.GetOne Loader.GetMap
		Client.Messages Client.PMessages Client.SMessages
		batch.Unlink batch.Touch batch.MSetEx batch.MGetAs batch.MSetAs batch.HMGetAs batch.JSONMGet batch.JSONMSet
		batch.MGetSeq batch.MSetSeq batch.UnlinkSeq batch.Outcomes.Retry batch.Results.Retry batch.Values.Retry batch.TypedValues.Retry`,
	"it selects a crossed strategy, or sends a plain command": `batch.Auto batch.Native`,
	"it stays with one connection, and ends with it":          `Client.Monitor Client.Wait Client.WaitAOF`,
}

var reads = []*call{
	{name: "PING", do: func(ctx context.Context, w *worker) error { return w.client().Ping(ctx).Err() }},
	{name: "GET", do: getFixed},
	{name: "GET-deleted", do: func(ctx context.Context, w *worker) error {
		value, err := w.client().Get(ctx, lingeringKey).Result()
		if w.mayBeStale() || w.event.promotes {
			value = ""
		}
		return expect(value, "", err)
	}},
	{name: "GET-large", costly: true, do: func(ctx context.Context, w *worker) error {
		value, err := w.client().Get(ctx, largeKey).Result()
		return expect(value, largeValue, err)
	}},
	{name: "MGET", do: func(ctx context.Context, w *worker) error {
		values, err := w.client().MGet(ctx, fixedNear...).Result()
		return expect(fmt.Sprint(values), fmt.Sprint(fixedNear), err)
	}},
	{name: "pipeline-of-reads", do: func(ctx context.Context, w *worker) error {
		p := w.client().Pipeline()
		gets := queueGets(ctx, p)
		_, err := p.Exec(ctx)
		return expectFixed(err, gets...)
	}},
	{name: "read-only-script", do: func(ctx context.Context, w *worker) error {
		value, err := readScript.RunRO(ctx, w.client(), fixedKeys[:1]).Text()
		return expect(value, fixedKeys[0], err)
	}},
}

var (
	readScript   = redis.NewScript(`return redis.call('get', KEYS[1])`)
	appendScript = redis.NewScript(`return redis.call('append', KEYS[1], ARGV[1])`)
)

var writes = []*call{
	overwriting("SET", "", func(ctx context.Context, w *worker, value string) error {
		return w.client().Set(ctx, w.key, value, time.Hour).Err()
	}),
	overwriting("MSetAsSeq", "batch.MSetAsSeq", func(ctx context.Context, w *worker, value string) (err error) {
		if w.control {
			return w.client().Set(ctx, w.key, value, time.Hour).Err()
		}
		for _, err = range batch.MSetAsSeq(ctx, w.own(), batch.StringCodec{}, slices.Values([]batch.Item[string]{{Key: w.key, Value: value, TTL: time.Hour}})) {
		}
		return err
	}).withoutBridge(),
	{name: "HSetAs", covers: "batch.HSetAs", notBridge: true, do: setHash},
	{name: "SET-large", costly: true, do: func(ctx context.Context, w *worker) error {
		return w.wrote(w.client().Set(ctx, near+"sink", largeValue, 0).Err())
	}},
	{name: "GETSET", do: func(ctx context.Context, w *worker) error { // a write that returns data can take another connection
		return w.wrote(unlessNil(w.client().GetSet(ctx, w.key, "v").Err()))
	}},
	{name: "PUBLISH", do: func(ctx context.Context, w *worker) error { return w.wrote(w.client().Publish(ctx, w.key, "m").Err()) }},
	appending("APPEND", "", appendCommand),
	appending("script", "", func(ctx context.Context, w *worker, id string) error {
		return appendScript.Run(ctx, w.client(), []string{w.key}, id).Err()
	}),
	appending("pipeline", "", appendInPipeline),
	appending("transaction", "", appendInTransaction),
	appending("Transactions", "batch.Transactions", func(ctx context.Context, w *worker, id string) error {
		if w.control {
			return appendInTransaction(ctx, w, id)
		}
		_, err := batch.Transactions(ctx, w.own(), []string{w.key}, func(_ int, tx redis.Pipeliner) {
			tx.Append(ctx, w.key, id)
			tx.Expire(ctx, w.key, time.Hour)
		})
		return err
	}).withoutBridge(),
	appending("Watch", "Client.Watch", appendWithWatch),
	appending("auto-pipeliner", "Client.AutoPipeline", func(ctx context.Context, w *worker, id string) error {
		pipeliner, err := w.client().AutoPipeline()
		if err != nil {
			return err
		}
		return pipeliner.Append(ctx, w.key, id).Err()
	}),
	appending("batch.Do", "batch.Do", func(ctx context.Context, w *worker, id string) error {
		if w.control {
			return appendInPipeline(ctx, w, id)
		}
		get := redis.NewStringCmd(ctx, "get", far+"fixed")
		_, err := batch.Do(ctx, w.own(), []redis.Cmder{redis.NewIntCmd(ctx, "append", w.key, id), get})
		return expectFixed(err, get)
	}).withoutBridge(),
	appending("Update", "Update", func(ctx context.Context, w *worker, id string) error {
		if w.control {
			return appendWithWatch(ctx, w, id)
		}
		_, err := slotmesh.Update(ctx, w.own(), batch.StringCodec{}, w.key, 0, func(old string, _ bool) (string, error) { return old + id, nil })
		return err
	}).withoutBridge(),
}

// overwriting returns a call that sets the worker's key, and reads it.
func overwriting(name, covers string, write func(ctx context.Context, w *worker, value string) error) *call {
	return &call{name: name, covers: covers, do: func(ctx context.Context, w *worker) error {
		value := fmt.Sprint(w.turn)
		if err := w.wrote(write(ctx, w, value)); err != nil || !w.knowsState() {
			return err
		}
		got, err := w.client().Get(w.fresh(ctx), w.key).Result()
		return expect(got, value, err)
	}}
}

var hashScript = redis.NewScript(`redis.call('hset', KEYS[1], 'turn', ARGV[1]) return redis.call('expire', KEYS[1], 3600)`)

func setHash(ctx context.Context, w *worker) (err error) {
	type hash struct {
		Turn string `redis:"turn"`
	}
	value := fmt.Sprint(w.turn)
	if w.control {
		err = hashScript.Run(ctx, w.client(), []string{w.key}, value).Err()
	} else {
		_, err = batch.HSetAs(ctx, w.own(), []batch.Item[hash]{{Key: w.key, Value: hash{value}, TTL: time.Hour}})
	}
	if err := w.wrote(err); err != nil || !w.knowsState() {
		return err
	}
	got, err := w.client().HGet(w.fresh(ctx), w.key, "turn").Result()
	return expect(got, value, err)
}

// appending returns a call that appends an ID to the worker's key. The key then shows how often each call has run.
func appending(name, covers string, write func(ctx context.Context, w *worker, id string) error) *call {
	return &call{
		name: name, covers: covers,
		do: func(ctx context.Context, w *worker) error {
			id, end := w.beginWrite()
			err := write(ctx, w, id+" ")
			end(err)
			return w.wrote(err)
		},
		stored: func(w *worker) []string {
			value, err := w.helper.Get(w.site.ctx, w.key).Result()
			w.site.must(unlessNil(err))
			return strings.Fields(value)
		},
	}
}

func (c *call) withoutBridge() *call {
	c.notBridge = true
	return c
}

func appendCommand(ctx context.Context, w *worker, id string) error {
	return w.client().Append(ctx, w.key, id).Err()
}

func appendInTransaction(ctx context.Context, w *worker, id string) error {
	_, err := w.client().TxPipelined(ctx, func(p redis.Pipeliner) error {
		p.Append(ctx, w.key, id)
		return p.Expire(ctx, w.key, time.Hour).Err()
	})
	return err
}

func appendInPipeline(ctx context.Context, w *worker, id string) error {
	p := w.client().Pipeline()
	p.Append(ctx, w.key, id)
	p.Expire(ctx, w.key, time.Hour)
	gets := queueGets(ctx, p)
	_, err := p.Exec(ctx)
	return expectFixed(err, gets...)
}

func appendWithWatch(ctx context.Context, w *worker, id string) error {
	for {
		err := w.client().Watch(ctx, func(tx *redis.Tx) error {
			old, err := tx.Get(ctx, w.key).Result()
			if unlessNil(err) != nil {
				return err
			}
			_, err = tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Set(ctx, w.key, old+id, 0).Err() })
			return err
		}, w.key)
		if err != redis.TxFailedErr { // the move of a key counts as a change
			return err
		}
	}
}

var wholeCluster = []*call{
	{name: "DBSIZE", do: func(ctx context.Context, w *worker) error {
		n, err := w.client().DBSize(ctx).Result()
		return expect(n > 0, true, err)
	}},
	{name: "SCAN", costly: true, do: scanWithCursor},
	{name: "ScanAll", covers: "Client.ScanAll", costly: true, notBridge: true, do: func(ctx context.Context, w *worker) error {
		if w.control {
			return scanWithCursor(ctx, w)
		}
		var found []string
		for key, err := range w.own().ScanAll(ctx, "*fixed*") {
			if err != nil {
				return err
			}
			found = append(found, key)
		}
		return expectAllFixed(found, nil)
	}},
	{name: "UnlinkAll", covers: "Client.UnlinkAll", costly: true, notBridge: true, do: unlinkAllAndSet},
	{name: "ForEachMaster", covers: "Client.ForEachMaster", costly: true, notBridge: true, do: func(ctx context.Context, w *worker) error {
		resumeTraffic(ctx, w)
		ping := func(ctx context.Context, node *redis.Client) error { return node.Ping(ctx).Err() }
		if client, ok := w.client().(nodeClients); ok {
			return client.ForEachMaster(ctx, ping)
		}
		return ping(ctx, w.client().(*redis.Client))
	}},
	{name: "MasterForKey", covers: "Client.MasterForKey", notBridge: true, do: func(ctx context.Context, w *worker) (err error) {
		resumeTraffic(ctx, w)
		node, _ := w.client().(*redis.Client)
		if client, ok := w.client().(nodeClients); ok {
			if node, err = client.MasterForKey(ctx, beside); err != nil {
				return err
			}
		}
		return expectFixed(nil, node.Get(ctx, beside+"fixed"))
	}},
}

// resumeTraffic makes an idle client write to each master. A service uses its node clients seldom, but has other traffic, by which
// go-redis gets rid of their dead connections.
func resumeTraffic(ctx context.Context, w *worker) {
	if w.pace == idle {
		for _, tag := range []string{beside, middle, far} {
			w.client().Del(ctx, tag+"missing")
		}
	}
}

// nodeClients is what a cluster client of go-redis has too.
type nodeClients interface {
	ForEachMaster(context.Context, func(context.Context, *redis.Client) error) error
	MasterForKey(context.Context, string) (*redis.Client, error)
}

func scanWithCursor(ctx context.Context, w *worker) error {
	var found []string
	keys := w.client().Scan(ctx, 0, "*fixed*", 1000).Iterator()
	for key := range keys.Vals(ctx) {
		found = append(found, key)
	}
	return expectAllFixed(found, keys.Err())
}

// unlinkAllAndSet deletes what its last call has set. The count can be too low after a lost reply, so it looks for the keys instead.
func unlinkAllAndSet(ctx context.Context, w *worker) error {
	m, suffix := multiKey{worker: w}, ":"+w.key+":unlinked"
	keys := []string{w.key + suffix, far + suffix}
	if err := unlinkAll(ctx, w, "*"+suffix); err != nil {
		return w.wrote(err)
	}
	if w.knowsState() {
		if err := m.expectValues(w.fresh(ctx), keys, make([]string, len(keys))); err != nil {
			return err
		}
	}
	return w.wrote(m.set(ctx, keys, "v"))
}

func unlinkAll(ctx context.Context, w *worker, match string) error {
	if !w.control {
		_, err := w.own().UnlinkAll(ctx, match)
		return err
	}
	unlink := func(ctx context.Context, node *redis.Client) error {
		keys := node.Scan(ctx, 0, match, 1000).Iterator()
		for key := range keys.Vals(ctx) {
			if err := w.client().Unlink(ctx, key).Err(); err != nil {
				return err
			}
		}
		return keys.Err()
	}
	if client, ok := w.client().(nodeClients); ok {
		return client.ForEachMaster(ctx, unlink)
	}
	return unlink(ctx, w.client().(*redis.Client))
}

var slowCalls = []*call{
	{name: "slow-script", slowness: silenced, do: runMarkedScript},
	{name: "spinning-script", slowness: spins, do: runMarkedScript},
	{name: "slow-GET", slowness: silenced, do: getFixed},
	appending("slow-write", "", appendCommand).inSilence(),
}

func (c *call) inSilence() *call {
	c.slowness = silenced
	return c
}

// markedScript writes its first key to the server's log, and is then busy for ARGV[1] seconds. Newer servers freeze TIME in a
// script, and older ones lack os.clock.
const markedScript = `redis.log(redis.LOG_WARNING, 'has run ' .. KEYS[1])
local hasClock, clock = pcall(function() return os.clock end)
if not hasClock then
	clock = function() local t = redis.call('time') return t[1] + t[2] / 1e6 end
end
local stop = clock() + ARGV[1]
while ARGV[1] ~= '0' and clock() < stop do end
return 1`

// spin is enough for a node to become suspect.
const spin = 600 * ms

func runMarkedScript(ctx context.Context, w *worker) error {
	key, busy := fixedKeys[0], time.Duration(0)
	if w.counts && w.runs == nil {
		key, w.runs = w.key, w.site.countRuns(w.key)
		if w.call.slowness == spins {
			busy = spin
		}
	}
	return w.client().EvalRO(ctx, markedScript, []string{key}, busy.Seconds()).Err()
}

func getFixed(ctx context.Context, w *worker) error {
	return expectFixed(nil, w.client().Get(ctx, fixedNear[w.turn%len(fixedNear)]))
}

func queueGets(ctx context.Context, p redis.Pipeliner) []*redis.StringCmd {
	return []*redis.StringCmd{p.Get(ctx, fixedNear[0]), p.Get(ctx, far+"fixed"), p.Get(ctx, fixedNear[1])}
}

var errWrongValue = errors.New("wrong value")

// expect returns err, or else an error if the value is wrong. A missing key is a value.
func expect[T comparable](got, want T, err error) error {
	if err = unlessNil(err); err == nil && got != want {
		return fmt.Errorf("%w: %.80q instead of %.80q", errWrongValue, fmt.Sprint(got), fmt.Sprint(want))
	}
	return err
}

// expectFixed checks the GETs of fixed keys, in a call that has ended with err. Those that have not failed must be right anyway.
func expectFixed(err error, gets ...*redis.StringCmd) error {
	err = unlessNil(err)
	for _, get := range gets {
		own := expect(get.Val(), get.Args()[1].(string), get.Err())
		if err == nil || errors.Is(own, errWrongValue) {
			err = own
		}
	}
	return err
}

func expectAllFixed(found []string, err error) error {
	slices.Sort(found)
	return expect(len(slices.Compact(found)), len(fixedKeys), err)
}

func unlessNil(err error) error {
	if err == redis.Nil {
		return nil
	}
	return err
}
