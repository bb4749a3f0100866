//go:build integration

package typedcheck

import (
	"slices"

	"github.com/redis/go-redis/v9"
)

// refusedRows lists the methods that slotmesh refuses but go-redis sends to a node. The calls are chosen to
// leave the cluster unchanged. For example, CLUSTER RESET is harmless here, because a master with keys rejects it.
var refusedRows = slices.Concat(
	refused("the replies of several nodes cannot be combined", []clusterRow{
		{method: "FunctionStats", theirs: answered},
		{method: "InfoMap", args: args("server"), theirs: answered},
	}),
	refused("it is for a single node, and go-redis chooses any node", []clusterRow{
		{method: "BlessScan", argsOf: samplesFor("BlessScan"), theirs: "ERR"},
		{method: "ClientInfo", theirs: answered},
		{method: "ClientKill", args: args("no such client"), theirs: "ERR"},
		{method: "ClientUnblock", args: args(1 << 30), theirs: answered},
		{method: "ClientUnblockWithError", args: args(1 << 30), theirs: answered},
		{method: "ClusterAddSlots", args: args(1), theirs: "ERR"},
		{method: "ClusterAddSlotsRange", args: args(1, 2), theirs: "ERR"},
		{method: "ClusterCountFailureReports", args: args("no such node"), theirs: "ERR"},
		{method: "ClusterDelSlots", args: args(20_000), theirs: "ERR"},
		{method: "ClusterDelSlotsRange", args: args(20_000, 20_001), theirs: "ERR"},
		{method: "ClusterFailover", theirs: "ERR"},
		{method: "ClusterForget", args: args("no such node"), theirs: "ERR"},
		{method: "ClusterLinks", theirs: answered},
		{method: "ClusterMeet", args: args("127.0.0.1", "no port"), theirs: "ERR"},
		{method: "ClusterMyID", theirs: answered},
		{method: "ClusterMyShardID", theirs: dependsOnServer},
		{method: "ClusterReplicate", args: args("no such node"), theirs: "ERR"},
		{method: "ClusterResetHard", setup: storeKeys, theirs: "ERR"},
		{method: "ClusterResetSoft", setup: storeKeys, theirs: "ERR"},
		{method: "ModuleLoadex", args: args(&redis.ModuleLoadexConfig{Path: "./missing.so"}), theirs: "ERR"},
		{method: "ReplicaOf", args: args("no", "one"), theirs: "ERR"},
		{method: "SlaveOf", args: args("no", "one"), theirs: "ERR"},
	}),
	refused("it concerns one connection, and callers share connections", []clusterRow{
		{method: "ClientID", theirs: answered},
		{method: "ClientMaintNotifications", args: args(false, ""), theirs: "ERR"},
		{method: "ClientTracking", args: args(false, nil), theirs: answered},
		{method: "ClientTrackingOff", theirs: answered},
		{method: "ClientTrackingOn", args: args(nil), theirs: answered},
		{method: "HImportDiscard", argsOf: samplesFor("HImportDiscard"), theirs: "ERR"},
		{method: "HImportDiscardAll", theirs: "ERR"},
		{method: "HImportPrepare", argsOf: samplesFor("HImportPrepare"), theirs: "ERR"},
		{method: "HImportSet", argsOf: samplesFor("HImportSet"), theirs: "ERR"},
		{method: "ReadOnly", theirs: answered},
		{method: "ReadWrite", theirs: answered},
	}),
)

const (
	answered        = "a reply"
	dependsOnServer = answered + " | ERR" // old servers do not know the command
)

// refused changes each row so that it expects ErrUnsupported from slotmesh, for the given reason. It returns the rows.
func refused(reason string, rows []clusterRow) []clusterRow {
	for i := range rows {
		rows[i].ours, rows[i].reason = "ErrUnsupported", reason
		rows[i].show = func(*servers, redis.Cmder) any { return answered }
	}
	return rows
}

func samplesFor(method string) func(*servers) []any {
	return func(s *servers) []any { return sampleArgs(methodOf(s.t, method)) }
}
