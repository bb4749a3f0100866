//go:build integration

package typedcheck

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

const (
	callersOfProgram = 8
	stepsOfCaller    = 60
)

// In a healthy cluster, a random program has the same results and leaves the same data with both clients.
//
// The callers of a program run at the same time, and share the client, its connections and its auto-pipeliners. Each
// has keys of its own, so its results do not depend on the scheduling. All of them also increment shared counters.
func TestRandomProgramsBehaveAsWithGoRedis(t *testing.T) {
	t.Parallel()
	cluster, seeds := realcluster.Start(t, realcluster.Config{}), 4
	if integration.Soak() {
		seeds = 200
	}
	testseed.Run(t, seeds, func(t *testing.T, seed uint64) {
		want := runProgram(t, cluster.Addrs(), redis.NewClusterClient(programOptions(cluster, 2+int(seed%2))), seed)
		got := runProgram(t, cluster.Addrs(), slotmesh.NewClusterClient(programOptions(cluster, 2+int(seed%2))), seed)
		requireSameLogs(t, want, got, never)
	})
}

// The random programs avoid these cases. Each is a line in docs/guide/moving-from-go-redis.md.
func TestKnownDifferencesOfPrograms(t *testing.T) {
	t.Parallel()
	cluster := realcluster.Start(t, realcluster.Config{})
	observe := func(client rawClient, key string) map[string]bool {
		defer client.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		facts := map[string]bool{}
		seenBy := func(hook func(*redis.Tx)) bool {
			var c caller
			require.NoError(t, client.Watch(ctx, func(tx *redis.Tx) error {
				hook(tx)
				return tx.Exists(context.WithValue(ctx, hookOrderKey{}, hookOrder{&c, -1}), key).Err()
			}, key))
			return len(c.log) > 0
		}
		facts["Tx.AddHook has no effect"] = !seenBy(func(tx *redis.Tx) { tx.AddHook(programHook{}) })
		client.AddHook(programHook{})
		facts["the client's hooks see the commands in Watch"] = seenBy(func(*redis.Tx) {})

		cmds, _ := client.Pipelined(ctx, func(p redis.Pipeliner) error {
			p.Incr(ctx, key)
			p.Set(ctx, key, struct{}{}, 0)
			return nil
		})
		facts["an argument that cannot be encoded fails only its command"] = cmds[0].Err() == nil
		_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { p.Incr(ctx, key); p.DBSize(ctx); return nil })
		facts["DBSize in a transaction fails"] = err != nil
		auto, err := client.AutoPipeline()
		require.NoError(t, err)
		facts["Watch of an auto-pipeliner fails"] = auto.Watch(ctx, func(*redis.Tx) error { return nil }, key) != nil
		return facts
	}
	goRedis := observe(redis.NewClusterClient(programOptions(cluster, 3)), "a")
	for fact, holds := range observe(slotmesh.NewClusterClient(programOptions(cluster, 3)), "b") {
		assert.True(t, holds, "slotmesh: %s", fact)
		assert.False(t, goRedis[fact], "go-redis: %s", fact)
	}
}

// programOptions has long timeouts, because the machine may be busy.
func programOptions(cluster *realcluster.Cluster, protocol int) *redis.ClusterOptions {
	return &redis.ClusterOptions{
		Addrs: cluster.Addrs(), Protocol: protocol,
		DialTimeout: time.Minute, ReadTimeout: time.Minute, PoolTimeout: time.Minute,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
}

// A rawClient has the methods of both clients that the programs use.
type rawClient interface {
	redis.UniversalClient
	DoRaw(ctx context.Context, args ...any) *redis.RawCmd
	DoRawWriteTo(ctx context.Context, w io.Writer, args ...any) *redis.RawWriteToCmd
}

// runProgram runs the program of the seed on an empty cluster, and closes the client. It returns a log for each
// caller, and one with the final data.
func runProgram(t *testing.T, masters []string, client rawClient, seed uint64) [][]line {
	defer client.Close()
	for _, addr := range masters {
		node := redis.NewClient(&redis.Options{Addr: addr, Protocol: 2, ReadTimeout: time.Minute})
		require.NoError(t, errors.Join(node.FlushAll(t.Context()).Err(), node.ScriptFlush(t.Context()).Err(), node.Close()))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // without a deadline, slotmesh waits only seconds for a node
	defer cancel()
	require.Equal(t, redis.Nil, client.Get(ctx, "missing").Err()) // loads the slot map, which an ended context could not do
	if seed/2%2 == 0 {
		client.AddHook(programHook{})
	}
	auto, err := client.AutoPipeline()
	require.NoError(t, err)
	async, err := client.AsyncAutoPipeline()
	require.NoError(t, err)

	logs := make([][]line, callersOfProgram)
	var running sync.WaitGroup
	for i := range logs {
		c := &caller{Rand: rand.New(rand.NewPCG(seed, uint64(i))), id: i, client: client, auto: auto, async: async}
		running.Go(func() {
			for range stepsOfCaller {
				c.step(ctx)
			}
			logs[i] = c.log
		})
	}
	running.Wait()
	return append(logs, finalData(t, masters))
}

// A line is one entry in the log of a caller.
type line struct {
	text  string
	stale staleness
	// ordinary says that the call had no error, or one that depends on the data.
	ordinary bool
}

// A staleness says with which options a result may come from a replica. Each value includes those before it.
type staleness int

const (
	never         staleness = iota
	withoutWrites           // a read in a call without writes
	besideWrites            // a read in a pipeline that writes other keys
)

// requireSameLogs compares the logs of two runs. It returns how many lines differ because they come from a replica.
func requireSameLogs(t *testing.T, want, got [][]line, allowed staleness) (stale int) {
	t.Helper()
	for i := range want {
		var story []string
		for n := range min(len(want[i]), len(got[i])) {
			w, g := want[i][n], got[i][n]
			mayDiffer := w.stale != never && w.stale <= allowed && w.ordinary && g.ordinary
			if mayDiffer && w.text != g.text {
				stale++
			} else {
				require.Equal(t, w.text, g.text, "log %d, line %d, after:\n%s", i, n, strings.Join(story[max(0, n-8):], "\n"))
			}
			story = append(story, g.text)
		}
		require.Len(t, got[i], len(want[i]))
	}
	return stale
}

// finalData describes all keys, without using the clients under test.
func finalData(t *testing.T, masters []string) (lines []line) {
	const describe = `
		local read = {string = {'get'}, list = {'lrange', 0, -1}, hash = {'hgetall'}, zset = {'zrange', 0, -1, 'withscores'}}
		local how = read[redis.call('type', KEYS[1]).ok]
		return {KEYS[1], redis.call('ttl', KEYS[1]) > 0, redis.call(how[1], KEYS[1], unpack(how, 2))}`
	for _, addr := range masters {
		node := redis.NewClient(&redis.Options{Addr: addr, Protocol: 2, ReadTimeout: time.Minute})
		defer node.Close()
		keys, err := node.Keys(t.Context(), "*").Result()
		require.NoError(t, err)
		for _, key := range keys {
			value, err := node.Eval(t.Context(), describe, []string{key}).Result()
			require.NoError(t, err)
			lines = append(lines, line{text: short(value)})
		}
	}
	require.NotEmpty(t, lines)
	slices.SortFunc(lines, func(a, b line) int { return cmp.Compare(a.text, b.text) })
	return lines
}

// short prints v. If the text is long, a checksum replaces its end.
func short(v any) string {
	text := fmt.Sprint(v)
	if len(text) > 200 {
		return fmt.Sprintf("%.200s... %x", text, crc32.ChecksumIEEE([]byte(text)))
	}
	return text
}

// A caller is one goroutine of a program. Its choices depend only on the seed.
type caller struct {
	*rand.Rand
	id          int
	client      rawClient
	auto, async *redis.AutoPipeliner

	tag string // the hash tag of the next keys; "" for a random one
	log []line

	cancelled bool // the context of this step has ended; a hook may hide that in the error
}

// A typedFace is any face of a client that has the typed commands.
type typedFace interface {
	redis.Cmdable
	Process(ctx context.Context, cmd redis.Cmder) error
}

func (c *caller) logf(format string, args ...any) {
	c.log = append(c.log, line{text: fmt.Sprintf(format, args...)})
}

// logResults logs all that a program can learn from the commands.
func (c *caller) logResults(cmds ...redis.Cmder) {
	for _, cmd := range cmds {
		values, err := result(cmd)
		if strings.HasSuffix(fmt.Sprint(cmd.Args()[1]), "shared") {
			values = nil // it depends on the other callers
		}
		if cmd.Name() == "mget" && err != nil && c.cancelled {
			values = nil // slotmesh returns a nil for each key: see docs/guide/moving-from-go-redis.md
		}
		c.logf("%s: %s, %s", short(cmd.Args()), short(values), describeError(err))
	}
}

// markLast sets the staleness of the last line, whose call has ended with err.
func (c *caller) markLast(stale staleness, err error) {
	last := &c.log[len(c.log)-1]
	last.stale = stale
	last.ordinary = err == nil || err == redis.Nil || err == errOfHook || strings.Contains(err.Error(), "WRONGTYPE")
}

// logAlone logs commands that were each a call of its own.
func (c *caller) logAlone(cmds ...redis.Cmder) {
	for _, cmd := range cmds {
		c.logResults(cmd)
		c.markLast(stalenessOf(cmd, nil), cmd.Err())
	}
}

// logPipeline is logExec for a pipeline that is no transaction.
func (c *caller) logPipeline(cmds []redis.Cmder, err error) {
	var most staleness
	for _, cmd := range cmds {
		stale := stalenessOf(cmd, cmds)
		c.logResults(cmd)
		c.markLast(stale, cmd.Err())
		most = max(most, stale)
	}
	c.logExecError(cmds, err)
	if slices.ContainsFunc(cmds, func(cmd redis.Cmder) bool { return cmd.Err() == err }) {
		err = nil // the line of that command has checked it
	}
	c.markLast(most, err)
}

// stalenessOf states the rule for replicas without the help of the client's own tables.
func stalenessOf(cmd redis.Cmder, pipeline []redis.Cmder) staleness {
	isRead := func(cmd redis.Cmder) bool {
		return slices.Contains(strings.Fields("get mget lrange hget hgetall hscan zrange eval_ro"), cmd.Name())
	}
	isItsKey := func(arg any) bool { return strings.HasPrefix(fmt.Sprint(arg), "{") && slices.Contains(cmd.Args(), arg) }
	writes := slices.DeleteFunc(slices.Clone(pipeline), isRead)
	conflicts := slices.ContainsFunc(writes, func(write redis.Cmder) bool { return slices.ContainsFunc(write.Args(), isItsKey) })
	switch {
	case !isRead(cmd), conflicts:
		return never
	case len(writes) > 0:
		return besideWrites
	}
	return withoutWrites
}

func describeError(err error) string {
	if errors.Is(err, context.Canceled) { // slotmesh wraps it: see "Errors" in docs/guide/moving-from-go-redis.md
		return "canceled"
	}
	return fmt.Sprintf("%T %v", err, err)
}

// logExec logs the results of a pipeline or transaction, and the error of Exec.
func (c *caller) logExec(cmds []redis.Cmder, err error) {
	c.logResults(cmds...)
	c.logExecError(cmds, err)
}

func (c *caller) logExecError(cmds []redis.Cmder, err error) {
	failed := slices.DeleteFunc(slices.Clone(cmds), func(cmd redis.Cmder) bool { return cmd.Err() == nil })
	if len(failed) > 1 && failed[0].Err() == redis.Nil && slices.ContainsFunc(failed, func(cmd redis.Cmder) bool { return cmd.Err() != redis.Nil }) {
		c.logf("Exec failed: %t", err != nil) // the clients may choose different ones of the errors
		return
	}
	c.logf("Exec: %s", describeError(err))
}

func (c *caller) randomTag() string { return keyOfMaster[c.IntN(len(keyOfMaster))] }

// key returns one of the caller's keys. Most of the time it has the given kind of value, or is missing.
func (c *caller) key(tag, kind string) string {
	if c.IntN(12) == 0 {
		kind = "text"
	}
	return fmt.Sprintf("{%s}%d:%s%d", tag, c.id, kind, c.IntN(2))
}

var (
	appendScript  = redis.NewScript(`return {redis.call('append', KEYS[1], ARGV[1]), redis.call('get', KEYS[2])}`)
	nilScript     = redis.NewScript(`return redis.call('get', KEYS[1])`)
	failingScript = redis.NewScript(`redis.call('set', KEYS[1], ARGV[1]) return redis.error_reply('MINE it failed')`)
)

// command calls a random command on a face.
func (c *caller) command(ctx context.Context, on typedFace) redis.Cmder {
	tag, value := cmp.Or(c.tag, c.randomTag()), strconv.Itoa(c.IntN(100))
	key := func(kind string) string { return c.key(tag, kind) }
	do := func(args ...any) redis.Cmder {
		cmd := redis.NewCmd(ctx, args...)
		_ = on.Process(ctx, cmd)
		return cmd
	}
	commands := []func() redis.Cmder{
		func() redis.Cmder { return on.Get(ctx, key("text")) },
		func() redis.Cmder { return on.Get(ctx, key("missing")) },
		func() redis.Cmder { return on.Set(ctx, key("text"), "v"+value, 0) },
		func() redis.Cmder { return on.Set(ctx, key("text"), strings.Repeat(value, 70_000), 0) },
		func() redis.Cmder { return on.SetNX(ctx, key("text"), value, time.Hour) },
		func() redis.Cmder { return on.GetDel(ctx, key("text")) },
		func() redis.Cmder { return on.Incr(ctx, key("number")) },
		func() redis.Cmder { return on.IncrByFloat(ctx, key("number"), 0.5) },
		func() redis.Cmder { return on.Incr(ctx, "{"+tag+"}shared") },
		func() redis.Cmder { return on.MGet(ctx, key("text"), key("number"), key("list")) },
		func() redis.Cmder { return on.MSet(ctx, key("text"), value, key("number"), value) },
		func() redis.Cmder { return on.Del(ctx, key("list"), key("number")) },
		func() redis.Cmder { return on.Rename(ctx, key("list"), key("list")) },
		func() redis.Cmder { return on.Expire(ctx, key("hash"), time.Hour) },
		func() redis.Cmder { return on.RPush(ctx, key("list"), value, "x") },
		func() redis.Cmder { return on.LPop(ctx, key("list")) },
		func() redis.Cmder { return on.LRange(ctx, key("list"), 0, -1) },
		func() redis.Cmder { return on.HSet(ctx, key("hash"), value[:1], value) },
		func() redis.Cmder { return on.HGet(ctx, key("hash"), value[:1]) },
		func() redis.Cmder { return on.HGetAll(ctx, key("hash")) },
		func() redis.Cmder { return on.HScan(ctx, key("hash"), 0, value[:1], 100) },
		func() redis.Cmder { return nilScript.EvalRO(ctx, on, []string{key("text")}) },
		func() redis.Cmder { return on.ZIncrBy(ctx, key("zset"), 1.5, value[:1]) },
		func() redis.Cmder { return on.ZRangeWithScores(ctx, key("zset"), 0, -1) },
		func() redis.Cmder { return appendScript.Eval(ctx, on, []string{key("text"), key("number")}, value) },
		func() redis.Cmder { return nilScript.Eval(ctx, on, []string{key("missing")}) },
		func() redis.Cmder { return failingScript.Eval(ctx, on, []string{key("text")}, value) },
		func() redis.Cmder {
			if inTransaction := c.tag != ""; inTransaction { // see "a transaction whose code is missing" in acceptedDifferences
				return failingScript.Eval(ctx, on, []string{key("text")}, value)
			}
			return on.EvalSha(ctx, strings.Repeat("0", 40), []string{key("text")})
		},
		func() redis.Cmder { return do("hgetall", key("hash")) },
		func() redis.Cmder { return do("set", key("text"), value, "no such option") },
	}
	return commands[c.IntN(len(commands))]()
}

// commands calls one to six random commands on a face.
func (c *caller) commands(ctx context.Context, on typedFace) (cmds []redis.Cmder) {
	for range 1 + c.IntN(6) {
		cmds = append(cmds, c.command(ctx, on))
	}
	return cmds
}

// step uses one random face of the client.
func (c *caller) step(ctx context.Context) {
	c.tag = ""
	queue := func(p redis.Pipeliner) error { c.commands(ctx, p); return nil }
	faces := []struct {
		name   string
		hooked bool // with both clients, the hooks see each call once, with the caller's context
		run    func()
	}{
		{"command", true, func() { c.logAlone(c.command(ctx, c.client)) }},
		{"pipeline", true, func() { c.logPipeline(c.client.Pipelined(ctx, queue)) }},
		{"transaction", true, func() { c.tag = c.randomTag(); c.logExec(c.client.TxPipelined(ctx, queue)) }},
		{"raw", true, func() { c.raw(ctx) }},
		{"Watch", false, func() { c.watch(ctx) }},
		{"script", false, func() { c.script(ctx) }},
		{"blocking", false, func() { c.blocking(ctx) }},
		{"AutoPipeline", false, func() { c.logAlone(c.commands(ctx, c.auto)...) }},
		{"AsyncAutoPipeline", false, func() { c.logAlone(c.commands(ctx, c.async)...) }},
		{"pipeline of AutoPipeline", true, func() { c.logPipeline(c.auto.Pipelined(ctx, queue)) }},
		{"transaction of AsyncAutoPipeline", true, func() { c.tag = c.randomTag(); c.logExec(c.async.TxPipelined(ctx, queue)) }},
	}
	face := faces[c.IntN(len(faces))]
	c.logf("%s", face.name)
	if face.hooked {
		ctx = context.WithValue(ctx, hookOrderKey{}, hookOrder{c, c.IntN(10)})
	}
	if c.cancelled = c.IntN(10) == 0 && face.name != "blocking"; c.cancelled {
		ended, cancel := context.WithCancel(ctx)
		cancel()
		ctx = ended
		c.logf("with an ended context")
	}
	face.run()
}

func (c *caller) raw(ctx context.Context) {
	name := []string{"get", "incr", "hgetall", "lpop"}[c.IntN(4)]
	key := c.key(c.randomTag(), []string{"text", "hash", "list"}[c.IntN(3)])
	if name == "incr" {
		key = c.key(c.randomTag(), "number")
	}
	switch c.IntN(3) {
	case 0:
		c.logAlone(c.client.Do(ctx, name, key))
	case 1:
		c.logAlone(c.client.DoRaw(ctx, name, key))
	default:
		var reply bytes.Buffer
		cmd := c.client.DoRawWriteTo(ctx, &reply, name, key)
		c.logAlone(cmd)
		c.logf("wrote %s", short(&reply))
		c.markLast(stalenessOf(cmd, nil), cmd.Err())
	}
}

func (c *caller) watch(ctx context.Context) {
	c.tag = c.randomTag()
	key, ending := c.key(c.tag, "text"), c.IntN(4)
	err := c.client.Watch(ctx, func(tx *redis.Tx) error {
		c.logResults(c.command(ctx, tx))
		switch ending {
		case 0:
			return errors.New("the caller gives up")
		case 1:
			c.logResults(c.client.Set(ctx, key, "changed", 0))
		}
		cmds, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { c.commands(ctx, p); return nil })
		c.logExec(cmds, err)
		if err == redis.TxFailedErr {
			return err
		}
		return nil
	}, key)
	c.logf("Watch: %s", describeError(err))
}

// script runs a script that the node may not have yet.
func (c *caller) script(ctx context.Context) {
	on := []redis.Scripter{c.client, c.auto, c.async}[c.IntN(3)]
	script, tag := []*redis.Script{appendScript, nilScript, failingScript}[c.IntN(3)], c.randomTag()
	value, err := script.Run(ctx, on, []string{c.key(tag, "text"), c.key(tag, "number")}, "s").Result()
	c.logf("%s, %s", short(value), describeError(err))
}

// blocking waits for an element that another goroutine pushes.
func (c *caller) blocking(ctx context.Context) {
	on, key := []redis.Cmdable{c.client, c.auto, c.async}[c.IntN(3)], fmt.Sprintf("{%s}%d:jobs", c.randomTag(), c.id)
	pushed := make(chan redis.Cmder)
	go func() { pushed <- c.client.RPush(ctx, key, "job") }()
	c.logResults(on.BLPop(ctx, time.Minute, key), <-pushed)
}

// A hookOrder is the value of a context that tells programHook to log a call, and how to treat it.
type hookOrder struct {
	*caller
	action int
}

type hookOrderKey struct{}

var errOfHook = errors.New("the hook objects")

// programHook reads the results of all commands, as a tracing hook does. It stops some calls, and changes the error
// of others.
type programHook struct{}

func (programHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h programHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		return h.around(ctx, []redis.Cmder{cmd}, func() error { return next(ctx, cmd) })
	}
}

func (h programHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return h.around(ctx, cmds, func() error { return next(ctx, cmds) })
	}
}

func (programHook) around(ctx context.Context, cmds []redis.Cmder, next func() error) error {
	order, ordered := ctx.Value(hookOrderKey{}).(hookOrder)
	if name := cmds[0].Name(); name == "hello" || name == "client" {
		return next() // the hooks of a redis.Client also see its handshakes
	}
	if ordered && order.action == 0 {
		return errOfHook
	}
	err := next()
	for _, cmd := range cmds {
		if _ = cmd.Err(); ordered {
			order.logf("the hook saw %s", cmd.Name())
		}
	}
	if ordered && order.action == 1 {
		return errOfHook
	}
	return err
}
