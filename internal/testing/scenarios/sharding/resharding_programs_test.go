//go:build integration

package sharding_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/hashtag"
)

const appendScript = "return(redis.call('append',KEYS[1],ARGV[1]))"

// The commands of the random programs. K is a string key, L a list, X a string key in any slot, and V a new value.
var (
	withOneKey = []string{
		"set K V", "set K V ex 5000", "set K V nx", "append K V", "get K", "getdel K", "del K", "expire K 9000", "persist K",
		"rpush L V", "lpop L", "lrange L 0 -1", "eval " + appendScript + " 1 K V", "evalsha " + redis.NewScript(appendScript).Hash() + " 1 K V",
	}
	withSeveralKeys = []string{
		"mget K K", "mset K V K V", "msetnx K V K V", "del K K", "exists K K", "rename K K", "lmove L L left right",
		"eval return{redis.call('get',KEYS[2]),redis.call('append',KEYS[1],ARGV[1])} 2 K K V",
	}
	acrossSlots = []string{"mget K K X", "mset K V X V K V", "del X K K", "exists K X K"}
	msetexForms = []string{"msetex 2 K V K V ex 5000", "msetex 1 K V xx ex 9000", "msetex 2 K V K V nx"}
)

// A face is a way to send commands.
type face struct {
	name    string
	send    func(ctx context.Context, cmds []redis.Cmder) error
	oneSlot bool // each command's keys must share a slot
	atomic  bool // the commands are a transaction
	waits   bool // no command can overtake another, so none may fail
}

func sendThrough(pipeline func() redis.Pipeliner, last ...any) func(context.Context, []redis.Cmder) error {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		p := pipeline()
		_ = p.BatchProcess(ctx, cmds...)
		if last != nil {
			p.Do(ctx, last...)
		}
		_, err := p.Exec(ctx)
		return err
	}
}

// errSeparateCalls has an unknown outcome, so it claims nothing.
var errSeparateCalls = errors.New("each command was a call of its own")

func sendEach(process func(context.Context, redis.Cmder) error) func(context.Context, []redis.Cmder) error {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			_ = process(ctx, cmd)
		}
		for _, cmd := range cmds {
			_ = cmd.Err() // waits for an asynchronous auto-pipeliner
		}
		return errSeparateCalls
	}
}

func sendWatched(client redis.UniversalClient) func(context.Context, []redis.Cmder) error {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		watch := func(tx *redis.Tx) error {
			_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.BatchProcess(ctx, cmds...) })
			return err
		}
		err := client.Watch(ctx, watch, keysIn(cmds[0])[0])
		for err == redis.TxFailedErr { // a move counts as a change
			time.Sleep(5 * time.Millisecond)
			err = client.Watch(ctx, watch, keysIn(cmds[0])[0])
		}
		if slotmesh.OutcomeOf(err) != slotmesh.Done { // the function may not have been called
			for _, cmd := range cmds {
				cmd.SetErr(err)
			}
		}
		return err
	}
}

// commonFaces returns the faces that the ClusterClient of go-redis has too.
func commonFaces(client redis.UniversalClient) []face {
	return []face{
		{name: "Process", send: sendEach(client.Process), oneSlot: true, waits: true},
		{name: "Pipeline", send: sendThrough(client.Pipeline), oneSlot: true},
		{name: "TxPipeline", send: sendThrough(client.TxPipeline), oneSlot: true, atomic: true, waits: true},
	}
}

func allFaces(client *slotmesh.Client, auto, async *redis.AutoPipeliner, bridge *redis.Client, clusterBridge *redis.ClusterClient) []face {
	return append(commonFaces(client),
		face{name: "Pipeline across slots", send: sendThrough(client.Pipeline)},
		face{name: "Pipeline with WAIT", send: sendThrough(client.Pipeline, "wait", 0, 1), oneSlot: true},
		face{name: "AutoPipeline", send: sendEach(auto.Process), waits: true},
		face{name: "AsyncAutoPipeline", send: sendEach(async.Process)},
		face{name: "RedisOptions", send: sendThrough(bridge.Pipeline)},
		face{name: "RedisClusterOptions, Process", send: sendEach(clusterBridge.Process), waits: true},
		face{name: "RedisClusterOptions, Pipeline", send: sendThrough(clusterBridge.Pipeline)},
		face{name: "RedisClusterOptions, TxPipeline", send: sendThrough(clusterBridge.TxPipeline), oneSlot: true, atomic: true, waits: true},
		face{name: "RedisClusterOptions, Watch", send: sendWatched(clusterBridge), oneSlot: true, atomic: true, waits: true},
		face{name: "batch.Do", oneSlot: true, send: func(ctx context.Context, cmds []redis.Cmder) error {
			_, err := batch.Do(ctx, client, cmds, batch.WithLimits(batch.Limits{Keys: 4}))
			return err
		}},
		face{name: "Watch", send: sendWatched(client), oneSlot: true, atomic: true, waits: true},
	)
}

func keysIn(cmd redis.Cmder) (keys []string) {
	for _, arg := range cmd.Args() {
		if text, _ := arg.(string); strings.HasPrefix(text, "{") {
			keys = append(keys, text)
		}
	}
	return keys
}

// otherTagOf returns a second hash tag for a slot, for keys that share it by chance.
func otherTagOf(slot uint16) string {
	for i := 0; ; i++ {
		if tag := fmt.Sprint("{chance", i, "}"); hashtag.Slot(tag) == slot {
			return tag
		}
	}
}

// A program is a series of random calls. It has keys of its own, so its results do not depend on the scheduling.
type program struct {
	*rand.Rand
	keys   map[string][]string // by their letter in a command
	values int
	calls  []programCall
}

type programCall struct {
	face
	cmds []redis.Cmder
	err  error
}

// newProgram returns a program whose keys K and L are in slot 0.
func newProgram(seed uint64, id int, chanceTag string) *program {
	key := func(slot uint16, name string) string { return fmt.Sprint("{", hashtag.ForSlot(slot), "}", name, id) }
	return &program{Rand: rand.New(rand.NewPCG(seed, uint64(id))), keys: map[string][]string{
		"K": {key(0, "a"), key(0, "b"), key(0, "c"), fmt.Sprint(chanceTag, id)},
		"L": {key(0, "l"), key(0, "m")},
		"X": {key(1, "x"), key(16000, "y")},
	}}
}

func pick[T any](p *program, from []T) T { return from[p.IntN(len(from))] }

func (p *program) command(form string) redis.Cmder {
	var args []any
	for word := range strings.FieldsSeq(form) {
		if keys, ok := p.keys[word]; ok {
			word = pick(p, keys)
		} else if word == "V" {
			p.values++
			word = fmt.Sprint("v", p.values)
		}
		args = append(args, word)
	}
	return redis.NewCmd(context.Background(), args...)
}

func (p *program) call(ctx context.Context, f face, forms ...string) {
	call := programCall{face: f}
	for _, form := range forms {
		call.cmds = append(call.cmds, p.command(form))
	}
	call.err = f.send(ctx, call.cmds)
	for i, cmd := range call.cmds { // through a bridge, a nil reply shows a later failure, and must still be true
		failsLater := slices.ContainsFunc(call.cmds[i+1:], func(later redis.Cmder) bool { return claimedOutcome(later) != slotmesh.Done })
		if failsLater && redis.HasErrorPrefix(cmd.Err(), "SLOTMESH the reply was nil") {
			cmd.SetErr(redis.Nil)
		}
	}
	p.calls = append(p.calls, call)
}

// randomCall sends two to six commands, of which a third have several keys.
func (p *program) randomCall(ctx context.Context, f face, skips func(f face, form string) bool) {
	several := slices.Concat(withSeveralKeys, msetexForms)
	if !f.oneSlot {
		several = slices.Concat(several, acrossSlots, acrossSlots)
	}
	var forms []string
	for n := 2 + p.IntN(5); len(forms) < n; {
		if form := pick(p, pick(p, [][]string{withOneKey, withOneKey, several})); !skips(f, form) {
			forms = append(forms, form)
		}
	}
	p.call(ctx, f, forms...)
}

// readAndDelete is the last call of a program. It reads each key's value, and its TTL in thousands of seconds.
func (p *program) readAndDelete(ctx context.Context, f face) {
	var forms []string
	for _, key := range slices.Concat(p.keys["K"], p.keys["X"]) {
		forms = append(forms, "eval return(math.ceil(redis.call('ttl',KEYS[1])/1000)) 1 "+key, "getdel "+key)
	}
	for _, key := range p.keys["L"] {
		forms = append(forms, "lrange "+key+" 0 -1", "del "+key)
	}
	p.call(ctx, f, forms...)
}

func (p *program) String() string {
	var b strings.Builder
	for _, call := range p.calls {
		fmt.Fprintln(&b, call.name, call.err)
		for _, cmd := range call.cmds {
			fmt.Fprintln(&b, "   ", cmd)
		}
	}
	return b.String()
}
