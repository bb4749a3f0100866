//go:build integration

package difftest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const libraryHeader = "#!lua name=lib\n"

// Each library has at most one function, because Redis lists functions in a random order.
var libraryBodies = []string{
	`local n=0 redis.register_function('f',function(keys,args) n=n+1 return {n,keys,args,cjson.encode(args)} end)`,
	`redis.register_function('f',function(keys) return redis.call('incr',keys[1]) end)`,
	`redis.register_function{function_name='F',description='d',flags={'allow-stale','no-writes'},callback=function(k) return redis.call('del',k[1]) end}`,
	`redis.register_function{function_name='f',flags={'no-cluster'},callback=function() end}`,
	`redis.register_function('f',function() return redis.call('get','{f}') end)`,
	`redis.register_function('f',function() return KEYS end)`,
	`redis.register_function('f',function() x=1 end)`,
	`redis.register_function('f',function() return redis.replicate_commands() end)`,
	`local r=redis r.register_function('f',function() r.register_function('g',function() end) end)`,
	`for i=1,2 do redis.register_function('f',function() end) end`,
	`redis.register_function('f-',function() end)`, `redis.register_function()`, `redis.register_function('f')`,
	`redis.register_function('f',1)`, `redis.register_function({},1)`, `redis.register_function{}`,
	`redis.register_function{function_name='f'}`, `redis.register_function{x=1}`, `redis.register_function{flags=1}`,
	`redis.register_function{flags={'x'}}`, `redis.register_function{callback=1}`, `redis.register_function{description={}}`,
	`redis.register_function{function_name={}}`, `redis.call('ping')`, `redis.setresp(3)`, `return math.pi`, `return type`, `x=1`, ``,
}

// sameCommands runs a comma-separated list of commands on both nodes and compares the replies.
func (p nodePair) sameCommands(list string) {
	p.t.Helper()
	for line := range strings.SplitSeq(list, ",") {
		p.same(strings.Fields(line)...)
	}
}

func TestFunctionsReplyLikeRedis(t *testing.T) {
	inBothProtocols(t, func(p nodePair) {
		defer p.same("FUNCTION", "FLUSH")
		for _, body := range libraryBodies {
			p.same("FUNCTION", "LOAD", "REPLACE", libraryHeader+body)
			p.sameCommands("FCALL f 1 {b} x, FCALL F 1 {b}, FCALL_RO f 1 {b}, FUNCTION LIST WITHCODE, FUNCTION STATS")
		}
		for _, header := range []string{
			"", "#!lua", "#!lua\n", "#!js name=a\n", "#!lua name=\n", "#!lua x=1\n", "#!lua name=a name=b\n", "#!LUA name=\"other\"\n", libraryHeader,
		} {
			p.same("FUNCTION", "LOAD", header+libraryBodies[0])
		}
		p.sameCommands(`FCALL g 0, FCALL f x, FCALL f -1, FCALL f 2 {b}, FUNCTION LOAD x y, FUNCTION KILL, SCRIPT KILL,
			FUNCTION LIST LIBRARYNAME L*, FUNCTION LIST LIBRARYNAME x, FUNCTION LIST LIBRARYNAME, FUNCTION LIST x,
			FUNCTION HELP, SCRIPT HELP, FUNCTION FLUSH x, FUNCTION FLUSH x y, FUNCTION RESTORE x, FUNCTION RESTORE x y,
			FUNCTION RESTORE x y z, FLUSHALL, SCRIPT FLUSH, FUNCTION DELETE LIB, FUNCTION DELETE lib, FUNCTION LIST, FUNCTION DUMP`)
	})
}

// The test does not compare the FUNCTION DUMP payloads of the two nodes, because Redis compresses its payload and the
// embedded node does not. Instead, both nodes restore each of the two payloads.
func TestEachSideRestoresTheFunctionsOfTheOther(t *testing.T) {
	p := dialPair(t, startReset(t), "2")
	defer p.same("FUNCTION", "FLUSH")
	p.same("FUNCTION", "LOAD", libraryHeader+libraryBodies[0])
	p.same("FUNCTION", "RESTORE", payloads[0])
	for _, from := range []*conn{p.real, p.embedded} {
		dump := payload([]byte(p.ask(from, "FUNCTION", "DUMP")))
		require.NotEmpty(t, dump)
		p.same("FUNCTION", "FLUSH")
		for _, policy := range []string{"APPEND", "APPEND", "REPLACE", "FLUSH"} {
			p.same("FUNCTION", "RESTORE", dump, policy)
			p.sameCommands("FCALL f 0, FUNCTION LIST WITHCODE")
		}
	}
}
