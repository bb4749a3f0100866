//go:build integration

// Package harness runs the scenario tests. It provides a cluster, a client, and a recorder for the client's events.
// Tests can inject faults into the network between the client and the nodes. This package and each file of a
// scenario have the build constraint "integration".
//
//	func TestMovedIsFollowed(t *testing.T) {
//		harness.Run(t, func(c *harness.Cluster) {
//			slot := c.NewSlot()
//			from, to, _ := c.OwnerAndOthers(slot)
//			c.MoveSlot(slot, to)
//			require.NoError(c.T, c.Client.Set(c.Context(), harness.KeyIn(slot, "k"), "v", 0).Err())
//			require.Len(c.T, c.Events.TakeRedirects(), 1)
//		})
//	}
//
// [Run] runs a test as two subtests. Use [Embedded] or [Real] to run only one of them.
//
//   - "embedded" uses package clustertest and the virtual time of testing/synctest. Here a test can sleep for an
//     hour, or require that a call takes no time at all.
//   - "real" uses redis-server processes.
//
// Real clusters are slow to start, so the tests of a package share them. For this, the package needs:
//
//	func TestMain(m *testing.M) { harness.Main(m) }
package harness
