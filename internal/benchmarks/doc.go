// Benchmarks compares slotmesh with other Redis Cluster clients and with its last release. It starts real clusters of
// three masters on free ports, and prints a Markdown table. From the root of the repository:
//
//	make bench                                      the default cells
//	make bench ARGS='-only ^get -skip MB -v'        some cells, with the figures of every client
//	make bench ARGS='-clients slotmesh,released'    only slotmesh and its last release
//	make bench ARGS='-cells full'                   more sizes and numbers of callers: takes hours
//	make bench ARGS='-spin on'                      against go-redis, while other goroutines compute
//	make bench ARGS='-only ^set/1MB -cpuprofile p'  a CPU profile of slotmesh, in internal/benchmarks/p
//	make bench ARGS=-cancel                         time until a cancelled call returns
//	make bench ARGS=-reshard                        time that slots need to move under load
//	make bench ARGS=-large                          small calls beside a large value on a slow link
//
// # Cells
//
// A cell is one workload. Its name has the command, the size of a value, and the number of callers. In get/64B/256,
// 256 goroutines call GET for values of 64 bytes. Each call uses random keys.
//
//	get, set       one key
//	mixed          half GET and half SET
//	urgent         the same with 2,000 keys, and each call has its own deadline of 5 s
//	mget10, mset10 10 keys
//	pipeline10     a pipeline of 10 commands: GET, SET, INCR, HSET, HGETALL and EXPIRE in turn
//	tx10           the same commands in MULTI and EXEC, for three keys of one slot
//	evalsha        a script that reads one key
//	hgetall100     a hash with 100 fields
//	zrange100      a sorted set with 100 members, and their scores
//
// A suffix changes the conditions:
//
//	/tls   the connections use TLS
//	/1ms   a proxy adds at least 1 ms to each round trip
//	/open  an open loop: calls start on a schedule, at half the peak rate of the fastest peer
//	/spin  2 x GOMAXPROCS other goroutines compute
//	/p8    GOMAXPROCS is 8
//
// # Clients
//
//	slotmesh        default options; many keys with batch.MGet and batch.MSet
//	released        the same with the slotmesh of the last release
//	rueidis         default options without client-side cache; many keys with its MGet and MSet,
//	                pipelines with DoMulti
//	rueidis-multi   the same, but many keys with DoMulti of GET and SET
//	rueidis-20us    the same, with a MaxFlushDelay of 20 us
//	goredis         ClusterClient with default options; many keys with a pipeline
//	goredis-half    go-redis's auto-pipeliner in half duplex; many keys with the asynchronous API
//	goredis-full    the same in full duplex
//	floor           no client: the maximum for these servers and this network
//
// The clients of other projects are called peers. rueidis-20us and the auto-pipeliners work by combining the calls of
// several callers. They gain nothing in cells with pipelines or with one caller, so they skip these cells. In cells
// with values of 100 MB or with a million commands, all clients get timeouts of one minute. floor runs only if
// -clients names it.
//
// The baseline "floor" sends pre-encoded requests on one connection per node, and only counts the replies. In a cell
// with one caller, it waits for each reply. In a cell with 16 callers, it keeps 16 requests in flight. It then serves
// each node independently, so a call with many keys does not wait for the slowest node. Its p50 and p99 are latencies
// of single requests: it takes one sample each time it reads from a connection.
//
// The client "released" is this program, compiled with slotmesh from the released commit. So it needs the go command,
// and a git clone that contains this commit.
//
// # The table
//
// All figures are medians over the rounds. A ratio divides the median of slotmesh by the median of another client. In
// each column, slotmesh is compared with the peer that has the best value for that column. For pipelines, transactions
// and /spin, it is compared only with go-redis.
//
//	CPU     user and system time of the client's process per call; unknown with /spin
//	calls   calls per second
//	memory  peak resident memory of the process, including the prepared calls; known only on Linux
//	p99     99th percentile of the latency; with few calls it is the slowest call
//	goal    "met", or the limits from goals.go that are not met
//
// The limit "no extra copy" compares the allocated bytes per call. It does not detect a copy into a reused buffer.
//
// With -v the program also prints the spread, which is half the interquartile range of the throughput. A large spread
// means that other programs used the machine. In that case, use the column "lowest 25%" to compare slotmesh with its
// release. That column counts only the quarter of the rounds with the lowest processor time, so it needs many rounds:
//
//	make bench ARGS='-v -clients slotmesh,released -rounds 60 -slice 50ms -restarts 9 -only ^get/64B/16'
//
// # Method
//
// Each client runs in a separate process. One process can be consistently 15 percent faster than another, even with
// the same client. To even this out, the processes are replaced twice in each cell (-restarts). Each new process warms
// up first. There are two exceptions:
//
//   - Cells with 100 MB or a million commands have neither restarts nor a warm-up.
//   - Cells with /spin have one long warm-up and no restarts. They are meant to show a process that has been busy for
//     a long time.
//
// In each round, each client runs for one time slice, while the others are idle. Each round starts with a different
// client. A slice begins with a short ramp-up, and only the rest of the slice is measured. If 512 KB or more are in
// flight, calls take long, so there is no ramp-up and all calls are measured.
//
// Results with one caller vary widely between machines, because an idle processor needs time to wake up.
//
// In an open loop, latency counts from the scheduled start of a call, and late calls are never skipped. So a stall of
// the client shows in the latency of every call that it delays (no "coordinated omission"). The latency includes the
// delay of Go's timers, which can reach a millisecond.
//
// For each value size there are 100,000 keys (-keys), or fewer if their values would exceed 128 MB. Key names and
// arguments are created in advance, in the form that the client needs. The slots of the keys are not computed in
// advance. A caller uses one context for all its calls. The context has a deadline and can be cancelled.
//
// Each new process first checks its client: it writes a different value to each of a few keys, and reads them back.
// During the measurement, it checks only the length of each value.
//
// If a client has an error, it skips the rest of the cell, and the row says so. The other clients and cells continue.
// The program returns an error at the end.
//
// # Large values
//
// With -large, 64 callers run INCR with a deadline of 1 s and a pause of 10 ms. Another caller reads
// 16 MiB from the same slot. All connections of the client share a link of 100 Mbit/s, which is a proxy
// in the same process. Each round has a new client. The table shows the INCR calls during the GET, for
// all rounds together.
//
// # Resharding
//
// With -reshard, redis-cli moves 1,800 slots from one master to the other two, in equal parts. Each slot has six
// keys. Meanwhile 16 callers of one client alternately write and read 100 random keys. The clients run one after
// the other, each with a new cluster and a new process.
//
// Load slows down the reshard, so all clients must cause the same load. Each caller therefore starts a call every
// 32 ms, and catches up after a slow call. With -every 0 the callers never pause, so a faster client makes the
// reshard slower.
//
//	reshard       time until redis-cli has finished
//	calls         number of calls during that time, including failed calls
//	p50, slowest  latency of these calls
//	wrong values  values that belong to another key, or that are older than the last write that was
//	              acknowledged before the call. Only one caller writes each key, with increasing values
//	errors        number of errors by text, without the numbers in the text; a missing key is an error
//
// The table shows medians over the rounds, but sums for wrong values and errors.
package main
