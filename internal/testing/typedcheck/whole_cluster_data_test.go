//go:build integration

package typedcheck

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// Values for clusterRow.reason, which says why slotmesh and go-redis differ. Several test cases share them.
const (
	asksOneNode    = "go-redis asks one node, which knows only its own part"
	changesOneNode = "go-redis sends it to one node, and the others stay unchanged"
)

var keyspaceRows = []clusterRow{
	{method: "DBSize", setup: storeKeys, ours: "6"},
	{method: "Keys", args: args("?"), setup: storeKeys, show: inOrder,
		ours: "[a b c]", theirs: "[a] | [b] | [c]", reason: asksOneNode},
	{method: "RandomKey", setup: func(s *servers) { s.ask(s.masters[1], "set", "c", 1) },
		ours: "c", theirs: "c | nil", reason: asksOneNode},
	{method: "Scan", args: args(0, "?", 100), setup: storeKeys, show: allPages, ours: "[a b c]"},
	{method: "ScanType", args: args(0, "*", 100, "set"), setup: storeKeys, show: allPages, ours: "[{a}set {b}set {c}set]"},
	{method: "FlushAll", setup: storeKeys, effect: replies("dbsize", "0"),
		ours: "OK on all nodes", theirs: "OK on one shard", reason: changesOneNode},
	{method: "FlushAllAsync", setup: storeKeys, effect: replies("dbsize", "0"),
		ours: "OK on all nodes", theirs: "OK on one shard", reason: changesOneNode},
	{method: "FlushDB", setup: storeKeys, effect: replies("dbsize", "0"),
		ours: "OK on all nodes", theirs: "OK on one shard", reason: changesOneNode},
	{method: "FlushDBAsync", setup: storeKeys, effect: replies("dbsize", "0"),
		ours: "OK on all nodes", theirs: "OK on one shard", reason: changesOneNode},
}

func storeKeys(s *servers) {
	for i, key := range keyOfMaster {
		s.ask(s.masters[i], "set", key, 1)
		s.ask(s.masters[i], "sadd", "{"+key+"}set", 1)
	}
}

func inOrder(_ *servers, cmd redis.Cmder) any {
	return slices.Sorted(slices.Values(cmd.(*redis.StringSliceCmd).Val()))
}

func allPages(s *servers, cmd redis.Cmder) any {
	keys, err := all(s.t, cmd.(*redis.ScanCmd))
	require.NoError(s.t, err)
	slices.Sort(keys)
	return keys
}

const (
	// longLoop runs until the test kills it.
	longLoop = `for i = 1, 1e11 do end`

	shopLibrary = `#!lua name=shop
		redis.register_function('price', function() return 1 end)
		redis.register_function('stock', function() return 2 end)
		redis.register_function('spin', function() ` + longLoop + ` end)`
)

var (
	hasShop    = mentions("function list", "shop")
	noLibrary  = replies("function list", "[]")
	askScript1 = "script exists " + sha("return 1")
)

var scriptRows = []clusterRow{
	{method: "ScriptLoad", args: args("return 1"), effect: replies(askScript1, "[1]"),
		ours: sha("return 1") + " on all nodes"},
	{method: "ScriptExists", args: args(sha("return 1"), sha("return 2"), sha("return 3")), setup: storeScripts, ours: "[true false false]"},
	{method: "ScriptFlush", setup: storeScripts, effect: replies(askScript1, "[0]"),
		ours: "OK on all nodes"},
	{method: "ScriptKill", ours: "NOTBUSY"},
	{method: "ScriptKill", setup: spin("script", "eval", longLoop, 0), show: afterKill,
		ours: "OK", theirs: "OK | NOTBUSY | BUSY", reason: "go-redis sends it to one node, which may not be the busy one"},
	{method: "FunctionKill", ours: "NOTBUSY"},
	{method: "FunctionKill", setup: spin("function", "fcall", "spin", 0), show: afterKill,
		ours: "OK", theirs: "OK | NOTBUSY | BUSY", reason: "go-redis sends it to one node, which may not be the busy one"},
	{method: "FunctionLoad", args: args(shopLibrary), effect: hasShop,
		ours: "shop on all nodes", theirs: "shop on one shard", reason: changesOneNode},
	{method: "FunctionLoadReplace", args: args(strings.Replace(shopLibrary, "price", "cost", 1)), setup: storeLibrary,
		effect: mentions("function list", "cost"),
		ours:   "shop on all nodes", theirs: "shop on one shard", reason: changesOneNode},
	{method: "FunctionDelete", args: args("shop"), setup: storeLibrary, effect: noLibrary,
		ours: "OK on all nodes", theirs: "OK on one shard", reason: changesOneNode},
	{method: "FunctionFlush", setup: storeLibrary, effect: noLibrary,
		ours: "OK on all nodes", theirs: "OK on one shard", reason: changesOneNode},
	{method: "FunctionFlushAsync", setup: storeLibrary, effect: noLibrary,
		ours: "OK on all nodes", theirs: "OK on one shard", reason: changesOneNode},
	{method: "FunctionList", args: args(redis.FunctionListQuery{}), setup: storeLibrary, show: functionNames, ours: "[shop.price shop.spin shop.stock]"},
	{method: "FunctionDump", setup: storeLibrary, ours: "true", show: func(s *servers, cmd redis.Cmder) any {
		return cmd.(*redis.StringCmd).Val() == s.ask(s.masters[0], "function", "dump")
	}},
	{method: "FunctionRestore", effect: hasShop,
		ours: "OK on all nodes", theirs: "OK on one shard", reason: changesOneNode, argsOf: func(s *servers) []any {
			storeLibrary(s)
			defer s.do(s.masters, "function", "flush")
			return args(s.ask(s.masters[0], "function", "dump"))
		}},
}

func storeScripts(s *servers) {
	s.do(s.nodes, "script", "load", "return 1")
	s.do(s.masters[:2], "script", "load", "return 2")
}

func storeLibrary(s *servers) { s.do(s.masters, "function", "load", shopLibrary) }

func functionNames(_ *servers, cmd redis.Cmder) any {
	var names []string
	for _, library := range cmd.(*redis.FunctionListCmd).Val() {
		for _, f := range library.Functions {
			names = append(names, library.Name+"."+f.Name)
		}
	}
	slices.Sort(names)
	return names
}

// spin returns a setup function that keeps the second master busy with a long-running Lua script or function.
func spin(kind string, command ...any) func(*servers) {
	return func(s *servers) {
		storeLibrary(s)
		caller, ended := s.connect(s.Masters()[1]), make(chan error, 1)
		go func() { ended <- caller.Do(context.Background(), command...).Err() }()
		s.t.Cleanup(func() {
			s.masters[1].Do(context.Background(), kind, "kill") // kill the script, in case the KILL command of the test went to another node
			require.ErrorContains(s.t, <-ended, "killed by user")
		})
		s.await("the master is busy", func() bool { return s.isBusy(s.masters[1]) })
	}
}

// afterKill waits until the killed script has stopped, and returns the reply to cmd. The server replies to KILL
// slightly before the script stops.
func afterKill(s *servers, cmd redis.Cmder) any {
	s.await("the script has ended", func() bool { return !s.isBusy(s.masters[1]) })
	return replyOf(cmd)
}

var pubSubRows = []clusterRow{
	{method: "PubSubChannels", args: args("*"), setup: subscribeEverywhere, show: length, ours: "7", theirs: "2", reason: asksOneNode},
	{method: "PubSubNumSub", args: args("news", "none"), setup: subscribeEverywhere,
		ours: "map[news:6 none:0]", theirs: "map[news:1 none:0]", reason: asksOneNode},
	{method: "PubSubNumPat", setup: subscribeEverywhere, ours: "6", theirs: "1", reason: asksOneNode},
	{method: "PubSubShardChannels", args: args("*"), setup: subscribeEverywhere, show: inOrder,
		ours: "[a b c]", theirs: "[a] | [b] | [c]", reason: asksOneNode},
	{method: "PubSubShardNumSub", args: args("a", "b"), setup: subscribeEverywhere,
		ours: "map[a:2 b:2]", theirs: "map[a:1 b:0] | map[a:0 b:1] | map[a:0 b:0]", reason: asksOneNode},
}

// subscribeEverywhere connects one subscriber to each node. Each subscriber listens to:
//   - the channel "news", which all subscribers share
//   - one channel and one pattern that no other subscriber uses
//   - a shard channel that its node serves
func subscribeEverywhere(s *servers) {
	ctx := s.t.Context()
	for i, node := range s.nodes {
		sub := node.Subscribe(ctx, "news", fmt.Sprint("node", i))
		s.t.Cleanup(func() {
			_ = sub.Close()
			s.await("the subscriber has left", func() bool { return s.ask(node, "pubsub", "numpat") == "0" })
		})
		require.NoError(s.t, sub.PSubscribe(ctx, fmt.Sprint(i, "*")))
		require.NoError(s.t, sub.SSubscribe(ctx, keyOfMaster[i%len(s.masters)]))
		for range 4 {
			_, err := sub.Receive(ctx)
			require.NoError(s.t, err)
		}
	}
}

// untypedRows lists cases that send their command with Do. Such a command is a generic *redis.Cmd, so its Go type says
// nothing about the form of the reply. slotmesh must still merge the replies of the nodes correctly.
var untypedRows = []clusterRow{
	{method: "Do", args: wordsOf("pubsub numsub"), ours: "[]"},
	{method: "Do", args: wordsOf("pubsub numsub news news"), setup: subscribeEverywhere,
		ours: "[news 6 news 6]", theirs: "[news 1 news 1]", reason: asksOneNode},
	{method: "Do", args: wordsOf("client list type pubsub"), ours: `""`, show: func(_ *servers, cmd redis.Cmder) any {
		return fmt.Sprintf("%q", cmd.(*redis.Cmd).Val())
	}},
	{method: "Do", args: wordsOf("config get maxmemory maxmemory-samples maxmemory-policy"), show: occurrences("maxmemory"), ours: "3"},
	{method: "Do", args: wordsOf("config get port"), show: occurrences("port"), ours: "ErrUnsupported", theirs: "1", reason: hidesDifferences},
	{method: "Do", args: wordsOf("function list"), setup: storeLibrary, show: length, ours: "1"},
	{method: "Do", args: wordsOf("latency reset command"), setup: causeLatency, effect: replies("latency history command", "[]"),
		ours: "6 on all nodes", theirs: "1 on one node", reason: changesOneNode},
}
