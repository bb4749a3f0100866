package refnode

import (
	"bytes"
	"time"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/refnode/acl"
	"github.com/slotmesh/slotmesh/internal/refnode/lua"
	"github.com/slotmesh/slotmesh/internal/refnode/script"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// maxScriptMemory is the number of bytes that one script may hold. Redis has no such limit, but
// here the script shares its process with the tests.
const maxScriptMemory = 256 << 20

// A scriptRun is one execution of a script or function. It implements script.Host.
type scriptRun struct {
	request  *request
	program  *script.Program
	db       int  // SELECT in a script does not affect its client
	readOnly bool // write commands return an error
	oneSlot  bool // all keys must be in the same slot
	// nodeFull is true if the node was over maxmemory when the script started. It is always false for a script with
	// the flag allow-oom.
	nodeFull bool
	started  time.Time

	// The node's lock guards these fields.
	wrote     bool
	localOnly bool          // the current command is not replicated: see redis.set_repl
	busy      bool          // other clients get BUSY
	killed    chan struct{} // closed by SCRIPT KILL or FUNCTION KILL

	// Only the goroutine of the script uses these fields.
	resumedAt time.Time
	clockRuns bool // true once the clock has advanced while the script computed; a virtual clock never does that
	lostLock  bool // the node was closed, so the script no longer holds the node's lock
}

func (r *request) runScript(p *script.Program, keys int) {
	n := r.node
	switch {
	case p.Flags.HasAny(script.NoCluster) && !n.cfg.Standalone:
		r.fail("ERR Can not run script on cluster, 'no-cluster' flag is set.")
		return
	case declaresWrites(p.Flags) && r.isReadOnlyScript():
		r.fail("ERR Can not execute a script with write flag using *_ro command.")
		return
	case keys > 0:
		r.slot = int(hashtag.SlotBytes(r.args[3]))
	}
	now := time.Now()
	s := &scriptRun{
		request: r, program: p, db: r.session.db, started: now, resumedAt: now, killed: make(chan struct{}),
		readOnly: r.isReadOnlyScript() || p.Flags.HasAny(script.NoWrites),
		oneSlot:  !p.Flags.HasAny(script.Undeclared | script.AllowCrossSlotKeys),
		nodeFull: n.isFull() && !p.Flags.HasAny(script.AllowOOM),
	}
	n.script = s
	failures := n.stats.failures
	reply := p.Run(script.Call{
		Host: s, Keys: r.args[3 : 3+keys], Args: r.args[3+keys:], Proto: r.session.proto,
		Limits: lua.Limits{Memory: maxScriptMemory, Check: s.afterSteps},
	})
	s.finish()
	if n.dialect.Script.OmitsSHA && reply[0] == '-' {
		reply = bytes.Replace(reply, []byte("script: "+p.Name+", on"), []byte("script: on"), 1)
	}
	r.out = append(r.out, reply...)
	n.stats.passedOn = n.stats.failures > failures
}

func (s *scriptRun) newRequest(args [][]byte) *request {
	r := s.request
	return &request{node: r.node, session: r.session, args: args, now: r.now, mustNotBlock: true, slot: -1}
}

// also poll before each command, because a slow command counts as only a few Lua steps, and afterSteps would run too
// rarely
func (s *scriptRun) Command(args [][]byte, proto resp.Protocol, replicate bool) (reply []byte, err error) {
	if err := s.poll(0); err != nil { // afterSteps also polls, but too rarely: a slow command may count as only a few Lua steps
		return nil, err
	}
	inner := s.newRequest(args)
	if refusal := s.checkCall(inner); refusal != "" {
		reply = resp.AppendError(nil, refusal)
		inner.node.stats.countRejected(inner.spec, reply)
		return reply, nil
	}
	// Run the command in a separate session, so that it cannot change the connection state of the client that
	// called the script.
	inner.session = &session{node: inner.node, proto: proto, db: s.db, authed: true, user: inner.session.user, remote: scriptAddress}
	if name := inner.spec.Name; name == "publish" || name == "spublish" {
		// Publish through s.request, not through `inner`. The client that runs the script may itself be subscribed to
		// this channel. Its copy of the message is then appended to the output of the request that publishes. The
		// output of s.request goes to that client, but the output of `inner` would go to the script.
		inner.int(int64(s.request.publish(Message{Channel: args[1], Payload: args[2], Sharded: name == "spublish"})))
		inner.node.stats.countRun(inner.spec, inner.out, inner.node.now(), 0)
		inner.showToMonitors()
		return inner.out, nil
	}
	s.localOnly = !replicate
	inner.run()
	s.localOnly, s.db = false, inner.session.db
	inner.node.tracking.noteRead(s.request, inner.spec)
	// Record the time after a command that may have waited. Only MIGRATE and DEBUG SLEEP can wait inside a script.
	//
	// A virtual clock may advance during the wait. Without the call to s.resume, s.afterSteps would see that the clock
	// has moved, and would mistake it for a real clock.
	if inner.spec.Name == "migrate" || inner.spec.Name == "debug" {
		s.resume()
	}
	return inner.out, nil
}

// Permits reports whether the user of the script may run a command.
func (s *scriptRun) Permits(args [][]byte) (allowed, known bool) {
	inner := s.newRequest(args)
	spec, err := inner.node.commands.Find(args)
	if spec == nil {
		return false, false
	}
	inner.spec = spec
	if err == nil {
		inner.keys = spec.Keys(args, nil)
	}
	return inner.checkPermissions().Reason == acl.Allowed, true
}
