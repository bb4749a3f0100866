// Package admin operates a Redis or Valkey cluster: it creates, checks, reshards, scales, backs up and restores it.
//
//   - Check a cluster: [Admin.Health], and [Admin.Fix] for repairs.
//   - Create one from empty servers: [Admin.Create].
//   - Move slots: [Admin.Rebalance] and [Admin.Reshard].
//   - Change its nodes: [Admin.AddNode], [Admin.RemoveNode] and [Admin.Failover].
//   - Copy its data: [Admin.Backup], [Admin.Restore] and [Admin.Import].
//   - Watch it: [Admin.Info], [Admin.Metrics], [Admin.Skew], [Handler], and the module admin/exporter for Prometheus.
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
// # Dangers
//
// A plan that foresees a loss or a leak has a [Danger], and does not run until you name it in [Plan.Accept]:
//
//   - "only-copy": a replica may have data that the node which stays or takes over lacks.
//   - "foreign-keys": the replica to promote has copied another server at its master's address.
//   - "stale-keys": clients would see keys that may be outdated.
//   - "deleted-keys": a restore would bring back keys that clients have deleted.
//   - "maxmemory": the replica to promote exceeds its maxmemory.
//   - "min-replicas": a master would have too few replicas to accept writes.
//   - "no-password": a node needs no login, while others do.
//   - "incomplete": a backup lacks keys, or seems to, or the source of an import has an unfinished restore.
//   - "empty-shard": a shard has far fewer keys than its slots or its last backup suggest. Backup sees that only while it runs.
//   - "moving-slots": a failover could delete the keys of slots that are moving.
//   - "libraries": a function library would be replaced with other code, or not be copied.
//   - "idmp": restored streams would forget the IDs of XADD IDMP.
//   - "empty-source", "stale-source": the source of an import has no keys, or is a replica whose link is down.
//
// # How slots move
//
// A plan that moves slots first finishes or undoes the moves that an earlier run or another tool has left, and copies the
// function libraries that the target lacks. Keys move with MIGRATE, unless [MoveOptions.Atomic] is set. The sizes of keys
// are estimated before their slot opens, so a large key can still stop a move halfway, and a key that grows moves unchecked.
//
// The plan counts the keys at the source, the target and its replicas, and reports the result in [Progress.Checked]. It
// stops with [ErrDataAtRisk] if keys are missing, or if the target or its replica has dropped commands.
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
//     epoch and replication offset, and what tells a later restore about its master.
//   - manifest.json.part exists instead of the manifest until the backup has ended.
package admin
