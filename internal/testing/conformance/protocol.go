//go:build integration

package conformance

import (
	"testing"

	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

// Error replies of a node that refuses a command. MOVED and ASK are not listed, because their text contains an
// address.
const (
	crossSlot   = "-CROSSSLOT Keys in request don't hash to the same slot"
	tryAgain    = "-TRYAGAIN Multiple keys request during rehashing of slot"
	notServed   = "-CLUSTERDOWN Hash slot not served"
	clusterDown = "-CLUSTERDOWN The cluster is down"
	readsOnly   = "-CLUSTERDOWN The cluster is down and only accepts read commands"
	readOnly    = "-READONLY You can't write against a read only replica."
	execAbort   = "-EXECABORT Transaction discarded because of previous errors."
	noMulti     = "-ERR EXEC without MULTI"
)

// Protocol checks the exact replies of the nodes of c, without a client library. It leaves c unchanged.
//
// A node handles a command by the first matching rule below. The rules assume that all keys are in one slot, and that
// this slot has an owner. At EXEC, the whole transaction counts as one command.
//
//  1. A command without keys is served.
//  2. If the cluster is in the state "fail", the reply is CLUSTERDOWN, unless the configuration allows the command.
//  3. MIGRATE is served if the slot is migrating or importing.
//  4. For a migrating slot, the reply is ASK if all keys are missing, and TRYAGAIN if only some are missing.
//  5. For an importing slot, the command is served if the client has sent ASKING. But a multi-key command gets
//     TRYAGAIN if any key is missing.
//  6. A replica serves reads for the slots of its master if the client has sent READONLY.
//  7. The master of the slot serves the command. All other nodes reply MOVED.
//
// Rule 6 is checked only if c has replicas. Package dialect provides the details that differ between server versions.
func Protocol(t *testing.T, c Cluster) {
	t.Logf("the nodes must behave like %s", dialectOf(t, c).Version)
	t.Run("SlotOfKeys", func(t *testing.T) { testSlotOfKeys(t, c) })
	t.Run("Rule1 CommandsWithoutKeys", func(t *testing.T) { testCommandsWithoutKeys(t, c) })
	t.Run("Rule2 ClusterDown", func(t *testing.T) { testClusterDown(t, c) })
	t.Run("Rule3 MigrateCommand", func(t *testing.T) { testMigrateCommandIsServed(t, c) })
	t.Run("Rule4 MigratingSlot", func(t *testing.T) { testMigratingSlot(t, c) })
	t.Run("Rule5 ImportingSlot", func(t *testing.T) { testImportingSlot(t, c) })
	if len(c.Addrs()) > len(c.Masters()) {
		t.Run("Rule6 ReplicaReads", func(t *testing.T) { testReplicaReads(t, c) })
		t.Run("Rule6 MasterBecomesReplica", func(t *testing.T) { testMasterBecomesReplica(t, c) })
	}
	t.Run("Rule7 OwnerOrMoved", func(t *testing.T) { testOwnerOrMoved(t, c) })
	t.Run("Transaction", func(t *testing.T) { testTransaction(t, c) })
	t.Run("Script", func(t *testing.T) { testScript(t, c) })
	t.Run("PubSub", func(t *testing.T) { testPubSub(t, c) })
	t.Run("BlockedClients", func(t *testing.T) { testBlockedClients(t, c) })
	t.Run("OrderOfChecks", func(t *testing.T) { testOrderOfChecks(t, c) })
	t.Run("MigrateKeys", func(t *testing.T) { testMigrateKeys(t, c) })
	t.Run("DumpAndRestore", func(t *testing.T) { testDumpAndRestore(t, c) })
}

// versioned is implemented by clusters that know their server version. The tests expect all other clusters to behave
// like Redis 7.0.
type versioned interface {
	Version() dialect.Version
}

// dialectOf returns the dialect of the nodes of c. It skips the test if this dialect is unknown.
func dialectOf(t *testing.T, c Cluster) dialect.Dialect {
	t.Helper()
	version := dialect.Redis(7, 0)
	if v, ok := c.(versioned); ok {
		version = v.Version()
	}
	d, ok := dialect.Of(version)
	if !ok {
		t.Skipf("the exact replies of %s are unknown: add this version to Known in internal/shared/dialect, "+
			"or set SLOTMESH_SERVER to a server that is listed there", version)
	}
	return d
}
