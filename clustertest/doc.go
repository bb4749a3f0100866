// Package clustertest runs a Redis Cluster inside the process of a Go test. The test can kill nodes, cut their links,
// move slots and make single requests fail.
//
//	c := clustertest.Start(t, clustertest.Config{Replicas: 1})
//	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs()})
//	defer client.Close()
//
//	err := c.Migrate(ctx, 42, c.Masters()[1])     // move slot 42 to the second master
//	_, err = c.ReplaceMaster(ctx, c.Masters()[0]) // crash the first master and promote its replica
//
// [Cluster.Client] creates such a client in one call. Any other client works too, including redis-cli.
//
//   - Let many schedules of faults find the bugs of a service: [Simulate]. With [Sim.Process], the service dies and pauses too.
//   - Make a request fail or wait: [Cluster.Fault] and [Cluster.Hold]. [Cluster] lists the other failures.
//   - Run in virtual time: [Config.InMemory].
//   - Let the nodes elect masters: [Config.Elect].
//   - Run without cluster mode: [Config.Standalone] and [Config.Sentinels].
//   - Choose a newer Redis or Valkey, TLS, ACL users or your own commands: [Config].
//
// The nodes behave like redis-server 7.0, with RESP2 and RESP3, transactions, scripts, functions, blocking commands,
// streams, pub/sub, keyspace events, client-side caching and replica reads. They have no disk and no modules. See the
// [main differences] and the [finer differences].
//
// [main differences]: https://github.com/slotmesh/slotmesh/blob/main/docs/reference/clustertest-compatibility.md
// [finer differences]: https://github.com/slotmesh/slotmesh/blob/main/clustertest/differences.md
package clustertest
