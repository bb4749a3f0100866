package advice

import "fmt"

// This file is about nodes that do not answer.

// AwaitVerdict is for a master that the cluster does not consider failed.
const AwaitVerdict = "check the way from here: the network, Options.Translate and Options.TLSConfig; if the master has just stopped, do not start it, " +
	"but wait for cluster-node-timeout, and try again"

// ClusterDown is for a cluster that refuses commands. The findings about its masters have the steps.
const ClusterDown = "follow the remedies of the other findings before you start any master; without other findings, run Fix"

// StartNode is for a node that serves no slots, such as a replica or a master that was replaced.
const StartNode = "copy its data files, which a full sync replaces, and start the node"

// StartOrRemoveNode is like StartNode, for an operator who has no plan for the node yet.
const StartOrRemoveNode = StartNode + ", or run RemoveNode; if it is running, check Options.Translate, the certificates and the credentials"

// StartTarget is for a former master that may have died while it received slots. The brackets record these slots.
const StartTarget = "copy its data files and its cluster-config-file (nodes.conf); then delete any entries in square brackets from that file, and start the node, " +
	"or remove it with RemoveNode"

// StartAlone is for a master of which no replica is running.
const StartAlone = "copy the data files of the master and of any replica, and start the master with its own; if it cannot start with them, start a replica instead; " +
	"without one, Fix with GiveUp gives up its keys"

// StartOrGiveUp is for several nodes that may have the keys of slots without an owner.
const StartOrGiveUp = "if their addresses have changed, add the new ones to Options.Addrs; otherwise copy their data files, and start these nodes, " +
	"or name the slots in GiveUp"

// Replace is for a master whose successor seems to have all its writes. `holders` are the replicas that have keys.
func Replace[N Node](holders []N, successor N, takeover bool) string {
	return Keep(holders, fmt.Sprintf("make sure that the master has stopped (SHUTDOWN SAVE, if it still answers), and run %s; "+
		"then copy the master's data files, and only then start the master, %s", force(successor, takeover), oneSide))
}

// StartOrReplace is for a master whose files may be a better copy than its replicas.
func StartOrReplace[N Node](holders []N, successor N, takeover bool) string {
	return Keep(holders, fmt.Sprintf("copy the master's data files, and start the master, because its replicas may be outdated; "+
		"if it cannot start with these files, run %s instead; %s",
		force(successor, takeover), Recover))
}

// StartElsewhere is for a master whose address belongs to another server, with which a replica has synced.
func StartElsewhere[N Node](holders []N, successor N, takeover bool) string {
	return Keep(holders, fmt.Sprintf("copy the master's data files, and start the master at another address, because a replica has the keys of the server that took its address; "+
		"if it cannot start with these files, check the keys of the replica, and run %s instead; %s", force(successor, takeover), Recover))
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
	BeforeReturn = "copy the master's data files before it starts again, " + oneSide
	BeforeGiveUp = "copy the data files of these nodes before they start again"
	Disown       = "copy its data files, and delete its cluster-config-file before it starts again"
)
