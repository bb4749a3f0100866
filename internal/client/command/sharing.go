package command

// Most commands use a connection that many callers share. The lists in this file say which commands may do this, and
// which commands the client does not send at all.

// shared lists the commands that may run on a shared connection. Each command meets two conditions:
//   - The server replies at once, in order, and with exactly one reply.
//   - The command does not change the state of the connection.
//
// shareModules and Info.FlagsFor add to this list. All other commands get a connection of their own. So a command that is
// missing here is slower, but still works.
const shared = `
	append bitcount bitfield bitfield_ro bitop bitpos copy decr decrby del dump exists
	expire expireat expiretime geoadd geodist geohash geopos georadius georadius_ro
	georadiusbymember georadiusbymember_ro geosearch geosearchstore get getbit getdel
	getex getrange getset hdel hexists hget hgetall hincrby hincrbyfloat hkeys hlen
	hmget hmset hrandfield hscan hset hsetnx hstrlen hvals incr incrby incrbyfloat lcs
	lindex linsert llen lmove lmpop lpop lpos lpush lpushx lrange lrem lset ltrim
	memory|usage mget move mset msetnx object|encoding object|freq object|idletime
	object|refcount persist pexpire pexpireat pexpiretime pfadd pfcount pfmerge psetex
	pttl rename renamenx restore rpop rpoplpush rpush rpushx sadd scard sdiff sdiffstore
	set setbit setex setnx setrange sinter sintercard sinterstore sismember smembers
	smismember smove sort sort_ro spop spublish srandmember srem sscan strlen substr
	sunion sunionstore touch ttl type unlink xack xadd xautoclaim xclaim xdel
	xgroup|create xgroup|createconsumer xgroup|delconsumer xgroup|destroy xgroup|setid
	xinfo|consumers xinfo|groups xinfo|stream xlen xpending xrange xrevrange xsetid
	xtrim zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard zinterstore
	zlexcount zmpop zmscore zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore
	zrangestore zrank zrem zremrangebylex zremrangebyrank zremrangebyscore zrevrange
	zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion zunionstore

	arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen
	armget armset arnext arop arring arscan arseek arset bitrangeintarray bless|clear
	bless|get bless|set clusterscan delex delifeq digest hexpire hexpireat hexpiretime
	hgetdel hgetex hpersist hpexpire hpexpireat hpexpiretime hpttl hsetex httl increx
	lmovem msetex saddex sdiffcard sexpire sexpireat sexpiretime spersist spexpire
	spexpireat spexpiretime spttl sttl sunioncard xackdel xcfgset xdelex xnack zmove
	zmovemember xidmprecord

	cluster|countkeysinslot cluster|getkeysinslot cluster|info cluster|keyslot
	cluster|myid cluster|myshardid cluster|nodes cluster|shards cluster|slots dbsize
	echo ping publish randomkey scan script|exists script|load time

	eval eval_ro evalsha evalsha_ro fcall fcall_ro
`

// pausableReads lists the reads that have the servers' flag may-replicate, so a pause of writes holds them, and all requests behind
// them. Since Redis 7.0, COMMAND does not show that flag. Redis 6.2 has it for all subcommands of SCRIPT.
const pausableReads = `pfcount script|exists`

// exclusive lists the commands that have keys and need a dedicated connection. A test checks that each
// command with keys is listed either here or in `shared`.
const exclusive = `
	debug migrate pfdebug restore-asking
`

// exclusiveModules lists the commands of modules that have keys, and that the server may answer later. It runs no further
// command of their connection meanwhile.
//   - VADD and VSIM may run on a thread.
//   - The coordinator of RediSearch 2 forwards the commands for suggestions to a shard, and waits for its reply.
const exclusiveModules = `ft.sugadd ft.sugdel ft.sugget ft.suglen vadd vsim`

// shareModules sets the flag Shared for the known commands of modules that the server answers at once. Commands without
// keys, such as FT.SEARCH and TS.MRANGE, are not among them, because they wait for threads or for other nodes.
func (x *commandIndex) shareModules() {
	for _, c := range x {
		if c != nil && c.Flags&(Module|Keyless|Container|Blocking) == Module {
			c.Flags |= Shared
		}
	}
	for c := range x.each(exclusiveModules) {
		c.Flags &^= Shared
	}
}

// FlagsFor returns the flags of one call of the command. They differ from c.Flags for a command such as XREAD, which
// blocks only with the option BLOCK, and otherwise shares a connection.
func (c *Info) FlagsFor(args []any) Flags {
	if c.block != nil && c.block.isOmitted(args) {
		return c.Flags&^Blocking | Shared
	}
	return c.Flags
}

// refusals lists the commands that the client does not send, because they change the state of their
// connection. Each text gives the reason and names an alternative.
var refusals = []struct{ names, text string }{
	{"asking", "ASKING is sent by the client itself when it follows an ASK redirection"},
	{"auth", "AUTH concerns one connection: set Options.Username and Options.Password. If they change, set " +
		"Options.CredentialsProvider: func() (username, password string), which also renews open connections"},
	{"client|caching client|tracking", "tracking of keys concerns one connection: use a redis.Client of its own for the node"},
	{"client|capa client|import-source client|maint_notifications", "what a connection can do is agreed by the client itself when it connects"},
	{"client|no-evict client|no-touch", "CLIENT NO-EVICT and NO-TOUCH concern one connection: use a redis.Client of its own for the node"},
	{"client|reply", "CLIENT REPLY would leave other callers without replies: use a pipeline to save round trips"},
	{"client|setinfo client|setname", "a name concerns one connection: use Options.ClientName"},
	{"discard exec multi", "MULTI, EXEC and DISCARD belong together on one connection: use TxPipeline or TxPipelined"},
	{"hello", "HELLO concerns one connection: use Options.Protocol, Options.Username and Options.Password"},
	{"himport|discard himport|discardall himport|prepare himport|set", "a set of fields lives in the connection that prepared it: use HSet in a pipeline"},
	{"monitor", "MONITOR turns the connection into a stream: use Monitor of a redis.Client of its own for the node"},
	{"psubscribe", "PSUBSCRIBE turns the connection into a stream: use Client.PSubscribe"},
	{"punsubscribe", "use PubSub.PUnsubscribe of what Client.PSubscribe returned"},
	{"psync replconf sync", "replication turns the connection into a stream: connect to the node without this client"},
	{"quit", "QUIT would close a connection that others use: use Client.Close"},
	{"readonly readwrite", "READONLY and READWRITE concern one connection: use Options.ReadFrom or ClusterOptions.ReadOnly to read from replicas"},
	{"reset", "RESET would undo what the client agreed when it connected: connections need no reset between uses"},
	{"script|debug", "SCRIPT DEBUG takes over the connection: use redis-cli --ldb"},
	{"select", "SELECT concerns one connection: use slotmesh.Options.DB, redis.Options.DB or UniversalOptions.DB (a cluster needs Valkey 9 with cluster-databases for it), or key prefixes"},
	{"ssubscribe", "SSUBSCRIBE turns the connection into a stream: use Client.SSubscribe"},
	{"subscribe", "SUBSCRIBE turns the connection into a stream: use Client.Subscribe"},
	{"sunsubscribe", "use PubSub.SUnsubscribe of what Client.SSubscribe returned"},
	{"unsubscribe", "use PubSub.Unsubscribe of what Client.Subscribe returned"},
	{"unwatch watch", "WATCH needs the same connection up to EXEC: use Client.Watch"},
}
