// Package clustertest runs a Redis Cluster inside a Go test. The nodes run in the process of
// the test and behave like redis-server towards clients. The test can kill them, cut their
// links, move slots and make single requests fail.
//
//   - Start a cluster and connect to it: [Start] and [Cluster.Client].
//   - Fail a master over: [Cluster.Kill] and [Cluster.Promote].
//   - Move a slot: [Cluster.Migrate].
//   - Make a request fail or wait: [Cluster.Fault] and [Cluster.Hold].
//   - Run a server without cluster mode: [Config.Standalone] and [Config.Sentinels].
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
//	nodes        Kill, Restart, Pause, Resume
//	network      Cut, Heal, Latency, Jitter, Bandwidth
//	slots        Migrate, or step by step: BeginMigration, MoveKeys, FinishMigration
//	failover     Promote
//	slot maps    Lag, CatchUp: a node keeps an outdated slot map
//	requests     Fault, Hold
//	data         Set, Keys, Flush
//
// Each method returns once clients can see its effect. With Config.Elect, call [Cluster.WaitReady] after Restart, Resume,
// Heal and CatchUp. [Cluster.Commands] lists the requests that a node received, and [Cluster.Events] lists what happened
// to the cluster. With [Start], the events are logged if the test fails.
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
// docs/cluster-bus.md.
//
// Pub/sub messages from one node to another are lost if the link between the nodes is cut, or if
// the receiving node is paused or down. Keyspace events stay on their node, as in Redis.
//
// Each node has its own ACL users, as in Redis. Config.Users creates them on all nodes.
//
// The nodes have no disk and no modules, so commands such as SAVE are missing. The page
// docs/clustertest-compatibility.md lists all differences from the real servers.
//
// A script may hold 256 MiB of memory. Syntax errors are worded differently than in Redis. The page
// docs/testing-with-clustertest.md lists all limits of scripts.
//
// An unsupported command gets an error reply that says so.
package clustertest
