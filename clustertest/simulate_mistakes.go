package clustertest

import (
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/transport"
)

// This file explains the mistakes of a test, so that they look neither like a bug of the service nor like a pass.

const (
	needsDialer = "clustertest: the servers are in memory, so each client needs Sim.Dialer as its dialer. " +
		"Without it, a client dials a real port of this machine"

	noCommand = "clustertest: no command was sent between Sim.Go and Sim.Settle, so no fault can happen: " +
		"call your service in a function of Sim.Go or Sim.Process, with a client from Sim.Client or Sim.Dialer. " + awaitWorker

	awaitWorker = "If a worker begins late, wait for its work in a function of Sim.Go"

	noCommandOfProcess = "clustertest: no command came from a client of Sim.Process %q during the faults, so it cannot be " +
		"killed or paused: create the client inside the function of the process, with the Dialer of the Sim that this " +
		"function gets. " + awaitWorker

	endlessWorker = "The functions of Sim.Go and Sim.Process must return. Start an endless worker with a go statement, " +
		"and stop it by Sim.Context"

	endlessAfterFault = "Without faults it ends. See in the story and the stacks what it repeats or waits for since the fault"

	endlessAfterKill = endlessAfterFault + ". A killed process runs no deferred function: if it can hold a lock outside " +
		"Redis, release that with context.AfterFunc"

	busyProcess = "clustertest: the process %s has made %d round trips, and the test still goes on. Let a loop sleep " +
		"between its polls. " + endlessWorker

	noHook = "clustertest: the process %s has a client of slotmesh without the hook, so its callers would go on after a " +
		"kill or during a pause: call client.AddHook(t.Hook()) with the Sim of the process"

	outlivesRun = "Something outlives a run, such as a global client, a sync.Once, a registered metric or a variable of " +
		"the outer test. Create it inside the function that you pass to Simulate"

	onlyFirstRunSends = "clustertest: only the first run has sent a command between Sim.Go and Sim.Settle, so no fault " +
		"has happened. " + outlivesRun

	failsWhenRepeated = "clustertest: the first run has passed, but the same run fails now, without any fault. " + outlivesRun +
		". Otherwise the test depends on chance, such as the order of a map"

	openClient = "clustertest: %s has left a client open after its first run. If Go ends the process with a fatal error about a " +
		"synctest bubble, create that client inside the function that you pass to Simulate, and close it with t.Cleanup\n"
)

// checkFirstRun returns the report of a run without faults that has failed or that faults could not harm, or "".
func checkFirstRun(calm outcome) (report string) {
	switch {
	case calm.failure != "":
		if calm.mayLackDialer() {
			calm.advice = strings.TrimSpace(needsDialer + "\n" + calm.advice)
		}
		return "the test fails without any fault:\n" + calm.explain(nil)
	case len(calm.counts) == 0:
		return noCommand
	case calm.lacksHook != "":
		return fmt.Sprintf(noHook, calm.lacksHook)
	case calm.sparedProcess != "":
		return fmt.Sprintf(noCommandOfProcess, calm.sparedProcess)
	}
	return ""
}

// mayLackDialer reports whether a missing dialer can explain the failure of a run without faults.
func (o outcome) mayLackDialer() bool {
	return o.cluster != nil && (o.cluster.requests.Load() == 0 || strings.Contains(o.failure, "dial tcp"))
}

// noteSender records what checkFirstRun must know about a process that has sent a command. The caller holds r.mu.
func (r *simRun) noteSender(p *process) {
	p.isExposed = true
	if p.usesSlotmesh && !p.hasHook {
		r.result.lacksHook = p.name
	}
}

// sparedProcess returns the name of a process that no fault could hit, or "". A standby, which has a client of its own
// but needs it only after a fault of another process, is no mistake. The caller holds r.mu.
func (r *simRun) sparedProcess() string {
	anyExposed := slices.ContainsFunc(r.processes, func(p *process) bool { return p.isExposed })
	for _, p := range r.processes {
		isStandby := anyExposed && (p.hasHook || len(p.conns) > 0) && !p.hasCalled.Load()
		if !p.isExposed && !isStandby {
			return p.name
		}
	}
	return ""
}

// mostRoundTrips limits a process in the first run. A loop that polls without a sleep would compute for many minutes
// until the limit of virtual time.
const mostRoundTrips = 100_000

// countRoundTrip ends the first run if p seems to poll without end. The caller holds r.mu.
func (r *simRun) countRoundTrip(p *process) {
	if !r.isFirst || !r.faultsOn || p.isDead() {
		return
	}
	p.roundTrips++
	if p.roundTrips == mostRoundTrips {
		r.setFailure(fmt.Sprintf(busyProcess, p.name, mostRoundTrips))
		p.die() // its loop may ignore the context
		r.cancel()
	}
}

// whyEndless returns the advice for a test that has not ended. The caller holds r.mu.
func (r *simRun) whyEndless() string {
	switch {
	case slices.ContainsFunc(r.processes, (*process).isDead):
		return endlessAfterKill
	case len(r.result.schedule.faults) > 0:
		return endlessAfterFault
	}
	return endlessWorker
}

// blameEarlierRuns repeats the first run, and returns a report if it ends otherwise now. A test that passes never gets
// this run, because some tests count their runs.
func (s *simulation) blameEarlierRuns() (report string) {
	s.t.Helper()
	switch again := s.run(schedule{}); {
	case again.failure != "":
		return failsWhenRepeated + ":\n" + again.explain(nil)
	case len(again.counts) == 0:
		return onlyFirstRunSends
	}
	return ""
}

// warnOfOpenConnections explains the crash that follows if the next run uses a client of this one. That is no failure,
// because most clients that stay open are never used again. It bypasses the log of the test, which the crash would swallow.
func (r *simRun) warnOfOpenConnections(test string) {
	const closing = 2 * time.Second // some clients close their connections in the background
	anyOpen := func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.dialed = slices.DeleteFunc(r.dialed, transport.Closed)
		return len(r.dialed) > 0
	}
	if !anyOpen() {
		return
	}
	time.Sleep(closing)
	if anyOpen() {
		fmt.Fprintf(os.Stderr, openClient, test)
	}
}

// startSignalHandling makes package signal create its goroutines and channels outside a bubble. Otherwise the first
// signal.Notify of a service ends the test binary.
var startSignalHandling = sync.OnceFunc(func() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	signal.Stop(signals)
})
