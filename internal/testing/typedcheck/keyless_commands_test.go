//go:build integration

package typedcheck

import "github.com/redis/go-redis/v9"

// keylessCommands are commands that have no keys and get the same reply from every node.
var keylessCommands = family{name: "without keys", examples: []example{
	{method: "ACLCat", normalize: sortElements},
	{method: "ACLCatArgs", args: args(&redis.ACLCatArgs{Category: "bitmap"}), normalize: sortElements},
	{method: "ACLDryRun", args: args("default", "get", "k")},
	{method: "ACLDryRun", args: args("nobody", "get", "k"), fails: true},
	{method: "ACLGetUser", args: args("default")},
	{method: "ACLGetUser", args: args("nobody"), fails: true},
	{method: "ACLList", normalize: sortElements},
	{method: "ACLUsers"},
	{method: "ACLWhoAmI"},
	{method: "ClientGetName", fails: true},
	{method: "ClusterKeySlot", args: args("some key")},
	{method: "ClusterSlaves", args: args("none"), fails: true},
	{method: "Command"},
	{method: "CommandGetKeys", args: args("mset", "x", 1, "y", 2)},
	{method: "CommandGetKeys", args: args("ping"), fails: true},
	{method: "CommandGetKeysAndFlags", args: args("lmove", "x", "y", "left", "left")},
	{method: "CommandList", args: args(nil), normalize: sortElements},
	{method: "CommandList", args: args(&redis.FilterBy{Pattern: "xr*"}), normalize: sortElements},
	{method: "Echo", args: args("hello")},
	{method: "Eval", args: args("return {1, 'two', false}", []string{})},
	{method: "Ping"},
	{method: "Publish", args: args("channel", "message")},
	{method: "Time", normalize: roundTimes},
	{method: "Do", args: args("echo", "hello")},
}}
