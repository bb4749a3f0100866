// Package clustertest runs a Redis Cluster inside a Go test. The nodes run in the process of
// the test and behave like redis-server towards clients. The test can kill them, cut their
// links, move slots and make single requests fail.
//
//   - Start a cluster and connect to it: [Start], and [Cluster.Client] or [Cluster.ClientLikeGoRedis].
//   - Let many schedules of faults find the bugs of a service: [Simulate].
//   - Fail a master over: [Cluster.ReplaceMaster], or step by step with [Cluster.Kill] and [Cluster.Promote].
//   - Move a slot: [Cluster.Migrate].
//   - Make a request fail or wait: [Cluster.Fault] and [Cluster.Hold].
//   - Run a server without cluster mode: [Config.Standalone] and [Config.Sentinels].
//   - Add or replace a command: [Config.Commands].
//   - Choose the version, TLS, ACL users or virtual time: [Config].
//
// For example:
//
//	c := clustertest.Start(t, clustertest.Config{Replicas: 1})
//	client := c.Client(t)
//	...
//	err = c.Migrate(ctx, 42, c.Masters()[1]) // move slot 42 to the second master
//	err = c.Kill(c.Masters()[0])             // crash the first master
//
// The nodes speak the protocol of redis-server 7.0: RESP2 and RESP3, slots and redirections,
// MIGRATE, transactions, scripts, functions, blocking commands, pub/sub, client-side caching,
// streams, keyspace events, ACL users, TLS, and reads from replicas after READONLY. [Config] can
// select a newer version of Redis or Valkey.
//
// Any client works with them, including redis-cli. By default they listen on 127.0.0.1. With
// Config.InMemory all connections stay in memory, as testing/synctest requires:
//
//	synctest.Test(t, func(t *testing.T) {
//		c := clustertest.Start(t, clustertest.Config{InMemory: true})
//		client := c.Client(t) // another client needs c.Dialer
//		...
//	})
//
// # Controlling the cluster
//
// These methods of [Cluster] cause the events that a client has to handle:
//
//	nodes        Kill, Restart, RestartWithData, Pause, Resume
//	network      Cut, Heal, Latency, Jitter, Bandwidth
//	slots        Migrate, or step by step: BeginMigration, MoveKeys, FinishMigration
//	failover     Promote
//	slot maps    Lag, CatchUp: a node keeps an outdated slot map
//	requests     Fault, Hold, SetError
//	data         Set, Keys, Flush, FastForward
//
// Each method returns once clients can see its effect. With Config.Elect, call [Cluster.WaitReady] after Restart, Resume,
// Heal and CatchUp. [Cluster.Commands] lists the requests that a node received, and [Cluster.Events] lists what happened
// to the cluster. With [Start], the main events are logged if the test fails.
//
// # Limits
//
// By default the nodes detect no failures and hold no elections: a test calls Promote instead. Replication is
// synchronous, so a replica has each write before the client gets the reply. CLUSTER MEET, FORGET, REPLICATE, FAILOVER
// and RESET are not supported.
//
// If a method of Cluster changes slots or roles, the other nodes learn of the change. If a client makes such a change
// with a command, the other nodes are not told. The only exception is a CLUSTER SETSLOT NODE that ends an import.
//
// With Config.Elect the nodes have a cluster bus, elect masters, and replicate asynchronously: see
// docs/reference/cluster-bus.md.
//
// Pub/sub messages from one node to another are lost if the link between the nodes is cut, or if
// the receiving node is paused or down. Keyspace events stay on their node, as in Redis.
//
// Each node has its own ACL users, as in Redis. Config.Users creates them on all nodes.
//
// The nodes have no disk and no modules, so commands such as SAVE are missing. The page
// docs/reference/clustertest-compatibility.md lists the main differences from the real servers, and the sections below list the
// finer ones. An unsupported command gets an error reply that says so.
//
// # Scripts
//
// Numbers, the order of pairs and the texts of runtime errors are those of redis-server 7.0.15, in RESP2 and RESP3. A
// script can call every command that the node has and that Redis allows in scripts. A faulty script fails its command:
//
//   - If it runs longer than lua-time-limit (5 s; CONFIG SET changes it), other clients get BUSY. SCRIPT KILL or FUNCTION
//     KILL ends it unless it has written. [Cluster.Kill] and [Cluster.Close] always end it.
//   - If it holds more than 256 MiB, it fails with "not enough memory", which pcall cannot catch. The node measures how
//     much the heap of the process grows, so in a long script its writes and parallel tests count too. The limit does
//     not stop one large command, such as SETRANGE.
//   - If it nests 20,000 calls, or fewer calls of deeply nested code, it fails with "stack overflow".
//   - If it is longer than 4 MiB, has 1,000 levels of syntax, or has 1,000 unfinished coroutines, the error says so.
//
// In a synctest bubble, time stands still while a goroutine computes. So a script sleeps there: 1 ms for each 100,000
// steps. A simple statement is about one step, and a command is about 150. After 200 ms the pauses grow, up to a minute.
// Short scripts take no virtual time. Beside an endless script, deadlines and BUSY still arrive.
//
// These details differ from Redis:
//
//   - Syntax errors have other texts, and goto is a reserved word. In an expression over several lines, an error can
//     name another of these lines.
//   - A comment of one line cannot begin with "--[=". A form feed is not white space.
//   - The functions getfenv, setfenv, newproxy and string.dump are missing. The function redis.log writes nothing, and
//     collectgarbage collects nothing.
//   - Strings are compared byte by byte, whatever the locale. Functions such as math.sin and ^ are those of Go, and can
//     differ in the last digits.
//   - A coroutine ends with the call that has started it.
//   - FUNCTION LOAD times out after 20 million steps instead of 500 ms.
//
// # Details of commands
//
//   - CLIENT TRACKING has BCAST, PREFIX, OPTIN, OPTOUT, NOLOOP and REDIRECT, so rueidis caches with its default options.
//     Writes, expiry, FLUSHALL and migrations cause invalidations, also on replicas. With BCAST, a node sends the changed
//     keys after each command, whereas Redis may combine those of a pipeline.
//   - CONFIG GET hides passwords. The parameters bind, port, tls-port, tls-cluster, tls-replication and
//     replica-read-only cannot change.
//   - CONFIG REWRITE, MEMORY PURGE, and DEBUG LOG, PAUSE-CRON, QUICKLIST-PACKED-THRESHOLD and REPLYBUFFER are accepted and
//     have no effect.
//   - ACL GETUSER and LIST show the rules for commands as they were given.
//   - CLIENT LIST shows buffer sizes of 0.
//   - OBJECT FREQ rises without chance and never falls. OBJECT REFCOUNT reports every small integer as shared.
//   - DUMP does not compress. Redis restores its payloads, and a node restores those of Redis, except a stream
//     that got entries below a deleted one after an XSETID. DUMP writes expiring fields in the format of Redis 7.4,
//     which a real Valkey does not read.
//   - With Config.Elect, a replica shows an expired field until its master deletes it.
//   - PFADD gives INVALIDOBJ for a HyperLogLog that ends within an opcode. Redis reads past its end.
//   - LPOS finds nothing at the rank -2^63.
//   - A lexical range over members with different scores, which Redis leaves unspecified, can have other members.
//   - A geo search with COUNT can choose other members among those at the same distance. The last digits of a distance
//     can differ, mostly near antipodes, and so can the position of a score that is no geohash.
//   - The HELP of some commands lists only the names of their subcommands.
//   - In the text of an error, Redis cuts a quoted argument at a null byte. A node does not always do so.
//
// Without cluster mode, these details differ too:
//
//   - DEBUG DIGEST and DEBUG RELOAD cover only the selected database. MEMORY STATS has no entries but db.0.
//   - A replica that imitates Valkey never answers REDIRECT, even after CLIENT CAPA.
//   - The only events of Sentinels are +switch-master, +slave, +sdown and -sdown. All Sentinels announce a failover
//     before Promote returns.
//   - A Sentinel reports constants for timeouts, priorities, offsets and votes. Its quorum is a majority. The age of a
//     ping is 0 unless the node is down, and such a node has the flag "disconnected" at once. A replica always names the
//     Sentinel's master.
//
// # INFO
//
// INFO and MEMORY STATS have the fields of Redis 7.0.15, in the same order. The node counts its clients, commands,
// errors, keys, traffic and replication. Rates cover the last 1.6 s. These fields differ from those of a real server:
//
//   - used_memory_rss and allocator_* are the estimate used_memory, and the ratios of fragmentation are 1.
//   - total_system_memory is 2 GiB, the most data that a node holds.
//   - used_memory_scripts* and used_memory_functions are the size of the source code. They are not part of used_memory.
//   - mem_clients_*, mem_cluster_links and client_recent_max_output_buffer are the output that is not sent yet. They are
//     not part of used_memory.
//   - client_recent_max_input_buffer is the largest recent read.
//   - Without Config.Elect, total_net_repl_* count only the bytes of the replicated arguments.
//   - used_cpu_sys and used_cpu_user are Go's estimates for the whole process.
//   - latency_percentiles_* are powers of two.
//   - The fields on the build, such as gcc_version and multiplexing_api, are zeros or "go".
//   - The fields on RDB files, AOF, forks, defragmentation and threads are those of a server that has never used them.
//   - master_sync_in_progress is always 0, so the fields on its progress never appear.
//   - These are 0: used_memory_lua, used_memory_vm_*, lazyfree*, reply_buffer_*, expired_stale_perc,
//     expired_time_cap_reached_count, expire_cycle_cpu_milliseconds, evicted_clients, migrate_cached_sockets,
//     dump_payload_sanitizations, unexpected_error_replies and overhead.hashtable.*.
//
// # Details of the cluster bus
//
// With Config.Elect, the nodes differ from Redis 7.0 in these points:
//
//   - They announce a new role or a finished copy at once, and not with the next ping.
//   - They ignore the role and the slots in a message that a newer message of the same node has overtaken.
//   - CLUSTER FAILOVER starts a new election even directly after a lost one, and the masters vote again. Redis 7.0 waits
//     for up to four node timeouts.
//   - A replica that has changed its master is no candidate until it has that master's data.
//   - A replica does not count expired keys in DBSIZE, and does not show its master in CLIENT LIST.
//   - SHUTDOWN has no ABORT and no SAVE. It closes its own connection before it waits for the replicas.
//   - A master sends no replies while it writes the RDB file for a replica.
//   - Gossip does not carry zones, so the other nodes do not know the zone of a spare.
//
// Fault and Commands ignore the bus and the replication. Latency delays only the handshake of a replica. CONFIG SET
// changes the cluster-* parameters until the node restarts.
package clustertest
