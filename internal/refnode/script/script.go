// Package script runs the scripts of EVAL and the functions of FCALL as redis-server 7.0.15 does.
// It provides the table `redis`, and converts between Lua values and replies. It knows nothing
// about keys or clusters: a [Host] runs the commands.
//
// The text of each error of this package is a complete error reply. Nothing here is safe for
// concurrent use.
package script

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
	"github.com/slotmesh/slotmesh/internal/refnode/lua"
	"github.com/slotmesh/slotmesh/internal/refnode/lualib"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A Host gives a running script access to the node.
type Host interface {
	// Command runs a command and returns its reply. If `replicate` is true, the command is also sent to replicas. If
	// Command returns an error, the script ends.
	Command(args [][]byte, proto resp.Protocol, replicate bool) (reply []byte, err error)

	// Permits reports whether the user may run a command, and whether the command exists.
	Permits(args [][]byte) (allowed, known bool)
}

// A Call has the input for one run of a Program.
type Call struct {
	Host       Host
	Keys, Args [][]byte
	Proto      resp.Protocol // protocol version of the reply
	Limits     lua.Limits
}

// A Program is a script or a function.
type Program struct {
	Name        string // the digest of a script, or the name of a function
	Flags       Flags
	Description *string // only a function can have a description; nil for a script
	IsFunction  bool

	interpreter *interpreter
	function    *lua.Function
}

// An interpreter is a Lua state with the libraries of Redis.
type interpreter struct {
	*lua.State
	version dialect.Version

	// These fields belong to the current run.
	host      Host
	proto     resp.Protocol // set by redis.setresp
	replicate bool          // set by redis.set_repl
}

func newInterpreter(version dialect.Version, forEval bool) *interpreter {
	in := &interpreter{State: lua.New(), version: cmp.Or(version, dialect.Imitated()[0])}
	lualib.Open(in.State)
	in.setAPI(in.Globals, in.redisTable(in.redisFunctions(forEval)))
	in.protect(in.Globals)
	return in
}

// protect makes t read-only. It also makes t raise an error when a script reads a missing key.
func (in *interpreter) protect(t *lua.Table) {
	t.Meta = in.NewLibrary(map[string]lua.Native{"__index": func(c lua.Call) []lua.Value {
		name, ok := lua.ToString(c.Arg(2))
		if !ok {
			c.Fail("Second argument to luaProtectedTableError must be a string or number")
		}
		c.Fail("Script attempted to access nonexistent global variable '%s'", name)
		return nil
	}})
	t.Freeze()
}

// setProtected lets Go code set a key in a table that is read-only for scripts.
func setProtected(t *lua.Table, key string, value lua.Value) {
	t.ReadOnly = false
	defer func() { t.ReadOnly = true }()
	t.Set(key, value)
}

// Run runs the program and returns its reply.
func (p *Program) Run(call Call) []byte {
	in := p.interpreter
	in.host, in.proto, in.replicate = call.Host, resp.RESP2, true
	defer func() { in.host = nil }()
	w := replyWriter{in: in, proto: call.Proto}
	err := in.Run(call.Limits, func() {
		args := lua.Values(in.stringList(call.Keys), in.stringList(call.Args))
		if !p.IsFunction {
			setProtected(in.Globals, "KEYS", args[0])
			setProtected(in.Globals, "ARGV", args[1])
			args = nil
		}
		w.value(lua.First(in.Call(p.function, args...)), 0)
	})
	if err == nil {
		return w.out
	}
	text := errorText(err)
	if err.Source != "" {
		text += fmt.Sprintf(" script: %s, on %s:%d.", p.Name, err.Source, err.Line)
	}
	return appendError(nil, text)
}

func (in *interpreter) stringList(texts [][]byte) *lua.Table {
	t := in.NewTable(0, 0)
	for i, text := range texts {
		t.SetAt(i+1, string(text))
	}
	return t
}

func errorText(err *lua.Error) string {
	t, ok := err.Value.(*lua.Table)
	if !ok {
		return "ERR " + cstring.Of(lua.Describe(err.Value))
	}
	if text, ok := lua.ToString(t.Get("err")); ok {
		return cstring.Of(text)
	}
	return "ERR unknown error"
}

var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

func appendError(dst []byte, text string) []byte {
	return resp.AppendError(dst, oneLine.Replace(strings.TrimRight(text, "\r\n")))
}

// A replyError is the text of an error reply, without its code ERR.
type replyError string

func (e replyError) Error() string { return "ERR " + string(e) }
