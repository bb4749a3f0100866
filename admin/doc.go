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
// one gets [ErrBusy]. Only Import, Prune and Call take no lock. The lock is a subscription to the channel
// "slotmesh:admin:lock". It ends with its process, or after tcp-keepalive if that machine vanishes.
//
// A parameter that names a node of the cluster takes its address with any name of its host, its ID, or the first 8 or
// more characters of its ID.
//
// The manual describes the operations and their limits, in the words of the program ops:
// https://github.com/slotmesh/slotmesh/blob/main/docs/operating/admin.md.
//
// # How slots move
//
// Function libraries that the target lacks are copied first. Keys move with MIGRATE, unless [MoveOptions.Atomic] is set.
// Masters with several databases always use MIGRATE, because an atomic migration of Valkey can put writes into
// the wrong database.
//
// At most four slots with keys are open at once between two masters, and a slot with more than 128 keys opens alone.
// Empty slots open in groups of up to 128.
//
// A move counts the keys of each group of slots at the source and then at the target, and compares the target's replicas
// with it. [Progress.Checked] reports the result.
//
// Sizes and memory are checked before a slot opens, for up to 20,000 of its keys. Further keys and new keys can stop the
// plan while the slot is open. The size of a key is an estimate from 200 elements, and a key that grows after its
// measurement moves unchecked.
//
// During an atomic migration, Valkey blocks its clients for longer if the migration has more keys. So each migration
// there takes a fortieth of the source's keys, between 25,000 and 1,000,000. The source forks for each migration.
//
// # The format of a backup
//
// Later releases will read all formats. The directory of a backup has these files:
//
//   - In format 1, shard-000.rdb and so on: the RDB file of each shard, as the node sent it. A server can start from it.
//   - In format 2, which [BackupOptions.Compress] selects, shard-000.rdb.gz and so on: the same with gzip.
//   - Format 3 is an incomplete backup, with either kind of file. Its field "lacks" has the slots whose keys are missing.
//   - manifest.json has the fields "format", "backup" and "sha256", which is the checksum of "backup" without white space.
//     The field "backup" has the IDs of all nodes, and for each file the slots, size, SHA-256, number of keys, node IDs,
//     epoch and replication offset.
//   - manifest.json.part exists instead of the manifest until the backup has ended.
package admin
