package command

import (
	"slices"

	"github.com/redis/go-redis/v9"
)

// Traits say what one call of a command does to the data, and what its reply may hold. Unlike Flags, they depend on its arguments,
// its Go type, and what the client knows of its script. Several commands together have the union of their traits.
type Traits uint32

const (
	// Pop means that the reply can hold the only copy of some data. So neither the end of a context nor Close abandons that reply,
	// and no retry hides its loss. CompoundPops finds the pops that consist of several commands.
	Pop Traits = 1 << iota
	// OpaqueWrite marks a script or a function that may write, and whose source does not tell whether it pops. Close waits for it.
	OpaqueWrite
	// SuspectedPop marks an OpaqueWrite whose replies have not shown that it returns only numbers. It outlasts its context as a Pop
	// does. But Idempotent repeats it, because most scripts that return data remove none.
	SuspectedPop

	Changes  // it may change stored data, unlike PUBLISH or WAIT
	Reads    // it returns stored data, and not only a count or a status
	Removes  // it removes data, and does not return it
	Replaces // it overwrites whole values, as SET does

	// MayReturnData means that the reply may be much longer than the request.
	MayReturnData
	// ReturnsData is MayReturnData, except for a script that has so far returned only numbers and statuses.
	ReturnsData
	// OpenRead and OpenWrite mark a read and a write whose Go type admits any reply, unlike *redis.IntCmd.
	OpenRead
	OpenWrite

	Script   // it runs a script or a function
	Costly   // it is a read that can keep its node busy for seconds, whatever the size of its reply
	Ranges   // see Info.Ranges
	Pausable // see Info.Pausable
	Unlisted // it is not in the table

	// The sender of a command adds these two.

	InTransaction // it is between MULTI and EXEC
	Watching      // its connection may be watching keys

	// The other traits serve only this package.

	hasGetOption // it is SET
	loadsScript  // it is SCRIPT LOAD
	hasShownData // it is a script that has returned data, so its further replies teach nothing
	adds         // see addingWrites
	assigns      // see assigningWrites
)

// popWrites lists the writes that remove or claim the data that they return, apart from SET with GET.
const popWrites = `
	getdel getset hgetdel json.arrpop lmove lmovem lmpop lpop rpop rpoplpush spop xautoclaim xclaim xreadgroup zmove zmovemember zmpop
	zpopmax zpopmin

	blmove blmovem blmpop blpop brpop brpoplpush bzmove bzmpop bzpopmax bzpopmin
`

// removingWrites lists the writes with which programs remove data that they have just read.
const removingWrites = `
	del delex delifeq hdel json.del json.forget lrem ltrim srem unlink xackdel xdel xdelex xtrim zrem zremrangebylex zremrangebyrank
	zremrangebyscore
`

// replacingWrites lists the commands with the trait Replaces.
const replacingWrites = `mset msetex psetex set setex`

// readingWrites lists the writes that return stored data and leave it in place, apart from scripts and SET.
const readingWrites = `georadius georadiusbymember getex hgetex sort`

// countingReads lists the reads that return a number or a status about a key, and none of its data.
const countingReads = `
	bitcount bitpos exists expiretime hexists hexpiretime hlen hpexpiretime hpttl hstrlen httl json.arrlen json.objlen json.strlen json.type
	llen lpos memory|usage object|encoding object|freq object|idletime object|refcount pexpiretime pfcount pttl scard sintercard sismember
	smismember strlen touch ttl type xlen zcard zcount zintercard zlexcount zrank zrevrank
`

// addingWrites lists the writes that leave the stored data in place: they add to it, or set a time to live. A script that reads a key
// and then runs one of these on it is no pop. INCRBY is not among them, because scripts drain a counter with a negative number.
const addingWrites = `
	append expire expireat getex hexpire hexpireat hgetex hpersist hpexpire hpexpireat hsetnx incr linsert lpush lpushx msetnx persist
	pexpire pexpireat pfadd rpush rpushx sadd setnx xadd
`

// assigningWrites lists the writes that set or delete what their arguments name, whatever the key has held. A sequence of them leaves
// the same data if it runs again after some of them have run. That is not true with one of the conditions.
const assigningWrites = `
	del expire expireat geoadd hdel hexpire hexpireat hmset hpersist hpexpire hpexpireat hset json.mset json.set mset msetex persist pexpire
	pexpireat pfadd psetex sadd set setbit setex srem unlink zadd zrem
`

var conditions = []string{"nx", "xx", "gt", "lt", "incr", "ifeq", "ifne", "ifdeq", "ifdne"}

// setTraits gives each command of the table the traits that all its calls have.
func (x *commandIndex) setTraits() {
	for names, traits := range map[string]Traits{
		popWrites: Pop, removingWrites: Removes, replacingWrites: Replaces, readingWrites: Reads, addingWrites: adds, assigningWrites: assigns,
		scripts: Script | Reads, costlyReads: Costly, "set": hasGetOption, "script|load": loadsScript,
	} {
		for c := range x.each(names) {
			c.traits |= traits
		}
	}
	for _, c := range x {
		if c != nil {
			c.deriveTraits()
		}
	}
	for c := range x.each(countingReads) {
		c.traits &^= Reads
	}
	for c := range x.each("georadius georadiusbymember sort") { // these commands are reads, unless they have the option STORE
		c.traits = c.traits&^OpenWrite | OpenRead
	}
}

// deriveTraits adds the traits that follow from the other properties of c.
func (c *Info) deriveTraits() {
	readOnly := c.Flags&ReadOnly != 0
	add := func(traits Traits, applies bool) {
		if applies {
			c.traits |= traits
		}
	}
	add(Reads, readOnly && c.Flags&Keyless == 0)
	add(Changes, !readOnly && c.Flags&(Write|Opaque) != 0)
	add(OpaqueWrite|SuspectedPop, !readOnly && c.traits&Script != 0)
	add(Pop, !readOnly && c.Flags&Blocking != 0 && c.traits&Unlisted != 0)
	add(MayReturnData|ReturnsData, c.traits&(Pop|Reads) != 0 || c.Flags&(ReadOnly|Opaque) != 0)
	add(OpenRead, readOnly)
	add(OpenWrite, !readOnly)
	add(Ranges, c.Ranges)
	add(Pausable, c.Pausable)
}

// asUnknown completes the entry of a command that is not in the table.
func (c *Info) asUnknown() *Info {
	c.traits = Unlisted
	c.deriveTraits()
	return c
}

// traitsOf returns the traits of a call, as far as its arguments tell.
func (c *Info) traitsOf(args []any) Traits {
	if c.traits&hasGetOption != 0 && len(args) > 3 {
		return c.traits | traitsOfSetOptions(args)
	}
	return c.traits
}

func traitsOfSetOptions(args []any) (t Traits) {
	if hasSetOption(args, "get") {
		t = Reads | MayReturnData | ReturnsData
		if !hasSetOption(args, "nx") {
			t |= Pop
		}
	}
	return t
}

func hasSetOption(args []any, option string) bool {
	return slices.ContainsFunc(args[min(3, len(args)):], func(arg any) bool { return isWord(arg, option) })
}

// hasShortReply reports whether the type of cmd holds only a number or a status.
func hasShortReply(cmd redis.Cmder) bool {
	switch Original(cmd).(type) {
	case *redis.StatusCmd, *redis.IntCmd, *redis.BoolCmd, *redis.FloatCmd, *redis.DurationCmd:
		return true
	}
	return false
}

// WithShortReply returns the traits of a command whose reply is known to be a number, a status or nil.
func (t Traits) WithShortReply() Traits {
	return t.WithoutSuspicion() &^ (MayReturnData | ReturnsData | OpenRead | OpenWrite)
}

// WithoutSuspicion returns the traits of a script whose sender knows that its reply holds no only copy.
func (t Traits) WithoutSuspicion() Traits { return t &^ (Pop | OpaqueWrite | SuspectedPop) }

// OutlastsContext reports whether the reply is awaited as that of a pop.
func (t Traits) OutlastsContext() bool { return t&(Pop|SuspectedPop) != 0 }

// DelaysClose reports whether Close waits for the reply.
func (t Traits) DelaysClose() bool { return t&(Pop|OpaqueWrite) != 0 }
