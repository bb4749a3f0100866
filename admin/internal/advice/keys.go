package advice

import "fmt"

// This file is about steps that overwrite or delete keys, and about the files of a node.

// ReplaceDifferences is for an import whose two sides differ. Only the operator knows which side is newer.
const ReplaceDifferences = "if clients write only to the source, stop them, run Backup, and then run Import with Replace; " +
	"if they write to this cluster, do not, because that overwrites their values"

// BackUpFirst ends the warning of a plan that overwrites or deletes keys.
const BackUpFirst = "to keep them, run Backup first"

// EmptyCluster is for the target of a restore that has keys. It does not name the slots of the backup's shards: some may have moved
// to a healthy shard since.
const EmptyCluster = "to get the keys of a lost shard back, run Restore with Slots for only the slots that it had when it was lost; " +
	"if all keys are from a restore that has failed, run Backup, and then delete them with FLUSHALL"

// RestoreSlots is for slots that have lost their keys.
func RestoreSlots(slots string) string {
	return "to get the keys of these slots back from a backup, run Restore with Slots " + slots
}

// TakenBack is for keys that the target of a move has deleted. `holders` are its replicas that have keys.
func TakenBack[N Node](holders []N) string {
	const resume = "from a backup, and only then run the operation again"
	if len(holders) == 0 {
		return "get the keys " + resume
	}
	return Keep(holders, "get the keys from that copy, which has them on Redis 7.0, or "+resume+"; "+Recover)
}

// FindCopies is for keys that have left the sources of a move, and are not at its target.
func FindCopies(sources []string) string {
	return fmt.Sprintf("a copy may still exist in a backup, in an older RDB or append-only file of the source %v or of its replicas, "+
		"or on a node of either shard that is down: copy these files before they are rewritten", sources)
}

// These texts are about a master that is full.
const (
	RaiseMemory = raiseMemory + ", or run AddNode and Rebalance"
	MoreMemory  = raiseMemory + ", or add shards; for a cache, you can run Backup and then set AllowEviction, which lets the node delete keys"

	// A restore has its backup, and Backup would refuse the cluster until the restore has finished.
	MoreMemoryToRestore = raiseMemory + ", or add shards; for a cache, you can set AllowEviction, which lets the node delete keys"

	// Either side of a copy can evict keys.
	StopEvictions = "if the machine has the RAM, raise its maxmemory, " + Lasting + "; for a cache, you can set AllowEviction, which lets it delete keys"

	// A replica ignores its maxmemory only until it is promoted.
	raiseMemory = "if the machines have the RAM, raise maxmemory at the master and its replicas, " + Lasting
)

// These texts say how a node that cannot write its RDB file or its append-only file accepts writes again.
// With "appendonly no", the node would still load its old append-only file at its next start.
const (
	CannotSave = makeRoom + " and send it BGSAVE, or send it CONFIG SET stop-writes-on-bgsave-error no, " +
		"at the risk that it loses the writes that it has not saved when it restarts"
	CannotAppend = makeRoom + "; if you cannot, send it CONFIG SET appendonly no, at the risk that a restart loses all later writes, even saved ones, " +
		"until CONFIG SET appendonly yes has rewritten the file"
	makeRoom = "make room on its disk (keep its data files)"
)

// These texts precede LeaveMaster or LeaveReplica. A process stays in its deleted directory, even if a new one gets that name.
const (
	CheckDisk = "check the disk and the log of the node, but do not restart it, because its files lack its last writes; " +
		"once the disk works, send it BGSAVE, because it can refuse writes until a save succeeds; if the disk or its directory is gone for good, "
	DirectoryGone = "its directory was deleted, and a new one does not help; do not restart it, because it has no files: "
)

// LeaveMaster replaces a master that will never save again. `replica` is nil if none has its data.
func LeaveMaster(replica Node) string {
	// It exits when it cannot record its vote, and with fewer than three masters the replica needs that vote.
	const afterwards = ", which can make the old master exit (if the failover then fails, run Health again); then stop the old master, and run RemoveNode for it"
	if replica == nil {
		return "run Backup, run AddNode with a new node as a replica of this master, and then Failover for that" + afterwards
	}
	return fmt.Sprintf("run Backup, and then Failover for %v%s", replica, afterwards)
}

// LeaveReplica replaces a replica that will never save again.
const LeaveReplica = "run Backup, give its master another replica, and then run RemoveNode for this one"

// ConvertAppendOnly makes a file that Restore reads. Without cluster mode, Redis would keep the old keys of slots that an
// atomic migration has moved away. With its cluster-config-file, the server would take the place of the node.
const ConvertAppendOnly = "copy the directory without its cluster-config-file (nodes.conf), start a server on the copy with --appendonly yes --cluster-enabled yes " +
	"(and the node's --cluster-databases, if it has several), " +
	"save it with redis-cli --rdb FILE, and restore that file"
