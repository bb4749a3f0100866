//go:build integration

package typedcheck

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

const hidesDifferences = "the nodes have different values, and go-redis returns the value of one node"

var adminRows = []clusterRow{
	{method: "ACLSetUser", args: args("guest", "on", "~shop:*"), effect: mentions("acl list", "~shop:*"),
		ours: "OK on all nodes", theirs: "OK on one node", reason: changesOneNode},
	{method: "ACLDelUser", args: args("guest"), setup: onAllNodes("acl setuser guest"), effect: replies("acl users", "[default]"),
		ours: "1 on all nodes", theirs: "1 on one node", reason: changesOneNode},
	{method: "ACLGenPass", args: args(256), show: length, ours: "64"},

	{method: "ConfigGet", args: args("maxmemory-samples"), ours: "map[maxmemory-samples:5]"},
	{method: "ConfigGet", args: args("port"), show: length, ours: "ErrUnsupported", theirs: "1", reason: hidesDifferences},
	{method: "ConfigSet", args: args("maxmemory-samples", "7"), effect: mentions("config get maxmemory-samples", "7"),
		ours: "OK on all nodes", theirs: "OK on one node", reason: changesOneNode},
	{method: "ConfigResetStat", setup: onAllNodes("echo 1"),
		ours: "OK on all nodes", theirs: "OK on one node", reason: changesOneNode,
		effect: func(s *servers, node *redis.Client) bool { return !ranOnce("echo")(s, node) }},
	{method: "ConfigRewrite", effect: ranOnce("config|rewrite"),
		ours: "OK on all nodes", theirs: "OK on one node", reason: changesOneNode},
	{method: "ClusterSaveConfig", effect: ranOnce("cluster|saveconfig"),
		ours: "OK on all nodes", theirs: "OK on one node", reason: changesOneNode},
	// The servers lack these commands, so these cases only check that both clients return the server's error.
	{method: "FTConfigSet", args: args("timeout", 1), ours: "ERR"},
	{method: "FTCursorDel", args: args("index", 1), ours: "ERR"},
	{method: "FTCursorRead", args: args("index", 1, 1), ours: "ERR"},
	{method: "ClusterSlotStats", args: args(0, 1), ours: "ERR"},
	{method: "ClusterSlotStatsOrderBy", args: args(&redis.ClusterSlotStatsOrderByArgs{Metric: "KEY-COUNT"}), ours: "ERR"},
	{method: "Info", args: args("server"), show: occurrences("tcp_port:"), ours: "3", theirs: "1", reason: asksOneNode},

	{method: "ClientList", setup: subscribeEverywhere, show: occurrences(" psub=1 "), ours: "6", theirs: "1", reason: asksOneNode},
	{method: "ClientKillByFilter", args: args("type", "pubsub"), setup: subscribeEverywhere, effect: replies("client list type pubsub", ""),
		ours: "6 on all nodes", theirs: "1 on one node", reason: changesOneNode},
	{method: "ClientPause", args: args(time.Millisecond), effect: ranOnce("client|pause"),
		ours: "true on all nodes", theirs: "true on one node", reason: changesOneNode},
	{method: "ClientUnpause", effect: ranOnce("client|unpause"), ours: "true on all nodes", theirs: "true on one node", reason: changesOneNode},

	{method: "Save", setup: removeDataFiles, effect: hasWritten("dump.rdb"), ours: "OK on all masters", theirs: "OK on one node", reason: changesOneNode},
	{method: "BgSave", setup: removeDataFiles, effect: hasWritten("dump.rdb"),
		ours: "Background saving started on all masters", theirs: "Background saving started on one node", reason: changesOneNode},
	{method: "BgRewriteAOF", setup: removeDataFiles, effect: hasWritten("appendonlydir"), show: occurrences("rewriting started"),
		ours: "1 on all masters", theirs: "1 on one node", reason: changesOneNode},
	{method: "LastSave", setup: saveOuterMasters, ours: "oldest", theirs: "oldest | other", reason: asksOneNode,
		show: func(s *servers, cmd redis.Cmder) any {
			if cmd.(*redis.IntCmd).Val() == slices.Min(lastSaves(s)) {
				return "oldest"
			}
			return "other"
		}},
}

func (s *servers) path(node *redis.Client, name string) string {
	dir, err := s.Dir(node.Options().Addr)
	require.NoError(s.t, err)
	return filepath.Join(dir, name)
}

func removeDataFiles(s *servers) {
	for _, node := range s.nodes {
		require.NoError(s.t, os.RemoveAll(s.path(node, "dump.rdb")))
		require.NoError(s.t, os.RemoveAll(s.path(node, "appendonlydir")))
	}
}

// hasWritten returns a function that reports whether a node has written the named file. The function first waits for
// the node's background work to finish.
func hasWritten(name string) func(*servers, *redis.Client) bool {
	return func(s *servers, node *redis.Client) bool {
		s.await("the node has saved", func() bool {
			return s.number(node, "persistence", "rdb_bgsave_in_progress")+s.number(node, "persistence", "aof_rewrite_in_progress") == 0
		})
		_, err := os.Stat(s.path(node, name))
		return err == nil
	}
}

func lastSaves(s *servers) (times []int64) {
	for _, master := range s.masters {
		times = append(times, int64(s.number(master, "persistence", "rdb_last_save_time")))
	}
	return times
}

// saveOuterMasters runs SAVE on the first and the third master, so that the second master has the oldest save time.
// LASTSAVE must return the oldest time. With the oldest time in the middle, the test detects a client that simply
// returns the first or the last master's reply.
func saveOuterMasters(s *servers) {
	oldest := lastSaves(s)[1]
	s.await("the next second begins", func() bool { return time.Now().Unix() > oldest })
	s.await("the other masters have newer saves", func() bool {
		s.do([]*redis.Client{s.masters[0], s.masters[2]}, "save")
		return lastSaves(s)[0] > oldest
	})
}

// Each of these setup functions creates exactly one log entry on every node.
var (
	causeSlowLog = onAllNodes("config set slowlog-log-slower-than 0; echo marker; config set slowlog-log-slower-than -1")
	causeLatency = onAllNodes("config set latency-monitor-threshold 1; debug sleep 0.002; config set latency-monitor-threshold 0")
)

func causeACLLog(s *servers) {
	for _, node := range s.nodes {
		require.ErrorContains(s.t, node.Do(s.t.Context(), "auth", "guest", "wrong").Err(), "WRONGPASS")
	}
}

var logRows = []clusterRow{
	{method: "SlowLogGet", args: args(10), setup: causeSlowLog, show: occurrences("[echo marker]"),
		ours: "6", theirs: "1", reason: asksOneNode},
	{method: "SlowLogLen", setup: causeSlowLog,
		ours: "6", theirs: "1", reason: asksOneNode},
	{method: "SlowLogReset", setup: causeSlowLog, effect: replies("slowlog len", "0"),
		ours: "OK on all nodes", theirs: "OK on one node", reason: changesOneNode},
	{method: "Latency", setup: causeLatency, show: occurrences("{command "), ours: "6", theirs: "1", reason: asksOneNode},
	{method: "LatencyReset", args: args("command"), setup: causeLatency, effect: replies("latency history command", "[]"),
		ours: "6 on all nodes", theirs: "1 on one node", reason: changesOneNode},
	{method: "ACLLog", args: args(10), setup: causeACLLog, show: length, ours: "6", theirs: "1", reason: asksOneNode},
	{method: "ACLLogReset", setup: causeACLLog, effect: replies("acl log", "[]"),
		ours: "OK on all nodes", theirs: "OK on one node", reason: changesOneNode},
}

// topologyRows tests commands that describe the cluster's topology. Any node can answer them, so the cases check only
// the parts of the reply that are the same on all nodes.
var topologyRows = []clusterRow{
	{method: "ClusterInfo", show: occurrences("cluster_known_nodes:6\r"), ours: "1"},
	{method: "ClusterNodes", show: nodesNamed, ours: "all nodes"},
	{method: "ClusterSlots", show: nodesNamed, ours: "all nodes"},
	{method: "ClusterShards", show: nodesNamed, ours: "all nodes"},
}

func replyOf(cmd redis.Cmder) any {
	values, _ := result(cmd)
	return values[0]
}

func length(_ *servers, cmd redis.Cmder) any { return reflect.ValueOf(replyOf(cmd)).Len() }

// occurrences returns a function that counts how often text occurs in a reply.
func occurrences(text string) func(*servers, redis.Cmder) any {
	return func(_ *servers, cmd redis.Cmder) any { return strings.Count(fmt.Sprint(replyOf(cmd)), text) }
}

// nodesNamed finds the nodes whose IDs appear in the reply to cmd. It returns a summary of these nodes, such as "one
// node".
func nodesNamed(s *servers, cmd redis.Cmder) any {
	return s.where(func(s *servers, node *redis.Client) bool {
		return strings.Contains(fmt.Sprint(replyOf(cmd)), s.ask(node, "cluster", "myid"))
	})
}
