// Survey times each feature of slotmesh and ops beside the fastest other way to do the same work. It starts real servers
// on free ports, and prints one Markdown table, the worst row first. README.md has that table. Progress goes to standard error.
// From the root of the repository:
//
//	make bench                                                  all jobs, in about 10 minutes
//	make bench ARGS=-summary                                    the table of docs/reference/performance.md
//	make bench ARGS='-only ^batch.MGet/ -v'                     one job, with the figures of each client
//	make bench ARGS='-only ^MGet/large/loopback -cpuprofile p'  a CPU profile, in internal/testing/benchmarks/p
//	make bench ARGS='-seed 7'                                   other sizes
//	make bench ARGS=-h                                          all flags
//
// # Jobs and cells
//
// A job is one task through one interface. jobs.go lists them. Each has four cells: a small and a large input, each on
// loopback and delayed. A cell has a name such as batch.MGet/large/delayed. Unless the name or the input says otherwise,
// the servers are a cluster of three masters.
//
// In a delayed cell, a proxy makes each request 1 to 3 ms late (-delay, -jitter), and passes replies and messages on at
// once. For ops and redis-cli, it also delays MIGRATE, but not the cluster bus. The proxy has a process of its own.
//
// With -seed, the callers, keys and bytes of each input are drawn between half and twice the usual number.
//
// # Peers
//
//	go-redis               with a connection for each caller, up to 128 for a node; many keys with a pipeline
//	go-redis, half duplex  its auto-pipeliner with the default options
//	go-redis, full duplex  the same with FullDuplex; many keys with the asynchronous API
//	rueidis                default options, without its cache unless the job is about caches; many keys with DoMulti
//	rueidis, flush delay   the same with a MaxFlushDelay of 20 us
//	redis-cli              for ops; it moves slots with a pipeline of 100 or 1,000 keys
//
// The auto-pipeliner and the flush delay run only where there are concurrent calls to combine. slotmesh has its defaults.
// The comment of a job says where it has other peers, or where a peer does less work.
//
// With -summary, each cell has a second race, against go-redis with its default pool and without its auto-pipeliner. That pool
// has five connections to each node for each core.
//
// # Method
//
// All clients run in this process, which keeps 100 MB of other data, and share the cores with the servers. They have no
// hooks, and their calls have no deadline. After one lap to warm up, the clients take turns for 6 rounds (-rounds). In a lap,
// each caller makes one call after the other for 40 ms (-slice), and at least one. A lap of ops is one run of the program.
//
// Only a result that was checked counts as work. A read must return the value of its key, which differs from all others in
// its first bytes. After a lap of writes, the job reads some of them from the servers. An error or a wrong result of any
// client fails the cell. The other cells still run, and the program returns an error at the end.
//
// The best peer is the one with the highest median throughput. A cell divides the throughput and the CPU time of slotmesh
// by those of that peer, in each round, and shows the medians. The CPU time is that of this process, or of ops and
// redis-cli, for each result. It includes the checks, but neither the servers nor the proxy.
//
// A ratio is bold if its 95 % confidence interval excludes 1. With 6 rounds, that means that all rounds agree. So about one
// in 30 ratios of equal clients is bold by chance, and among equal peers slotmesh meets the luckiest. The intervals do not
// cover the differences between processes or machines.
//
// Two rules save time. A peer that is far behind the best peer in the first two rounds runs no further ones. And a cell
// begins no further round after it has taken 1 s (-limit) for each round that it should have. It then has no interval.
//
// With -v, the program prints the medians of each client. A unit is one result, such as a key or a message. For a move of
// slots, it adds the p99 latency of a bystander at the source, and how often the bystander has met its slot open.
//
// The survey does not measure latency, memory or failures. The programs in the folders .. and ../faults do.
//
// # Add a job
//
// Write a function that stores the data, and then races our call against those of the peers:
//
//	func strLen(c *contest) {
//		c.storeStrings()
//		c.raceCommand(c.slotmesh(), command{
//			func(r redis.Cmdable, k int) redis.Cmder { return r.StrLen(c.ctx, c.keys[k]) },
//			func(k int, cmd redis.Cmder) bool { return cmd.(*redis.IntCmd).Val() == int64(c.bytes) },
//			func(b rueidis.Builder, k int) rueidis.Completed { return b.Strlen().Key(c.keys[k]).Build() },
//			func(k int, r rueidis.RedisResult) bool { return valueOf(r.AsInt64()) == int64(c.bytes) },
//		})
//	}
//
// Then give it a line in jobs.go, which also adds it to the tests:
//
//	{name: "StrLen", run: strLen, small: smallValues, large: largeValues},
//
// Use raceMany for a call with many keys, raceCalls for any other calls, and race for programs.
package main
