//go:build integration

package mixedcluster

import (
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"
)

// slot is the slot of the hash tag {b}, which all test keys use. The first master serves it.
const slot = 3300

// writes lists write commands for all data types, including commands with time-dependent or random results. "@" is a
// placeholder for the key prefix.
const writes = `set @text value ex 10000
setex @setex 10000 value
getex @setex px 20000000
incrbyfloat @float 0.1
incrbyfloat @float 0.2
rpush @list a 1 b 2 c
blpop @list 0
expire @list 10000
sadd @set 1 2 3 4 5 6 7 8 9
spop @set 4
hset @hash field value
hincrbyfloat @hash float 1.5
zadd @zset 1.5 a 2 b 3 c
bzpopmin @zset 0
pfadd @hll a b c
pfcount @hll
xadd @stream * a 1
xadd @stream * b 2
xadd @stream maxlen 2 * c 3
xgroup create @stream group 0
xreadgroup group group first count 1 streams @stream >
xautoclaim @stream group second 0 0
eval redis.call('set',KEYS[1],redis.call('time')[2]);return(redis.call('incr',KEYS[1])) 1 @script`

const reads = `mget @text @setex @float @script
lrange @list 0 -1
smismember @set 1 2 3 4 5 6 7 8 9
hmget @hash field float
zrange @zset 0 -1 withscores
pfcount @hll
xrange @stream - +
xpending @stream group`

// replicatedReads lists commands that read details such as exact expiry times. Replication preserves these
// details, but MIGRATE does not.
const replicatedReads = `pexpiretime @text
pexpiretime @setex
pexpiretime @list
function list libraryname % withcode`

func words(line string) (args []any) {
	for word := range strings.FieldsSeq(line) {
		args = append(args, word)
	}
	return args
}

// run executes the commands and returns their replies. In the commands, it replaces each "@" with the key prefix
// "{b}"+name, and each "%" with name. The test fails if a command fails.
func (n *node) run(commands, name string) (replies []string) {
	n.t.Helper()
	for line := range strings.Lines(strings.NewReplacer("@", "{b}"+name, "%", name).Replace(commands)) {
		var reply string
		eventually(n.t, "a working cluster", func() bool {
			reply = n.do(words(line)...)
			return !strings.HasPrefix(reply, "-CLUSTERDOWN")
		})
		require.NotRegexp(n.t, "^-", reply, line)
		replies = append(replies, reply)
	}
	return replies
}

// write creates test keys and a Lua function library on n. The returned function checks that another node has the
// same data.
func (n *node) write(name string) (requireOn func(*node)) {
	n.t.Helper()
	n.run(writes, name)
	require.Equal(n.t, name, n.do("function", "load", "#!lua name="+name+"\nredis.register_function('"+name+"', function() end)"))
	want := n.run(reads+"\n"+replicatedReads, name)
	return func(other *node) {
		n.t.Helper()
		require.Equal(n.t, want, other.run(reads+"\n"+replicatedReads, name))
	}
}

func (n *node) awaitReplica() { n.t.Helper(); n.await("^1$", "wait", 1, 1000) }

// moveSlot moves the slot as redis-cli does.
func moveSlot(from, to *node, slot int) {
	t := from.t
	t.Helper()
	to.ok("cluster", "setslot", slot, "importing", from.id)
	from.ok("cluster", "setslot", slot, "migrating", to.id)
	for _, key := range from.client.ClusterGetKeysInSlot(t.Context(), slot, 100).Val() {
		from.ok("migrate", to.host, to.port, key, 0, patience.Milliseconds())
	}
	to.ok("cluster", "setslot", slot, "node", to.id)
	from.ok("cluster", "setslot", slot, "node", to.id)
	epoch := regexp.MustCompile(`my_epoch:(\d+)`).FindStringSubmatch(to.do("cluster", "info"))[1]
	from.await(to.id+".* "+epoch+" connected", "cluster", "nodes")
}
