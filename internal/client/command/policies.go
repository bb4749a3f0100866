package command

// RequestPolicy says which nodes run a command. The names of the constants are those of Redis's command tips.
type RequestPolicy uint8

const (
	RequestNone    RequestPolicy = iota // the node that serves the keys; for commands without keys, see the flags AnyNode and NodeLocal
	AllNodes                            // every master and every replica
	AllShards                           // every master
	MultiShard                          // the nodes that serve the keys; each node gets only its own keys
	RequestSpecial                      // the command has its own rule
)

// String returns the name of the policy in Redis's command tips, or "none".
func (p RequestPolicy) String() string {
	return [...]string{"none", "all_nodes", "all_shards", "multi_shard", "special"}[p]
}

// ResponsePolicy says how the replies of several nodes are combined. The names of the constants are those of Redis's
// command tips.
type ResponsePolicy uint8

const (
	ResponseNone    ResponsePolicy = iota // the replies are joined into one list; if the command has keys, the list follows their order
	OneSucceeded                          // the first reply that is not an error
	AllSucceeded                          // one of the replies, provided that no reply is an error
	AggLogicalAnd                         // logical AND, element by element
	AggLogicalOr                          // logical OR, element by element
	AggMin                                // the smallest number
	AggMax                                // the largest number
	AggSum                                // the sum
	ResponseSpecial                       // the command has its own rule
	AllEqual                              // the common reply of all nodes; different replies are an error
)

// String returns the name of the policy in Redis's command tips, or "none". For AllEqual, which Redis does not have, it
// returns "all_equal".
func (p ResponsePolicy) String() string {
	return [...]string{
		"none", "one_succeeded", "all_succeeded", "agg_logical_and", "agg_logical_or",
		"agg_min", "agg_max", "agg_sum", "special", "all_equal",
	}[p]
}

// anyNode lists the commands that any single node can handle, for one of these reasons:
//   - The reply depends only on the arguments. Examples are ECHO, COMMAND, CLUSTER KEYSLOT and HELP.
//   - The nodes share the data over the cluster bus. Examples are CLUSTER NODES and PUBLISH.
//   - The client sends each change to all nodes, so they all have the same data. An example is ACL USERS.
//   - A module queries the other nodes itself. Examples are FT.SEARCH and TS.MGET.
//
// The list also includes PING and TIME.
const anyNode = `
	acl|cat acl|dryrun acl|genpass acl|getuser acl|help acl|list acl|users acl|whoami
	backup|help client|getname client|help
	cluster|help cluster|info cluster|keyslot cluster|nodes
	cluster|replicas cluster|shards cluster|slaves cluster|slots command command|count
	command|docs command|getkeys command|getkeysandflags command|help command|info
	command|list commandlog|help config|help echo ft.config|get ft.config|help
	function|help hotkeys|help json.debug|help latency|help
	lolwut memory|help module|help object|help ping publish pubsub|help script|help
	slowlog|help time ts.mget ts.mrange ts.mrevrange ts.queryindex ts.querylabels
	xgroup|help xinfo|help
` + searchReads + searchWrites

// oneNode lists the keyless commands for which the user must choose a node. The client cannot send them to all nodes,
// either because that would be harmful or because the replies cannot be combined.
const oneNode = `
	backup|abort backup|cleanup backup|list backup|seal backup|start backup|status
	bless|scan client|getredir client|id client|info client|trackinginfo client|unblock
	cluster|addslots cluster|addslotsrange cluster|bumpepoch cluster|cancelslotmigrations
	cluster|count-failure-reports cluster|delslots cluster|delslotsrange cluster|failover
	cluster|flushslots cluster|forget cluster|getslotmigrations cluster|links cluster|meet
	cluster|migrateslots cluster|migration cluster|myid cluster|myshardid
	cluster|replicate cluster|reset cluster|set-config-epoch cluster|setslot
	failover hotkeys|get hotkeys|reset hotkeys|start hotkeys|stop
	module|load module|loadex module|unload pfselftest replicaof role shutdown slaveof swapdb
	cluster|syncslots sflush trimslots
`

// policies says to which nodes a command is sent, and how the replies are combined. It corrects and
// completes what the server's command tips say.
var policies = []struct {
	names    string
	request  RequestPolicy
	response ResponsePolicy
}{
	// These commands set either all keys or none, so they cannot be split in general. Package batch splits
	// MSETEX only without NX and XX.
	{"msetnx msetex", RequestNone, ResponseNone},
	// The server's command tips say that PING runs on all shards. This client needs only one reply, so it sends PING
	// to one node: see anyNode.
	{"ping", RequestNone, ResponseNone},
	// These commands run on all nodes, to keep the configuration the same everywhere. Newer servers recommend this in
	// their command tips (the routing hints in the reply to COMMAND).
	{"acl|load acl|save acl|setuser cluster|saveconfig config|resetstat config|rewrite", AllNodes, AllSucceeded},
	{"acl|deluser", AllNodes, AggMax},
	// These commands ask all nodes, but return only one reply. If the nodes reply differently, the command fails.
	{"config|get module|list", AllNodes, AllEqual},
	{"function|list", AllShards, AllEqual},
	// This client loads the same functions on all masters, so for FUNCTION DUMP the reply of one master is enough.
	{"function|dump", AllShards, OneSucceeded},
	// Each node reports only its own connections and logs, so the client joins the replies of all nodes.
	{"acl|log client|list latency|latest", AllNodes, ResponseNone},
	{"info", AllShards, ResponseNone},
	{"client|kill latency|reset", AllNodes, AggSum},
	{"client|pause client|unpause", AllNodes, AllSucceeded},
	// Each master saves only its own data, so the command must succeed on all masters.
	{"bgrewriteaof bgsave save", AllShards, AllSucceeded},
	{"lastsave", AllShards, AggMin},
	// These commands choose their masters by special rules. RANDOMKEY prefers masters with many keys.
	{"randomkey", RequestSpecial, ResponseSpecial},
	{"scan", RequestSpecial, ResponseSpecial},
	// WAIT must use the same connection as the preceding writes, because it only waits for that connection's
	// writes.
	{"wait waitaof", RequestSpecial, ResponseSpecial},
	// Each node knows only its own subscribers. So the client merges the channel names from all nodes, and adds up
	// their counts. As a result, NUMPAT counts a pattern twice if it has subscribers on two nodes.
	{"pubsub|channels pubsub|shardchannels", AllNodes, AggLogicalOr},
	{"pubsub|numsub pubsub|shardnumsub pubsub|numpat", AllNodes, AggSum},
	// A script may be stored on only one shard, because EVAL stores it only where it runs. So SCRIPT SHOW asks all
	// shards, and uses the first reply that is not an error.
	{"script|show", AllShards, OneSucceeded},
	{"ft.config|set", AllNodes, AllSucceeded},
	// A cursor exists only on the node that created it: see cursorSlot.
	{"ft.cursor|del ft.cursor|profile ft.cursor|read", RequestSpecial, ResponseNone},
}
