// Package admin operates a Redis or Valkey cluster: it creates, checks, reshards, scales, backs up and restores it.
//
//   - Check a cluster: [Admin.Health], and [Admin.Fix] for repairs.
//   - Create one from empty servers: [Admin.Create].
//   - Move slots: [Admin.Rebalance] and [Admin.Reshard].
//   - Change its nodes: [Admin.AddNode], [Admin.RemoveNode] and [Admin.Failover].
//   - Copy its data: [Admin.Backup], [Admin.Restore] and [Admin.Import].
//   - Watch it: [Admin.Metrics], [Admin.Skew], [Handler], and the module admin/exporter for Prometheus.
//   - Scale it: [Policy.Decide] advises a number of shards, and [Admin.Scale] plans the way there.
//
// A method that changes something returns a [Plan]. Nothing happens until the plan runs:
//
//	a, err := admin.New(admin.Options{Addrs: []string{"10.0.0.1:6379"}})
//	...
//	plan, err := a.Rebalance(ctx, admin.RebalanceOptions{})
//	...
//	fmt.Print(plan)
//	err = plan.Run(ctx, nil)
//
// Operations keep no state outside the servers. If an operation is cancelled or its process dies, make the same
// call again: the new plan has what is left to do. If the first run had in fact finished, RemoveNode, Backup and Restore
// say so with [ErrUnknownNode], [io/fs.ErrExist] and [ErrNotEmpty]. One plan runs on a cluster at a time, and a second
// one gets [ErrBusy]. Only Import, Prune and Call take no lock.
//
// A parameter that names a node of the cluster takes its address with any name of its host, its ID, or the first 8 or
// more characters of its ID.
//
// The page docs/admin.md describes the operations and their limits, in the words of the program ops.
package admin
