package refnode

import (
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/script"
	"github.com/slotmesh/slotmesh/internal/shared/decimal"
	"github.com/slotmesh/slotmesh/internal/shared/sha"
)

var scriptHandlers = map[string]handler{
	"eval":          (*request).eval,
	"eval_ro":       (*request).eval,
	"evalsha":       (*request).evalDigest,
	"evalsha_ro":    (*request).evalDigest,
	"script|load":   (*request).scriptLoad,
	"script|exists": (*request).scriptExists,
	"script|flush":  (*request).scriptFlush,
	"script|kill":   func(r *request) { r.killScript(false) },
	"script|help":   func(r *request) { r.help(scriptHelp) },
}

func isScript(name string) bool {
	switch name {
	case "eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro":
		return true
	}
	return false
}

// scriptFlags returns the flags of the script or function that the command runs.
func (r *request) scriptFlags() script.Flags {
	var p *script.Program
	switch r.spec.Name {
	case "eval", "eval_ro":
		flags, _, _ := script.ParseFlags(r.arg(1)) // a parse error is reported later, when the command runs
		return flags
	case "evalsha", "evalsha_ro":
		p = r.node.scripts.Find(r.arg(1))
	default:
		p = r.node.libraries.Find(r.arg(1))
	}
	if p == nil {
		return script.Undeclared
	}
	return p.Flags
}

// declaresWrites reports whether a script with these flags counts as a write command. This is the case if the script
// has a "#!lua" line without the flag no-writes.
//
// A script without a "#!lua" line does not count as a write, so it can start on a replica. If it then calls a write
// command, that call fails.
func declaresWrites(flags script.Flags) bool {
	return !flags.HasAny(script.Undeclared | script.NoWrites)
}

const notAnInteger = "ERR value is not an integer or out of range"

func (r *request) eval() {
	keys, ok := r.countScriptKeys(notAnInteger)
	if !ok {
		return
	}
	p, err := r.node.scripts.Load(r.arg(1))
	if err != nil {
		r.fail(err.Error())
		return
	}
	r.runScript(p, keys)
}

func (r *request) evalDigest() {
	if len(r.args[1]) == 2*sha.Size {
		keys, ok := r.countScriptKeys(notAnInteger)
		if !ok {
			return
		}
		if p := r.node.scripts.Find(r.arg(1)); p != nil {
			r.runScript(p, keys)
			return
		}
	}
	r.fail("NOSCRIPT No matching script. Please use EVAL.")
}

// countScriptKeys parses the numkeys argument of a command such as EVAL. If the argument is invalid, it replies with
// an error.
func (r *request) countScriptKeys(notANumber string) (keys int, ok bool) {
	switch n, ok := decimal.Parse(r.args[2]); {
	case !ok:
		r.fail(notANumber)
	case n > int64(len(r.args)-3):
		r.fail("ERR Number of keys can't be greater than number of args")
	case n < 0:
		r.fail("ERR Number of keys can't be negative")
	default:
		return int(n), true
	}
	return 0, false
}

func (r *request) isReadOnlyScript() bool { return strings.HasSuffix(r.spec.Name, "_ro") }

func (r *request) scriptLoad() {
	p, err := r.node.scripts.Load(r.arg(2))
	if err != nil {
		r.fail(err.Error())
		return
	}
	r.bulk(p.Name)
}

func (r *request) scriptExists() {
	r.array(len(r.args) - 2)
	for i := 2; i < len(r.args); i++ {
		r.int(map[bool]int64{true: 1}[r.node.scripts.Find(r.arg(i)) != nil])
	}
}

func (r *request) scriptFlush() {
	if len(r.args) > 3 || (len(r.args) == 3 && !equalsAny(r.arg(2), "async", "sync")) {
		r.fail("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
		return
	}
	r.node.scripts = script.Cache{Version: r.node.cfg.Version}
	r.ok()
}
