package advice

import "fmt"

// This file is about nodes that do not answer.

// AwaitVerdict is for a master that the cluster does not consider failed.
const AwaitVerdict = "check the way from here: the network, Options.Translate and Options.TLSConfig; if the master has just stopped, do not start it, " +
	"but wait for cluster-node-timeout, and try again"

// ClusterDown is for a cluster that refuses commands. The findings about its masters have the steps.
const ClusterDown = "follow the remedies of the other findings, each in the order of its steps; without other findings, run Fix"

// StartNode is for a node that serves no slots, such as a replica or a master that was replaced.
const StartNode = "copy its data files, which a full sync replaces, and start the node"

// ReachNode is like StartNode, for a node that may still be running. Its files then lack its last writes.
const ReachNode = "copy its data files, which a full sync replaces; " + ifRunning + ", and only then repair its network or end it; otherwise start the node"

const ifRunning = "if it is still running, send it SAVE on its own host, and copy the files again to a second place"

// OrRemoveNode follows StartNode or ReachNode, for an operator who has no plan for the node yet.
const OrRemoveNode = ", or run RemoveNode; if only this tool cannot reach it, check Options.Translate, the certificates and the credentials"

// Loading is for a master that has restarted, and is still loading its files. `holders` are its replicas that have keys.
func Loading[N Node](holders []N) string {
	const wait = "wait until the master has loaded its data"
	if len(holders) == 0 {
		return wait
	}
	return "if the master has crashed and has no append-only file, its replicas will soon drop the keys that it had not saved, so " + Keep(holders, wait)
}

// StartTarget is for a former master that may have died while it received slots. The brackets record these slots.
const StartTarget = "copy its data files and its cluster-config-file (nodes.conf); then delete any entries in square brackets from that file, and start the node, " +
	"or remove it with RemoveNode"

// startUnlessRunning is the start of a master. Not even a refused connection proves that it has stopped: a firewall can refuse too.
const startUnlessRunning = "if the master hangs, is cut off, or has a new address that Options.Addrs lacks, repair that, " +
	"because ending it loses what it has not saved; otherwise copy the master's data files, and start the master"

// StartAlone is for a master of which no replica answers.
func StartAlone(hasReplica bool) string {
	const giveUp = "run Fix with GiveUp for its slots, which loses their keys"
	if !hasReplica {
		return startUnlessRunning + "; if they are lost or it cannot start, " + giveUp
	}
	return numbered("at each of its replicas, copy the data files; "+ifRunning,
		startUnlessRunning+"; if they are lost or it cannot start, start a replica instead, or as a last resort "+giveUp, Recover)
}

// StartOrGiveUp is for several nodes that may have the keys of slots without an owner.
const StartOrGiveUp = "if their addresses have changed, add the new ones to Options.Addrs; " +
	"if they hang or are cut off, repair that, because ending them loses what they have not saved; " +
	"otherwise copy their data files, and start these nodes, or name the slots in GiveUp"

// Replace is for a master whose successor seems to have all its writes. `holders` are the replicas that have keys.
// `start` is StartReplaced or StartReplacedTarget.
func Replace[N Node](holders []N, successor N, takeover bool, start string) string {
	return numbered(keep(holders), "make sure that the master has stopped (if it still answers, copy its files, and send it SHUTDOWN SAVE)",
		"run "+force(successor, takeover), start)
}

// These are the last steps of Replace.
const (
	StartReplaced       = "copy the master's data files, and only then start the master, " + oneSide
	StartReplacedTarget = "the old master was receiving slots, so " + StartTarget
)

// StartOrReplace is for a master whose files may be a better copy than its replicas.
func StartOrReplace[N Node](holders []N, successor N, takeover bool) string {
	return numbered(keep(holders), startUnlessRunning+", because its replicas may be outdated"+orForce(successor, takeover), Recover)
}

// StartElsewhere is for a master whose address belongs to another server, with which a replica has synced.
func StartElsewhere[N Node](holders []N, successor N, takeover bool) string {
	return "another server has taken the master's address, and the replica has copied that server: " +
		numbered(keep(holders), "copy the master's data files, and start the master at another address"+orForce(successor, takeover), Recover)
}

func orForce(successor Node, takeover bool) string {
	return "; if they are lost or it cannot start, run " + force(successor, takeover) + " instead"
}

func force(successor Node, takeover bool) string {
	if takeover {
		return fmt.Sprintf("ForceFailover with Takeover for %v", successor)
	}
	return fmt.Sprintf("ForceFailover for %v", successor)
}

// Busy is for a node that runs a script without end. It refuses SAVE meanwhile.
const Busy = "send SCRIPT KILL or FUNCTION KILL to the node; if the script has written, wait for its end, or copy the node's data files, " +
	"and run ForceFailover for a replica, which loses the writes that the replica lacks"

// These texts end the warnings of plans that leave a node behind.
const (
	BeforeReturn = "copy the master's data files before it starts again, " + oneSide + "; " + ifRunning
	BeforeGiveUp = "copy the data files of each of these nodes before it starts again; " + ifRunning
	Disown       = "copy its data files, and delete its cluster-config-file before it starts again"
)
