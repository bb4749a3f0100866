package scripts

import "github.com/slotmesh/slotmesh/internal/shared/sha"

// An Own is a script of this module that writes its only key, and replies with a number, a status or nil.
//
// It returns a refusal of its first write as the server would return it outside a script. With redis.call, servers would
// add the name of the script to the text. Even with redis.pcall, Redis 6.2 puts that name in front of the error's code, and all
// servers drop the code NOPERM.
type Own struct {
	Source, SHA any // strings; as arguments of a command they then need no allocation
}

// The conditional writes of Update. They write if the value is ARGV[1], and otherwise reply with nil, as a conditional SET does.
// ARGV[2] is the new value. If there is an ARGV[3], they compare the SHA-1 of the value instead.
//
// Kvrocks lets a key expire while a script runs. Without XX, SET would then create it again, with no time to live.
var (
	SetIfUnchanged    = newOwn(ifUnchanged, `redis.pcall('set',KEYS[1],ARGV[2],'xx','keepttl')`, "")
	DeleteIfUnchanged = newOwn(ifUnchanged, `redis.pcall('del',KEYS[1])`, "")
)

const ifUnchanged = `local v=redis.call('get',KEYS[1]) if v and ARGV[3] then v=redis.sha1hex(v) end if v~=ARGV[1] then return nil end`

// WriteHash sets and deletes fields of a hash, and sets its time to live. ARGV has the milliseconds or 0, the number of fields to
// delete, their names, and then the names and values to set. A transaction would set the time to live even on a key of another type.
//
// Without fields to set, HLEN checks the type. HDEL comes last: if it empties the hash while the slot moves, the node refuses further commands for the key.
//
// A script has no rollback, so it first makes sure that the user may run the later commands. Redis 6.2 has no acl_check_cmd. There
// it tries them with arguments that change nothing, and only a refusal begins with "@". That server checks its memory only at the
// first write command of a script, so HSET is tried too.
var WriteHash = newOwn(`local k,n=KEYS[1],ARGV[2]+2 local sets=n<#ARGV local expires=sets and ARGV[1]~='0'`+
	` local function refused(...) if old or redis.acl_check_cmd and not redis.acl_check_cmd(...) then local r=redis.pcall(...)`+
	` return type(r)=='table' and (not old or r.err:sub(1,1)=='@') and r end end`+
	` local len=not sets and redis.pcall('hlen',k)`,
	`type(len)=='table' and len or old and sets and refused('hset',k,'','','') or expires and refused('pexpire',k,'')`+
		` or n>2 and refused('hdel',k,'slotmesh:never-set') or sets and redis.pcall('hset',k,unpack(ARGV,n+1)) or redis.pcall('pexpire',k,ARGV[1])`,
	` if expires then redis.call('pexpire',k,ARGV[1]) end if n>2 then redis.call('hdel',k,unpack(ARGV,3,n)) end`)

// isOld finds Redis 6.2. Servers that only imitate Redis, such as Kvrocks, lack both functions.
const isOld = `local old=redis.set_repl and not redis.acl_check_cmd `

// Redis 6.2 does not apply min-replicas-to-write to scripts. If that is set, INFO has the number of good replicas. A script cannot
// learn how many are needed, so it refuses only if there are none.
const ifReplicated = ` if old then local i=redis.pcall('info','replication')` +
	` if type(i)=='string' and i:find('role:master',1,true) and i:find('min_slaves_good_slaves:0',1,true) then` +
	` return {err='NOREPLICAS Not enough good replicas to write.'} end end`

func newOwn(before, firstWrite, after string) Own {
	source := isOld + before + ifReplicated + ` local r=` + firstWrite +
		` if type(r)=='table' and r.err then local e=r.err` +
		` local acl=e:match('ACL failure in script: (.*)') or e:match('The user executing the script.*')` +
		` r.err=acl and 'NOPERM '..acl or e:match('^@.-: %-(.-)%s*$') or e return r end` + after + ` return r`
	return Own{Source: source, SHA: sha.Hex([]byte(source))}
}

// IsOwnWrite reports whether a command runs one of these scripts. Unlike other scripts, it changes no key but its own,
// and a refusal such as READONLY proves that it has written nothing.
func IsOwnWrite(args []any) bool {
	if len(args) < 2 {
		return false
	}
	name, _ := args[0].(string)
	switch script, _ := args[1].(string); name {
	case "evalsha":
		return script == SetIfUnchanged.SHA || script == DeleteIfUnchanged.SHA
	case "eval":
		return script == SetIfUnchanged.Source || script == DeleteIfUnchanged.Source || script == WriteHash.Source
	}
	return false
}
