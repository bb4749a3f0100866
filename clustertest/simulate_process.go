package clustertest

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/sleep"
)

// Process is like [Sim.Go] for an instance of your service, which may be killed or paused at any of its commands. The
// story calls the instance by the given name. After a kill, main is called again, as an orchestrator would restart it.
//
// The function main gets a Sim of its own. It must create the clients of the instance with that Sim:
//
//	t.Process("worker", func(t *clustertest.Sim) {
//		client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: t.Addrs(), Dialer: t.Dialer})
//		client.AddHook(t.Hook())
//		t.Cleanup(func() { client.Close() })
//		shipOrders(t.Context(), client)
//	})
//
// [Sim.Settle] waits until main has returned, so start an endless worker with a go statement inside main. If the worker
// needs more than five seconds, wait for its results in a function of [Sim.Go].
//
// A kill breaks the connections of the process and cancels its context. A request in transit still arrives, but nothing
// that the process sends afterwards does. So goroutines that wait for the context wake up and run their shutdown code,
// without reaching Redis. To keep that code from a fake database too, let the fake refuse all calls once the [Sim.Context]
// of the process has ended. The logs and failures of a dead process are ignored, also those of its cleanups.
//
// A goroutine of a dead or paused process stops only when it uses a client: Go cannot stop it anywhere else. A pause lasts
// up to a few minutes. The calls of a dead process wait until the test function has returned, and then fail with an error
// that wraps [context.Canceled]. Return on that error: log.Fatal, or a panic outside the goroutine of main, ends the test binary.
//
// A goroutine that waits in such a call does not run its deferred functions. So if a fake has a lock, release it at the kill too:
//
//	unlock := sync.OnceFunc(row.Unlock)
//	defer unlock()
//	context.AfterFunc(t.Context(), unlock)
func (t *Sim) Process(name string, main func(t *Sim)) {
	t.Helper()
	switch {
	case main == nil:
		t.Fatal("clustertest: Sim.Process needs a function")
	case t.process != nil:
		t.Fatal("clustertest: a process cannot start another one: call Sim.Process outside the function of " + t.process.name)
	}
	r := t.run
	r.mu.Lock()
	defer r.mu.Unlock()
	name = cmp.Or(name, "process")
	r.namesakes[name]++
	if n := r.namesakes[name]; n > 1 {
		name = fmt.Sprint(name, "#", n)
	}
	r.result.hasProcess = true
	p := newProcess(t, name, main)
	r.processes = append(r.processes, p)
	r.startWork(p, r.beginFaults(), p.callMain)
}

// A process is one life of an instance, from its start to its kill.
type process struct {
	run   *simRun
	outer *Sim // has started the instance
	name  string
	main  func(*Sim)

	ctx    context.Context // ends at the kill, or with the run
	cancel context.CancelFunc
	killed chan struct{}

	hasCalled  atomic.Bool  // its hook or a server has seen a command of it
	lateErrors atomic.Int64 // see stayDead

	// run.mu guards these fields.
	resumed      chan struct{} // closed at the end of the pause; nil if the process is not paused
	conns        []net.Conn
	hasHook      bool
	usesSlotmesh bool
	isExposed    bool // it has sent a request that a fault could have hit
	roundTrips   int  // see countRoundTrip
}

func newProcess(outer *Sim, name string, main func(*Sim)) *process {
	p := &process{run: outer.run, outer: outer, name: name, main: main, killed: make(chan struct{})}
	p.ctx, p.cancel = context.WithCancel(p.run.ctx)
	return p
}

func (p *process) callMain() { p.main(&Sim{realTest: p.outer.realTest, run: p.run, process: p}) }

// isDead reports whether p was killed. A nil process stands for the test itself, which never dies.
func (p *process) isDead() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.killed:
		return true
	default:
		return false
	}
}

// spawn calls f in a new goroutine of p. The channel is closed when f has ended.
func (p *process) spawn(f func()) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.run.guard(p, f)
	}()
	return done
}

// await calls f in a new goroutine, and waits until f has ended or p is dead.
func (p *process) await(f func()) {
	select {
	case <-p.spawn(f):
	case <-p.killed:
	}
}

// cleanUp calls a function of Sim.Cleanup. If p is dead, f may wait for a goroutine that never stops retrying.
// That is no failure, because a true kill would not call f at all.
func (p *process) cleanUp(f func()) {
	const patience = 10 * time.Second
	if !p.isDead() {
		f()
		return
	}
	select {
	case <-p.spawn(f):
	case <-time.After(patience):
	}
}

// processFaults are the faults of a test that calls Sim.Process. A service does other work between two commands, such
// as a write to its database. So a fault after one command is not the same as a fault before the next.
var processFaults = []*simFault{
	{
		name: "kill-before", text: "$process is killed before its $command runs", process: (*process).kill,
		shortest: 100 * time.Millisecond, longest: 20 * time.Second, request: dropRequest,
	},
	{
		name: "kill-after", text: "$process is killed just after its $command", process: (*process).kill,
		shortest: 100 * time.Millisecond, longest: 20 * time.Second,
	},
	{
		name: "pause-before", text: "$process pauses for $time while it sends its $command", process: (*process).pause,
		shortest: 5 * time.Second, longest: 2 * time.Minute, request: delayRequest,
	},
	{
		name: "pause-after", text: "$process pauses for $time just after its $command", process: (*process).pause,
		shortest: 5 * time.Second, longest: 2 * time.Minute,
	},
	{
		name: "pause-past-ttl", text: "$process pauses just after its $command", process: (*process).pausePastTTL,
		shortest: 30 * time.Second, longest: time.Minute,
	},
}

// strikeProcess starts a fault of the process that has sent a request, unless that process is already dead or paused. It
// calls no method of a node, because the node may be locked.
func (r *simRun) strikeProcess(f plannedFault, req simRequest) (struck bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := req.sender
	if !r.faultsOn || p.isDead() || p.resumed != nil {
		return false
	}
	r.result.schedule.faults = append(r.result.schedule.faults, f)
	r.addLine(storyLine{kind: faultLine, process: p.name, text: f.describe(req, "")})
	f.kind.process(p, req, f.lasts)
	return true
}

// kill ends p, and starts its successor after the time `down`. The caller holds run.mu.
func (p *process) kill(_ simRequest, down time.Duration) {
	r, next := p.run, newProcess(p.outer, p.name, p.main)
	r.extraTime.Add(int64(down + killLimit))
	r.startWork(next, down, func() {
		r.note(storyLine{kind: returnLine, process: p.name, text: p.name + " starts again"})
		next.callMain()
	})
	p.die()
}

// die ends p. The caller holds run.mu.
func (p *process) die() {
	close(p.killed) // first, so that a goroutine that the next lines wake up finds the process dead
	p.cancel()
	for _, conn := range p.conns {
		hangUp(conn)
	}
	p.conns = nil
}

// pause stops p for the time d. The caller holds run.mu.
func (p *process) pause(_ simRequest, d time.Duration) {
	p.pauseWhile(func() { p.sleep(d) })
}

// pausePastTTL stops p until the key of the request has expired, and another client has used that key. If the key is a
// lock, both then believe that they hold it. A pause of random length would rarely end at that moment. The process
// waits for the other client for at most the time `patience`. The caller holds run.mu.
func (p *process) pausePastTTL(req simRequest, patience time.Duration) {
	const longestTTL = 5 * time.Minute // no process pauses for the hour that a cached value lasts
	p.pauseWhile(func() {
		p.sleep(moment) // the rest of a pipeline may set the TTL
		if ttl, ok := req.timeToLive(); ok && ttl <= longestTTL {
			p.sleep(ttl)
		}
		p.run.extraTime.Add(int64(patience))
		select {
		case <-p.run.nextUse(awaitedKey{req.key, p}):
		case <-time.After(patience):
		case <-p.ctx.Done():
		}
	})
}

// pauseWhile stops p until the function `wait` returns. The caller holds run.mu.
func (p *process) pauseWhile(wait func()) {
	r, began := p.run, time.Now()
	p.resumed = make(chan struct{})
	r.faults.Go(func() {
		wait()
		r.mu.Lock()
		defer r.mu.Unlock()
		text := fmt.Sprintf("%s continues after %v", p.name, time.Since(began).Round(time.Millisecond))
		r.addLine(storyLine{kind: returnLine, process: p.name, text: text})
		close(p.resumed)
		p.resumed = nil
	})
}

func (p *process) sleep(d time.Duration) {
	p.run.extraTime.Add(int64(d))
	_ = sleep.For(p.ctx, d)
}

// An awaitedKey is a key whose use by another client ends the pause of a process.
type awaitedKey struct {
	name   string
	paused *process
}

// nextUse returns a channel that is closed when a node next answers a command of another client for the key.
func (r *simRun) nextUse(key awaitedKey) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.awaitedKeys[key] == nil {
		r.awaitedKeys[key] = make(chan struct{})
	}
	return r.awaitedKeys[key]
}

func (r *simRun) noteUse(req simRequest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, used := range r.awaitedKeys {
		if key.name == req.key && key.paused != req.sender {
			close(used)
			delete(r.awaitedKeys, key)
		}
	}
}
