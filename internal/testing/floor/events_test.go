//go:build integration

package floor

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/eventloop"
)

// An event that concerns one node happens to the first master.
type event string

const (
	nothing       event = "no-event"
	burst         event = "burst"
	shortPause    event = "short-pause"
	longPause     event = "long-pause"
	longerTrip    event = "longer-round-trip"
	overload      event = "overload"
	cancellations event = "cancellations"
	failover      event = "failover"
	deadMaster    event = "dead-master"
	loading       event = "LOADING"
	jitter        event = "jitter"      // with tight deadlines, the slowest round trips pass them
	narrowLink    event = "narrow-link" // the replies to the ordinary reads need four fifths of the bandwidth
	export        event = "export"      // the same program reads large values, each once, as fast as the link allows
	idleness      event = "idleness"    // the program makes no call for over a minute, at some distance

	// Only fixed cells have these events.
	clusterDown   event = "CLUSTERDOWN"
	slowNeighbour event = "slow-neighbour"
	otherJob      event = "other-job"

	// Only the test of old clients has this event. The program makes few calls meanwhile, so it keeps its connections.
	slowMinutes event = "slow-minutes"
)

// duration returns how long the event of a cell takes.
func (c cell) duration() time.Duration {
	switch c.event {
	case burst, shortPause, failover:
		return 300 * ms
	case longPause:
		return 3 * time.Second
	case idleness:
		return 90 * time.Second
	}
	return c.lasts
}

// utilization returns the part of the first master's CPU that the ordinary calls use.
func (e event) utilization() float64 {
	if e == overload {
		return 0.5
	}
	return 0.1
}

// delaysSomeCalls reports whether the event holds up a part of the calls for long. Chance then decides whether the usual call is
// one of them.
func (e event) delaysSomeCalls() bool {
	return slices.Contains([]event{burst, shortPause, longPause, overload, deadMaster, loading, clusterDown}, e)
}

func (e event) needsReplica() bool { return e == failover || e == deadMaster || e == slowMinutes }

// happen starts the event, and returns when its duration is over.
func (r *rig) happen() {
	end := time.Now().Add(r.duration())
	wait := func() { time.Sleep(time.Until(end)) }
	switch r.event {
	case burst:
		for range int(2 * r.rate) {
			r.start(r.request)
		}
	case shortPause, longPause:
		require.NoError(r.t, r.servers.Pause(r.first))
		wait()
		require.NoError(r.t, r.servers.Resume(r.first))
	case longerTrip:
		r.setRoundTrip(r.longTrip) // it stays so, because the client must also recover without help
	case slowMinutes:
		r.setRoundTrip(r.longTrip)
		for ; time.Now().Before(end); time.Sleep(2 * time.Second) {
			r.start(r.request)
		}
		time.Sleep(5 * r.longTrip) // for the last call
		r.setRoundTrip(r.roundTrip)
	case overload:
		r.arrive(3, end, r.request) // with the ordinary calls, that is twice the capacity
	case cancellations:
		r.arrive(1, end, r.cancelledRequest)
	case failover:
		r.promote()
	case deadMaster:
		r.firstIsDead.Store(true)
		require.NoError(r.t, r.servers.Kill(r.first))
		wait()
		r.promote()
	case loading:
		defer r.refuse(r.first, "LOADING Redis is loading the dataset in memory", "ping")()
	case jitter:
		r.varyRoundTrip(end)
	case narrowLink:
		require.NoError(r.t, r.servers.Bandwidth(r.first, int(r.rateAtFirst()*mediumSize*5/4)))
	case export:
		r.export(end)
	case idleness:
		wait()
		r.arrive(1, end.Add(aftermath), r.request)
	case clusterDown:
		defer r.refuse("", "CLUSTERDOWN The cluster is down")()
	case slowNeighbour:
		r.runOtherProcess(1, 200*ms, end)
	case otherJob:
		r.runOtherProcess(300, ms/2, end)
	}
	wait()
}

// varyRoundTrip draws a round trip of 70 to 100 % of longTrip every 20 ms. The shortest one stays afterwards.
func (r *rig) varyRoundTrip(end time.Time) {
	random, least := rand.New(rand.NewPCG(r.seed, 1)), r.longTrip*7/10
	for ; time.Now().Before(end); time.Sleep(20 * ms) {
		r.setRoundTrip(least + time.Duration(random.Int64N(int64(r.longTrip-least))))
	}
	r.setRoundTrip(least)
}

// export reads large values with the client of the ordinary calls. Its results do not count.
func (r *rig) export(end time.Time) {
	const workers, rowSize, rowsPerSecond = 4, 200 << 10, 15
	rows := make(chan string, 3*rowsPerSecond)
	for i := range cap(rows) {
		key := fmt.Sprint(tags[0], "row", i)
		_, err := r.servers.Do(r.t.Context(), r.first, "setrange", key, rowSize, "v")
		require.NoError(r.t, err)
		rows <- key
	}
	close(rows)
	require.NoError(r.t, r.servers.Bandwidth(r.first, rowSize*rowsPerSecond))
	for range workers {
		r.running.Go(func() {
			for key := range rows {
				if time.Now().Before(end) {
					r.client.Get(context.Background(), key)
				}
			}
		})
	}
}

// promote replaces the first master. The address of a plain server then leads to the new master, as at a managed service.
func (r *rig) promote() {
	require.NoError(r.t, r.servers.Promote(r.t.Context(), r.servers.Replicas(r.first)[0]))
	r.promoted.Store(true)
}

// refuse makes a node, or all nodes if addr is empty, refuse the commands that use data and some further ones.
func (r *rig) refuse(addr, text string, further ...string) (stop func()) {
	// A node does not notice that a fault has refused a queued command, so MULTI and EXEC need their replies too.
	replies := map[string]string{"multi": "+OK", "exec": "-EXECABORT Transaction discarded because of previous errors."}
	for _, command := range append(further, "get", "set", "mget", "incr", "exists", "eval", "xread", "blpop") {
		replies[command] = "-" + text
	}
	var faults []*clustertest.ActiveFault
	for command, reply := range replies {
		match := clustertest.Selector{Addr: addr, Command: command}
		faults = append(faults, r.servers.Fault(clustertest.Fault{Match: match, Count: -1, Kind: clustertest.Answer, Reply: reply + "\r\n"}))
	}
	return func() {
		for _, f := range faults {
			f.Remove()
		}
	}
}

// runOtherProcess runs a second client of the same kind, whose goroutines call the first master without a break. Each
// call takes the given time there.
func (r *rig) runOtherProcess(goroutines int, cost time.Duration, end time.Time) {
	client := r.connect(r.dial)
	defer client.Close()
	key := tags[0] + strings.Repeat(eventloop.Costly, int(cost/r.costOfCall()))
	var running sync.WaitGroup
	for range goroutines {
		running.Go(func() {
			for time.Now().Before(end) {
				if err := client.Exists(context.Background(), key).Err(); err != nil {
					r.t.Errorf("the other process has stopped: %v", err)
					return
				}
			}
		})
	}
	running.Wait()
}
