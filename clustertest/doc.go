// Package clustertest runs a Redis Cluster inside the process of a Go test. The test can kill nodes, cut their links,
// move slots and make single requests fail. The [guide] has examples.
//
//	c := clustertest.Start(t, clustertest.Config{Replicas: 1})
//	client := c.Client(t) // any other client can use c.Addrs()
//
//	err := c.Migrate(ctx, 42, c.Masters()[1])     // move slot 42 to the second master
//	_, err = c.ReplaceMaster(ctx, c.Masters()[0]) // crash the first master and promote its replica
//
// [Cluster] lists the failures that a test can cause, and [Config] chooses the servers. [Simulate] tries many
// schedules of faults.
//
// The nodes behave like redis-server 7.0, with RESP2 and RESP3, transactions, scripts, functions, blocking commands,
// streams, pub/sub, keyspace events, client-side caching and replica reads. They have no disk and no modules. See the
// [differences].
//
// # The faults of a simulation
//
// A schedule has one to six faults. Each begins at one request, such as the second SET, but never at a command that
// manages a connection, such as HELLO or PING. Only one fault at a time affects the servers themselves, and Sentinels
// never fail. These faults lose no acknowledged write:
//
//	reset-request      the connection breaks before the command runs
//	reset-reply        the connection breaks after the command has run
//	reset-subscribers  the connections of all subscribers break
//	lose-reply         the command runs, no reply comes, and the connection breaks after 5 to 30 s
//	slow-request       the request is up to 10 s late, and runs even if the client has given up
//	slow-reply         the reply is up to 20 s late
//	hang               the node is silent for up to 10 s, which causes no election
//	unreachable        clients cannot reach the node for 1 to 30 s
//	crash              the node is down for 2 to 20 s; a master that can be replaced returns as a replica
//	failover           a replica replaces its master in a planned failover
//	lag                the replicas fall behind for up to 5 s
//	move-slot          the slot of the command moves to another master
//
// The fields of [SimOptions] add crash-losing, partition, crash-empty, evict and oom. [Sim.Process] adds these:
//
//	kill-before, kill-after    the process dies before or after the command runs, and restarts within 20 s
//	pause-before, pause-after  the process pauses for 5 to 120 s
//	pause-past-ttl             the process pauses until the key expires, if that is within 5 minutes, and
//	                           then for up to a minute until another client uses the key
//
// # Reading a failure
//
// After a failure, Simulate prints the story of the run. The nodes of the first shard are A1, A2 and so on. Each
// command appears with the reply that the node produced, even if that reply was lost. The story shows only the
// commands near each fault, and those that the run without faults did not send.
//
// Its last line repeats the run with SLOTMESH_FAULTS, a list of command:nth:fault:duration. Simulate tries these faults
// up to ten times, because goroutines can run in another order. If the test passes each time, the random schedules follow.
//
// Two failures end the test binary without a story:
//
//   - A fatal error that names synctest means that an object was used in two runs, or also outside its run. Look for
//     a global client, a *sql.DB of the outer test, or a go-redis ClusterClient that was not closed.
//   - A panic in a goroutine that you have started cannot be caught. With GODEBUG=tracebacklabels=1, the first line of
//     its stack shows the values of SLOTMESH_SEED and SLOTMESH_FAULTS.
//
// # Other clients in virtual time
//
// Give go-redis, rueidis and redigo the Dialer of the [Cluster] or [Sim], and close them before the bubble ends.
// logging.Disable of go-redis silences its log of the injected errors.
//
// Virtual time stops if a library waits for Redis while it holds a mutex that another goroutine needs. go-redis does
// that while it connects a subscriber, and ulule/limiter while it loads its scripts. Simulate skips such a schedule
// after 3 s of real time. It fails if it must skip more than about a tenth of them, or if the mutex is your own.
// [Start] notices only go-redis and rueidis, and panics after 10 s.
//
// In a [Sim.Process], go-redis needs [Sim.Hook], and rueidis needs the option DisableAutoPipelining. With redigo and
// rueidis, a kill or pause does not stop a call whose context ends before it is sent.
//
// [guide]: https://github.com/slotmesh/slotmesh/blob/main/docs/guide/testing.md
// [differences]: https://github.com/slotmesh/slotmesh/blob/main/clustertest/differences.md
package clustertest
