package command

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/sha"
)

func judged(j *Judge, args ...any) (Call, Traits) {
	call := j.Call(redis.NewCmd(context.Background(), args...))
	return call, call.Traits
}

// callsOf parses commands that are separated by semicolons.
func callsOf(commands string, added Traits) (calls []Call) {
	for line := range strings.SplitSeq(commands, ";") {
		var args []any
		for word := range strings.FieldsSeq(line) {
			args = append(args, word)
		}
		call, _ := judged(nil, args...)
		call.Traits |= added
		calls = append(calls, call)
	}
	return calls
}

func TestWhichCommandsArePops(t *testing.T) {
	const never = ^Traits(0)
	for commands, needs := range map[string]Traits{
		"lpop q":                         0,
		"SET k v EX 9 GET":               0,
		"set k get":                      never,
		"set k v nx get":                 never,
		"lrange q 0 9; ltrim q 10 -1":    0,
		"getex k; del other k":           0,
		"ltrim q 10 -1; lrange q 0 9":    InTransaction | Watching,
		"lrange q 0 9; del other":        InTransaction | Watching,
		"llen q; del q":                  InTransaction | Watching,
		"get k; set k 0":                 InTransaction,
		"zrem due job":                   InTransaction | Watching,
		"set k 0":                        never,
		"zremrangebyrank z 0 9; zcard z": InTransaction | Watching,
	} {
		for _, added := range []Traits{0, InTransaction, InTransaction | Watching} {
			calls, all := callsOf(commands, added), Traits(0)
			for _, c := range calls {
				all |= c.Traits
			}
			compound := slices.Collect(CompoundPops(slices.All(calls)))
			assert.Equal(t, added.hasAll(needs), all&Pop != 0 || len(compound) > 0, "%s with %b", commands, added)
			assert.True(t, len(compound) == 0 || all.MayHaveCompoundPop(), commands)
		}
	}
}

func TestWhichWritesDependOnTheirData(t *testing.T) {
	for commands, want := range map[string]bool{
		"get k": false, "set k v ex 9": false, "hset k f v; expire k 9": false, "del a b": false, "zadd z 1 m": false,
		"set k v NX": true, "zadd z incr 1 m": true, "del k; rpush k v": true, "sunionstore a b": true, "evalsha abc 1 k": true, "mod.set k v": true,
	} {
		assert.Equal(t, want, UseOf(slices.Values(callsOf(commands, 0))).Depends, commands)
	}
}

func TestScriptIsJudgedByItsSource(t *testing.T) {
	for source, want := range map[string]verdict{
		`return redis.call('lpop', KEYS[1])`:                              pops,
		`return {redis.pcall("RPopLPush", KEYS[1], KEYS[2]) and 1}`:       pops,
		`return server.call([[spop]], KEYS[1])`:                           pops,
		`return redis.call('set', KEYS[1], f(1, 2), 'GET')`:               pops,
		`local call = redis.call return call('zpopmin', KEYS[1])`:         pops,
		`return redis.call(ARGV[1] == 'l' and 'lpop' or 'rpop', KEYS[1])`: pops,
		`return 1`: keepsData,
		`redis.call('expire', KEYS[1], 9) return redis.call('get', KEYS[1])`:     keepsData,
		`local v = redis.call('get', k) redis.call('pexpire', k, 9) return v`:    keepsData,
		`redis.call('set', KEYS[2], redis.call('get', KEYS[1]))`:                 keepsData,
		`redis.call('del', k) return redis.call('get', k)`:                       keepsData,
		`if redis.call('zcard', k) > 9 then redis.call('del', k) end`:            keepsData,
		"-- redis.call('lpop', k)\nreturn redis.status_reply('lpop')":            keepsData,
		`--[==[ redis.call('lpop', k) ]] ]==] return "\" redis.call('lpop', k)"`: keepsData,
		`redis.call('set', KEYS[1], redis.call('get', KEYS[1]) + 1)`:             undecided,
		`local v = redis.call('lrange', k, 0, 9) redis.call('ltrim', k, 10, -1)`: mayTake,
		`local v = redis.call('get', KEYS[1]) redis.call('del', KEYS[i])`:        mayTake,
		`local v = redis.call('get', KEYS[1]) redis.call('del', unpack(KEYS))`:   mayTake,
		`local v = redis.call('hgetall', k) redis.call('rename', other, k)`:      undecided,
		`for i = 1, 9 do redis.call('del', k) v = redis.call('get', k) end`:      mayTake,
		`local n = redis.call('get', k) redis.call('incrby', k, -n) return n`:    undecided,
		`return redis.call(unpack(ARGV))`:                                        undecided,
		`return redis.call('l' .. 'pop', KEYS[1])`:                               undecided,
		`return redis.call('\108pop', KEYS[1])`:                                  undecided,
		`return redis['call'](ARGV[1])`:                                          undecided,
		`return pcall(redis.call, ARGV[1])`:                                      undecided,
		`return redis.call('mod.take', KEYS[1])`:                                 undecided,
		`return redis.call('get', KEYS[1]`:                                       undecided,
	} {
		assert.Equal(t, want, judgeSource(source), source)
	}
}

func FuzzSourceThatPopsNeverKeepsData(f *testing.F) {
	f.Add("local s = [=[ ]] ]=] -- x")
	f.Add(`redis.call("set", KEYS[1], 'it\'s', {1, (2)})`)
	f.Add(`redis.call('sort') redis.call() '\`)
	f.Fuzz(func(t *testing.T, rest string) {
		require.Equal(t, pops, judgeSource("redis.call('lpop', KEYS[1])\n"+rest))
	})
}

func TestVerdictAppliesToTheDigestOfASeenSource(t *testing.T) {
	const pop, touch = `return tonumber(redis.call('lpop', KEYS[1]))`, `return redis.call('getex', KEYS[1], 'ex', 9)`
	var j Judge
	byDigest := func(source string) (Call, Traits) {
		return judged(&j, "evalsha", strings.ToUpper(sha.Hex([]byte(source))), 1, "k")
	}
	call, traits := byDigest(pop)
	require.Equal(t, OpaqueWrite|SuspectedPop, traits&(Pop|OpaqueWrite|SuspectedPop))
	j.NoteReply(call, []byte(":17\r\n"))

	judged(&j, "eval", pop, 1, "k")
	judged(&j, "script", "load", touch)
	for i := range 2 * maxScripts { // sources that a program builds for each call push out no script that is called by its digest
		judged(&j, "eval", fmt.Sprint("return ", i), 0)
	}
	require.LessOrEqual(t, j.count, maxScripts)
	_, traits = byDigest(pop)
	require.NotZero(t, traits&Pop)
	_, traits = byDigest(touch)
	require.False(t, traits.OutlastsContext() || traits.DelaysClose())
}

func TestScriptThatRemovesWhatItReadsIsAPopUnlessItReturnsOnlyNumbers(t *testing.T) {
	const source = `local due = redis.call('zrange', KEYS[1], 0, 0) redis.call('zrem', KEYS[1], due[1]) return reply`
	for reply, isPop := range map[string]bool{":0": true, ":1": false, "*2 :1 $3 0.5": false, "*2 :1 $4 1003": true} {
		var j Judge
		call, _ := judged(&j, "eval", source, 1, "k")
		j.NoteReply(call, []byte(strings.ReplaceAll(reply, " ", "\r\n")+"\r\n"))
		_, traits := judged(&j, "eval", source, 1, "k")
		require.Equal(t, isPop, traits&Pop != 0, reply)
		require.True(t, traits.DelaysClose())
	}
}
