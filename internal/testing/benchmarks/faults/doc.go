// Faults shows what the callers of Redis Cluster clients notice when nodes of a real cluster fail. For
// each trial it starts a new cluster on free ports: three masters with one replica each,
// cluster-node-timeout 2 s, full coverage required. From the root of the repository:
//
//	go run -C internal/testing/benchmarks ./faults                            everything: takes 90 minutes
//	go run -C internal/testing/benchmarks ./faults -rounds 1 -only '^killed/' one scenario, once
//	go run -C internal/testing/benchmarks ./faults -markdown                  tables for the documentation
//
// # Scenarios
//
//	killed       a master gets SIGKILL and its replica is elected
//	hung         a master gets SIGSTOP: its connections stay open, but it does not answer
//	unreachable  the network link of a master is set down: packets are lost
//	replica      a replica gets SIGKILL
//	rolling      all six nodes are restarted by SIGTERM, replicas first. Each restart waits until the
//	             previous node is back. The nodes write an append-only file
//	failover     CLUSTER FAILOVER to a replica
//	reshard      200 slots of a master move to another master
//
// The scenario "unreachable" needs network namespaces. The program re-executes itself in a new namespace, and
// runs the master that will be cut off in a second namespace. If the machine does not allow this, the program
// skips the scenario and prints a message.
//
// # Callers
//
// There are 32 callers. Each caller has its own counters in slots of all shards. It makes one call
// after the other without a pause, and INCR and GET alternate. Each call has a context with a
// deadline of 1 s. A pinned caller uses only the counters of one shard: it increments a counter,
// reads the same counter, and continues with the next one. An unpinned caller chooses a random shard
// for each call. The clients have their default options: slotmesh.NewClusterClient, go-redis's ClusterClient and
// rueidis.NewClient.
//
// Callers in a loop slow down when a node does, but the requests of a service keep coming. In the test cases named
// "arrivals", 3,000 calls start each second (-rate), however many are still running. An idle unpinned caller makes each
// call. If all callers are busy, the program adds one.
//
// # Results
//
// The victim is the shard that the fault affects; the other two shards are healthy. An observer writes to both nodes
// of each shard every 5 ms, on its own connections. The servers count as "writable again" from the observer's first
// successful write to the victim after the fault. If the scenario removes a master, writes to that master do not
// count.
//
//	outage       time from the fault until the servers are writable again
//	last error   time of the last failed call for the victim. It is relative to the time at which the
//	             servers are writable again, so it may be negative. "goes on" means that calls still
//	             failed 10 s later (2.5 s in rolling)
//	victim       number of failed calls for the victim
//	healthy      number of failed calls for the healthy shards
//	rate         successful calls per second on the healthy shards, divided by the rate in the 3 s
//	             before the fault. The measurement starts at the fault and lasts at least 1 s. It ends
//	             when the servers are writable again and the scenario's action (such as a reshard) is over
//	succeeded    fraction of the calls for the healthy shards that returned no error, among those that
//	             began in the same period as rate
//	served       fraction of successful writes among the observer's writes to the healthy masters, in
//	             the same period as rate. During an election these masters answer CLUSTERDOWN
//	gap          longest time after the fault without a successful call on one of the healthy shards
//
// The table shows medians over the rounds. In the scenario "rolling", each value is the worst of the six restarts.
// Only the numbers of failed calls are sums over all restarts.
//
// Errors are counted by kind:
//
//   - deadline, including a client's own timeouts
//   - error replies, by their code, such as CLUSTERDOWN
//   - refused, unreachable and circuit open
//   - connection lost: the command may or may not have been executed
//   - all other errors, by their text
//
// # Check of increments
//
// Each INCR is acknowledged, refused (certainly not executed) or unknown. slotmesh reports this in Error.Outcome.
// For the other clients, an error reply or a failed dial counts as refused.
//
// Each counter has only one caller, so the value in every reply can be checked. At the end the program also reads
// the final values from the servers.
//
//	lost         acknowledged increments that are missing in the final value, unless they count as
//	             "replication". These are errors
//	replication  increments that the lost master had executed but not yet sent to its replica. These
//	             are not errors, because Redis replicates asynchronously. To detect them, the master
//	             writes each command to its append-only file before it replies. At the end, another
//	             server loads this file, and the program reads the counters from that server
//	doubled      amount by which the final value exceeds the sum of acknowledged and unknown
//	             increments. These are errors
//
// The table shows sums over the rounds. The program returns an error if slotmesh loses or doubles
// an increment.
package main
