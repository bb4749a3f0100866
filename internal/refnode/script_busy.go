package refnode

import (
	"errors"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/shared/decimal"
)

//lint:ignore ST1005 the text is the server's
var errScriptKilled = errors.New("Script killed by user with SCRIPT KILL...")

// These constants control how long a running script pauses when the clock is virtual, as in testing/synctest.
//
// Virtual time advances only while all goroutines are blocked. If a script never paused, no timer could fire until the
// script ended.
//
// The longer a script runs, the longer its pauses become. This way, an hour of virtual time costs little CPU time.
const (
	minScriptPause  = time.Millisecond
	maxScriptPause  = time.Minute
	shortPausesFor  = 200 * time.Millisecond
	pausesPerLength = 16 // after shortPausesFor, pauses grow by 1 ms for every 16 ms that the script runs
)

// afterSteps is called each time that the script has run another lua.StepsPerCheck steps.
func (s *scriptRun) afterSteps() error {
	now := time.Now()
	s.clockRuns = s.clockRuns || !now.Equal(s.resumedAt)
	if s.clockRuns {
		return s.poll(0)
	}
	age := now.Sub(s.started)
	pause := min(max((age-shortPausesFor)/pausesPerLength, minScriptPause), maxScriptPause)
	if untilBusy := s.timeLimit() - age; untilBusy > 0 {
		pause = min(pause, untilBusy)
	}
	return s.poll(pause)
}

// resume records the time at which the script continues after a wait.
//
// afterSteps uses this time to find out whether the clock is real or virtual. A virtual clock stands still while the
// script computes. So if the clock has moved since the last wait, it is real.
func (s *scriptRun) resume() { s.resumedAt = time.Now() }

// timeLimit returns how long a script may run before other clients get BUSY. 0 means no limit.
func (s *scriptRun) timeLimit() time.Duration {
	ms, _ := decimal.Parse(s.request.node.parameter("busy-reply-threshold"))
	return time.Duration(min(ms, maxPause)) * time.Millisecond
}

// poll sleeps for the given time, and returns an error if the script must end. If the script has exceeded its time
// limit, poll releases the node's lock during the sleep, so that the node can answer other clients.
func (s *scriptRun) poll(pause time.Duration) error {
	n, limit := s.request.node, s.timeLimit()
	s.busy = s.busy || n.ctx.Err() != nil || (limit > 0 && time.Since(s.started) >= limit)
	if s.busy {
		n.release()
	}
	s.sleep(pause)
	if s.busy && (n.ctx.Err() != nil || !n.acquire()) {
		s.lostLock = true
		return ErrClosed
	}
	if s.busy || pause > 0 {
		s.resume()
	}
	if isClosed(s.killed) || isClosed(s.request.session.abandoned) {
		return errScriptKilled
	}
	return nil
}

func (s *scriptRun) sleep(d time.Duration) {
	if d == 0 {
		return
	}
	n, over := s.request.node, make(chan struct{})
	timer := time.AfterFunc(d, func() { close(over) })
	defer timer.Stop()
	select {
	case <-over:
	case <-s.killed:
	case <-s.request.session.abandoned:
	case <-n.closed:
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// lockLost is a panic value. A script panics with it if the node is closed while the script runs. At that point the
// request no longer holds the node's lock, so the request must not touch the node. The panic skips the rest of the
// request. processUnlessClosed recovers from the panic.
type lockLost struct{}

// finish cleans up after the script has ended.
func (s *scriptRun) finish() {
	if s.lostLock {
		panic(lockLost{})
	}
	n := s.request.node
	n.script = nil
	if master := n.master(); s.busy && master != nil {
		// Ask the master for the writes that this replica missed during the script. This needs the master's lock. Use
		// a new goroutine, because waiting for the master's lock while holding the replica's lock could deadlock.
		n.sessions.unlessClosed(func() { n.goroutines.Go(func() { master.updateReplicasUnless(n.closed) }) })
	}
}

// processUnlessClosed calls Node.process. A false result means that the node was closed and the caller no longer
// holds the node's lock.
func (n *Node) processUnlessClosed(s *session, args [][]byte) (v outcome, ok bool) {
	defer func() {
		if p := recover(); p != nil && p != (lockLost{}) {
			panic(p)
		}
	}()
	return n.process(s, args), true
}

// isBusy reports whether a running script has exceeded its time limit.
//
// Such a script lets other requests take the node's lock, but it must still be atomic. So until it ends, only the
// script may change data, and its writes must stay hidden from clients and replicas.
func (n *Node) isBusy() bool { return n.script != nil && n.script.busy }

func (s *scriptRun) busyError() string {
	kind := "SCRIPT"
	if s.program.IsFunction {
		kind = "FUNCTION"
	}
	return "BUSY Redis is busy running a script. You can only call " + kind + " KILL or SHUTDOWN NOSAVE."
}

// refuseWhileBusy replies with a BUSY error and returns true if a script has exceeded its time limit. Commands with
// the flag AllowBusy, such as SCRIPT KILL, are not refused.
func (r *request) refuseWhileBusy() (refused bool) {
	if !r.node.isBusy() || r.spec.Flags.Has(command.AllowBusy) {
		return false
	}
	r.reject(r.node.script.busyError())
	return true
}

// killScript runs SCRIPT KILL or FUNCTION KILL.
func (r *request) killScript(function bool) {
	switch s := r.node.script; {
	case s == nil:
		r.fail("NOTBUSY No scripts in execution right now.")
	case s.wrote:
		r.fail("UNKILLABLE Sorry the script already executed write commands against the dataset. " +
			"You can either wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command.")
	case s.program.IsFunction != function:
		r.fail(s.busyError())
	default:
		if !isClosed(s.killed) {
			close(s.killed)
		}
		r.ok()
	}
}
