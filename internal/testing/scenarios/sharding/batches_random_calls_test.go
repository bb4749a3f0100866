//go:build integration

package sharding_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/batch"
)

// callKinds lists the calls with many keys that callers use.
var callKinds = []struct {
	name   string
	native bool // the function accepts the strategy Native
	make   makeCall
}{
	{"UnlinkAll", false, (*caller).unlinkAll},
	{"MGet", true, (*caller).mget},
	{"MSet", true, (*caller).mset},
	{"MSetEx", true, (*caller).msetex},
	{"Del", true, countingCall(batch.Del, delRequest)},
	{"Unlink", true, countingCall(batch.Unlink, delRequest)},
	{"Exists", true, countingCall(batch.Exists, existsRequest)},
	{"Touch", true, countingCall(batch.Touch, existsRequest)},
	{"Do", false, (*caller).do},
	{"Transactions", false, (*caller).transactions},
	{"HSetAs", false, (*caller).hsetAs},
	{"HMGetAs", false, (*caller).hmgetAs},
	{"MSetAsSeq", false, (*caller).msetAsSeq},
	{"MGetSeq", false, (*caller).mgetSeq},
	{"MSetSeq", false, (*caller).msetSeq},
	{"UnlinkSeq", false, (*caller).unlinkSeq},
}

type makeCall func(*caller, context.Context, []*trackedKey, []batch.Option)

const (
	isNil   = "(nil)"
	isError = "(error)" // the reply if the value of the key has the wrong type for the command
)

var (
	getRequest = request{"get", true, func(c contents) (contents, string) { return c, valueOrNil(c.value, c.there) }}

	existsRequest = request{"exists", true, func(c contents) (contents, string) { return c, oneIf(c.there) }}
	delRequest    = request{"del", false, func(c contents) (contents, string) { return contents{}, oneIf(c.there) }}

	incrRequest = request{"incr", false, func(c contents) (contents, string) {
		n, err := strconv.Atoi(c.value)
		if c.there && err != nil {
			return c, isError
		}
		c.value, c.there = strconv.Itoa(n+1), true
		return c, c.value
	}}
	appendRequest = request{"append", false, func(c contents) (contents, string) {
		c.value, c.there = c.value+"x", true
		return c, strconv.Itoa(len(c.value))
	}}
	expireRequest = request{"expire", false, func(c contents) (contents, string) {
		c.expires = c.there
		return c, oneIf(c.there)
	}}
	persistRequest = request{"persist", false, func(c contents) (contents, string) {
		expired := c.expires
		c.expires = false
		return c, oneIf(expired)
	}}
)

func setRequest(value string, expires bool) request {
	return request{"set " + value, false, func(contents) (contents, string) {
		return contents{value: value, there: true, expires: expires}, "1" // "1" is this key's share of the total count that MSet returns
	}}
}

func valueOrNil(value string, there bool) string {
	if !there {
		return isNil
	}
	return value
}

func oneIf(is bool) string {
	if is {
		return "1"
	}
	return "0"
}

func names(keys []*trackedKey) (names []string) {
	for _, k := range keys {
		names = append(names, k.name)
	}
	return names
}

func (c *caller) mget(ctx context.Context, keys []*trackedKey, opts []batch.Option) {
	values, err := batch.MGet(ctx, c.client, names(keys), opts...)
	c.check(&madeCall{
		keys: keys, requests: slices.Repeat([]request{getRequest}, len(keys)), outcomes: &values.Outcomes,
		reply: func(i int) string { return valueOrNil(values.At(i)) },
	}, err)
}

// countingCall returns a makeCall for the batch function f. The function f must be one that returns no reply per key,
// but only the number of keys that existed.
func countingCall(f func(context.Context, batch.Executor, []string, ...batch.Option) (*batch.Results, error), r request) makeCall {
	return func(c *caller, ctx context.Context, keys []*trackedKey, opts []batch.Option) {
		results, err := f(ctx, c.client, names(keys), opts...)
		c.check(&madeCall{
			keys: keys, requests: slices.Repeat([]request{r}, len(keys)), outcomes: &results.Outcomes, count: results.Count,
		}, err)
	}
}

func (c *caller) mset(ctx context.Context, keys []*trackedKey, opts []batch.Option) {
	pairs, requests := c.pairs(keys, false)
	results, err := batch.MSet(ctx, c.client, pairs, opts...)
	c.checkPairs(keys, requests, results, err)
}

func (c *caller) msetex(ctx context.Context, keys []*trackedKey, opts []batch.Option) {
	pairs, requests := c.pairs(keys, true)
	results, err := batch.MSetEx(ctx, c.client, pairs, time.Hour, opts...)
	c.checkPairs(keys, requests, results, err)
}

func (c *caller) pairs(keys []*trackedKey, expires bool) (pairs []batch.Pair, requests []request) {
	for _, k := range keys {
		value := c.text()
		pairs = append(pairs, batch.Pair{Key: k.name, Value: value})
		requests = append(requests, setRequest(value, expires))
	}
	return pairs, requests
}

// checkPairs checks the results of a call that sets key-value pairs. If a key occurs in several pairs, the call sends
// only the last pair. The earlier pairs must report the same outcome as the last one.
func (c *caller) checkPairs(keys []*trackedKey, requests []request, results *batch.Results, err error) {
	last := make(map[*trackedKey]int)
	for i, k := range keys {
		if before, named := last[k]; named {
			requests[before] = request{}
		}
		last[k] = i
	}
	c.check(&madeCall{keys: keys, requests: requests, outcomes: &results.Outcomes, count: results.Count}, err)
	for i, k := range keys {
		if got, want := results.Outcome(i), results.Outcome(last[k]); got != want {
			c.errorf("%s is %v, but the pair that was sent for it %v", k.name, got, want)
		}
	}
}

// doCommands lists commands for Do, each with the arguments after its key.
var doCommands = []struct {
	request
	args []any
}{
	{getRequest, nil},
	{incrRequest, nil},
	{appendRequest, []any{"x"}},
	{expireRequest, []any{3600}},
	{persistRequest, nil},
}

func (c *caller) do(ctx context.Context, keys []*trackedKey, opts []batch.Option) {
	var requests []request
	var cmds []redis.Cmder
	for _, k := range keys {
		command := doCommands[c.random.IntN(len(doCommands))]
		requests = append(requests, command.request)
		cmds = append(cmds, redis.NewCmd(ctx, append([]any{command.name, k.name}, command.args...)...))
	}
	before := c.refusals()
	results, err := batch.Do(ctx, c.client, cmds, opts...)
	c.check(&madeCall{
		keys: keys, requests: requests, outcomes: &results.Outcomes, once: true,
		reply:   func(i int) string { return replyTo(cmds[i].(*redis.Cmd)) },
		inOrder: c.refusals() == before, // order is guaranteed only if no command was redirected or retried
	}, err)
}

// transactions runs two commands for each key. The model takes them for one request, so it notices if only one has run.
func (c *caller) transactions(ctx context.Context, keys []*trackedKey, opts []batch.Option) {
	requests, cmds := make([]request, len(keys)), make([][2]*redis.Cmd, len(keys))
	before := c.refusals()
	results, err := batch.Transactions(ctx, c.client, names(keys), func(i int, tx redis.Pipeliner) {
		first, second := doCommands[c.random.IntN(len(doCommands))], doCommands[c.random.IntN(len(doCommands))]
		cmds[i][0] = tx.Do(ctx, append([]any{first.name, keys[i].name}, first.args...)...)
		cmds[i][1] = tx.Do(ctx, append([]any{second.name, keys[i].name}, second.args...)...)
		requests[i] = request{first.name + "+" + second.name, first.reads && second.reads, func(c contents) (contents, string) {
			c, one := first.does(c)
			c, two := second.does(c)
			return c, one + "+" + two
		}}
	}, opts...)
	c.check(&madeCall{
		keys: keys, requests: requests, outcomes: &results.Outcomes, once: true,
		reply:   func(i int) string { return replyTo(cmds[i][0]) + "+" + replyTo(cmds[i][1]) },
		inOrder: c.refusals() == before,
	}, err)
}

// oneField is a hash whose field counts as the value of its key.
type oneField struct {
	Value string `redis:"value"`
}

func (c *caller) hsetAs(ctx context.Context, keys []*trackedKey, opts []batch.Option) {
	keys = c.hashesBeside(keys)
	pairs, requests := c.pairs(keys, true)
	var items []batch.Item[oneField]
	for _, pair := range pairs {
		items = append(items, batch.Item[oneField]{Key: pair.Key, Value: oneField{pair.Value}, TTL: time.Hour})
	}
	results, err := batch.HSetAs(ctx, c.client, items, opts...)
	c.checkPairs(keys, requests, results, err)
}

func (c *caller) hmgetAs(ctx context.Context, keys []*trackedKey, opts []batch.Option) {
	keys = c.hashesBeside(keys)
	values, err := batch.HMGetAs[oneField](ctx, c.client, names(keys), opts...)
	c.check(&madeCall{
		keys: keys, requests: slices.Repeat([]request{getRequest}, len(keys)), outcomes: values.Outcomes,
		reply: func(i int) string {
			hash, there := values.At(i)
			return valueOrNil(hash.Value, there)
		},
	}, err)
}

func replyTo(cmd *redis.Cmd) string {
	switch err := cmd.Err(); {
	case err == redis.Nil:
		return isNil
	case err != nil:
		return isError
	default:
		return fmt.Sprint(cmd.Val())
	}
}
