package script

import (
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
	"github.com/slotmesh/slotmesh/internal/refnode/lua"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

const (
	replicateToAOF      = 1
	replicateToReplicas = 2
	replicateToAll      = replicateToAOF | replicateToReplicas

	// commandSize is the estimated memory, in bytes, for one command that a script calls. It counts towards the
	// script's memory limit. It also adds to the script's step count, because lua.State.Allocate charges steps for
	// each allocation.
	commandSize = 4 << 10
)

var logLevels = []string{"LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING"}

func (in *interpreter) redisFunctions(forEval bool) map[string]lua.Native {
	functions := map[string]lua.Native{
		"call":          func(c lua.Call) []lua.Value { return in.call(c, true) },
		"pcall":         func(c lua.Call) []lua.Value { return in.call(c, false) },
		"acl_check_cmd": in.checkPermission,
		"error_reply":   errorReply,
		"log":           checkLog,
		"set_repl":      in.setReplication,
		"setresp":       in.setProtocol,
		"sha1hex":       sha1Hex,
		"status_reply":  statusReply,
	}
	if forEval { // these stubs return what Redis returns when no debugger is attached
		functions["replicate_commands"] = func(lua.Call) []lua.Value { return lua.Values(true) }
		functions["breakpoint"] = func(lua.Call) []lua.Value { return lua.Values(false) }
		functions["debug"] = func(lua.Call) []lua.Value { return nil }
	}
	return functions
}

// redisTable builds the Lua table `redis` from the given functions. It adds the constants that these functions take,
// such as LOG_DEBUG, and the Redis version.
func (in *interpreter) redisTable(functions map[string]lua.Native) *lua.Table {
	t := in.NewLibrary(functions)
	setVersion(t, "REDIS", in.version.AsRedis())
	if in.version.Has(dialect.ServerAPI) {
		t.Set("SERVER_NAME", "valkey")
		setVersion(t, "VALKEY", in.version)
	}
	for level, name := range logLevels {
		t.Set(name, float64(level))
	}
	if functions["set_repl"] != nil {
		for targets, name := range []string{"REPL_NONE", "REPL_AOF", "REPL_REPLICA", "REPL_ALL"} {
			t.Set(name, float64(targets))
		}
		t.Set("REPL_SLAVE", float64(replicateToReplicas))
	}
	return t
}

func setVersion(t *lua.Table, product string, v dialect.Version) {
	t.Set(product+"_VERSION", v.Number())
	t.Set(product+"_VERSION_NUM", float64(v.Major<<16|v.Minor<<8|v.Patch))
}

// setAPI adds the result of redisTable to the globals, under each of its names.
func (in *interpreter) setAPI(globals, api *lua.Table) {
	globals.Set("redis", api)
	if in.version.Has(dialect.ServerAPI) {
		globals.Set("server", api)
	}
}

// tagged returns a table with one field, such as {ok="OK"}.
func tagged(s *lua.State, tag string, v lua.Value) *lua.Table {
	t := s.NewTable(0, 1)
	t.Set(tag, v)
	return t
}

// errorTable returns the Lua table for an error reply. If text is a single word, it is prefixed with the code ERR.
func errorTable(s *lua.State, text string) *lua.Table {
	s.Allocate(len(text))
	code, message, ok := strings.Cut(cstring.Of(text), " ")
	if !ok {
		code, message = "ERR", code
	}
	return tagged(s, "err", code+" "+strings.Trim(message, "\r\n"))
}

// ensure raises a Lua error if ok is false. The error value is a table of the form {err = "ERR
// <problem>"}.
func ensure(c lua.Call, ok bool, problem string) {
	if !ok {
		c.Raise(errorTable(c.State, "ERR "+problem))
	}
}

func commandArgs(c lua.Call) (args [][]byte, problem string) {
	if len(c.Args) == 0 {
		return nil, "Please specify at least one argument for this redis lib call"
	}
	for _, v := range c.Args {
		switch v := v.(type) {
		case string:
			args = append(args, c.Append([]byte{}, v))
		case float64:
			args = append(args, []byte(lua.FormatNumber(v, 17)))
		default:
			return nil, "Lua redis lib command arguments must be strings or integers"
		}
	}
	return args, ""
}

func (in *interpreter) call(c lua.Call, raise bool) []lua.Value {
	args, problem := commandArgs(c)
	if problem != "" {
		ensure(c, !raise, problem)
		return lua.Values(errorTable(c.State, "ERR "+problem))
	}
	c.Allocate(commandSize)
	reply, err := in.host.Command(args, in.proto, in.replicate)
	if err != nil {
		c.Abort(err)
	}
	c.Allocate(len(reply))
	v := (&replyReader{c.State, reply}).value()
	if raise && resp.Kind(reply[0]) == resp.Error {
		c.Raise(v)
	}
	return lua.Values(v)
}

func (in *interpreter) checkPermission(c lua.Call) []lua.Value {
	args, problem := commandArgs(c)
	ensure(c, problem == "", problem)
	allowed, known := in.host.Permits(args)
	ensure(c, known, "Invalid command passed to redis.acl_check_cmd()")
	return lua.Values(allowed)
}

const wrongArguments = "ERR wrong number or type of arguments"

func errorReply(c lua.Call) []lua.Value {
	text, ok := c.Arg(1).(string)
	if !ok || len(c.Args) != 1 {
		text = wrongArguments
	}
	return lua.Values(errorTable(c.State, strings.TrimPrefix(text, "-")))
}

func statusReply(c lua.Call) []lua.Value {
	if _, ok := c.Arg(1).(string); !ok || len(c.Args) != 1 {
		return lua.Values(errorTable(c.State, wrongArguments))
	}
	return lua.Values(tagged(c.State, "ok", c.Arg(1)))
}

// checkLog is redis.log. It only checks its arguments, because a node has no log file.
func checkLog(c lua.Call) []lua.Value {
	ensure(c, len(c.Args) >= 2, "redis.log() requires two arguments or more.")
	_, ok := c.ToNumber(c.Arg(1))
	ensure(c, ok, "First argument must be a number (log level).")
	ensure(c, c.Int(1) >= 0 && c.Int(1) < len(logLevels), "Invalid debug level.")
	return nil
}

func (in *interpreter) setReplication(c lua.Call) []lua.Value {
	ensure(c, len(c.Args) == 1, "redis.set_repl() requires two arguments.")
	targets, _ := c.ToNumber(c.Arg(1))
	ensure(c, lua.Truncate(targets)&^replicateToAll == 0, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")
	in.replicate = lua.Truncate(targets)&replicateToReplicas != 0
	return nil
}

func (in *interpreter) setProtocol(c lua.Call) []lua.Value {
	ensure(c, len(c.Args) == 1, "redis.setresp() requires one argument.")
	version, _ := c.ToNumber(c.Arg(1))
	proto := resp.Protocol(lua.Truncate(version))
	ensure(c, proto == resp.RESP2 || proto == resp.RESP3, "RESP version must be 2 or 3.")
	in.proto = proto
	return nil
}

func sha1Hex(c lua.Call) []lua.Value {
	ensure(c, len(c.Args) == 1, "wrong number of arguments")
	text, _ := lua.ToString(c.Arg(1))
	c.Allocate(len(text))
	return lua.Values(digest(text))
}
