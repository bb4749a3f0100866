package topology

import (
	"context"
	"net"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// parseOpinion parses "KIND MASTER EPOCH OTHER-SERVERS [ID]". Each server is one letter. The kind is seed or learnt, with
// a question mark if the query is running. A kind alone stands for a failed query.
func parseOpinion(text string) (o opinion) {
	f := append(strings.Fields(text), "")
	o.seed, o.waiting = strings.HasPrefix(f[0], "seed"), strings.HasSuffix(f[0], "?")
	if len(f) == 2 {
		o.err = errConnectionRefused
		return o
	}
	o.master, o.servers, o.id = f[1], strings.Split(f[1]+f[3], ""), f[4]
	o.epoch, _ = strconv.ParseInt(f[2], 10, 64)
	return o
}

func TestChoiceWithTimeAndDetails(t *testing.T) {
	const stale, last = "seed A 0 B, seed A 0 B, seed B 3 A", "seed A 0 B, seed, seed"
	for _, c := range []struct {
		name, ours, opinions, want string
		change                     func(e *evidence)
	}{
		{"a lone promotion lapses", "B 3 A", stale, "A", func(e *evidence) { e.opinions[2].settled = true }},
		{"most seeds take the promoted server for down", "A 0 B", stale, "A", func(e *evidence) {
			e.opinions[0].down, e.opinions[1].down = []string{"B"}, []string{"B"}
		}},
		{"one seed does", "A 0 B", stale, "B", func(e *evidence) { e.opinions[0].down = []string{"B"} }},
		{"a master with two names", "", "seed A 0 -, seed N 0 -, seed B 3 -", "A", func(e *evidence) {
			e.opinions[0].runIDs, e.opinions[1].runIDs = map[string]string{"A": "1"}, map[string]string{"N": "1"}
		}},
		{"our master is lost", "B 1 A", last, "A", func(e *evidence) { e.roles["B"], e.lost = unreachable, true }},
		{"our master is back", "B 1 A", last, "B", func(e *evidence) { e.lost = true }},
	} {
		e := evidence{roles: map[string]role{"A": isMaster, "B": isMaster, "N": isMaster}}
		if c.ours != "" {
			e.ours = parseOpinion("seed " + c.ours).report
		}
		for text := range strings.SplitSeq(c.opinions, ",") {
			e.opinions = append(e.opinions, parseOpinion(text))
		}
		c.change(&e)
		require.Equal(t, c.want, chooseMaster(e).master, c.name)
	}
}

func TestReportOfCutOffSentinelComesLast(t *testing.T) {
	cutOff := opinion{from: "cut off", master: "A", replicas: []string{"B"}, down: []string{"A"}}
	require.Equal(t, "near", bestReport([]opinion{cutOff, {from: "near", master: "A"}}, "A").from)
}

func TestShortDeadlineDoesNotElectAMinority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.put("a:1", &fakeSentinel{id: "a", master: "foreign:1"})
		w.put("b:1", &fakeSentinel{id: "b", master: "ours:1", delay: 400 * time.Millisecond})
		w.put("c:1", &fakeSentinel{id: "c", master: "ours:1", delay: 400 * time.Millisecond})
		tracker, closeIt := w.connect("a:1", "b:1", "c:1")
		defer closeIt()
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		require.NoError(t, tracker.LoadFirst(ctx))
		require.Equal(t, "ours:1", tracker.Load().Master(0))
	})
}

func TestChoiceOfTheMaster(t *testing.T) {
	for _, c := range []struct {
		name, ours, opinions string
		masters, replicas    string // the roles of the servers; the others are unreachable
		want                 string // with a question mark if the load must wait
	}{
		{"one Sentinel reports a promotion", "A 0 B", "seed? A 0 B, seed? A 0 B, learnt B 1 A", "AB", "", "B"},
		{"a late answer reports it", "A 0 B", "seed A 0 B, seed A 0 B, seed? B 1 A", "AB", "", "B"},
		{"the others have not heard of it yet", "B 1 A", "seed A 0 B, seed A 0 B, seed B 1 A", "AB", "", "B"},
		{"nor have they at the start", "", "seed A 0 B, seed A 0 B, seed B 1 A", "AB", "", "B"},
		{"a later promotion has undone it", "A 0 B", "seed B 1 A, seed A 2 B, seed A 2 B", "AB", "", "A"},
		{"the replica is not promoted", "A 0 B", "seed A 0 B, seed A 0 B, seed B 3 A", "A", "B", "A"},
		{"a foreign master has the address of our replica", "A 0 B", "seed A 0 B, seed A 0 B, seed B 9 X", "B", "", "A"},
		{"a foreign Sentinel while our master is dead", "A 0 B", "seed A 0 B, seed, seed F 9 -", "F", "B", "A"},
		{"a foreign Sentinel alone", "A 0 B", "seed, seed, seed F 9 -", "AF", "B", "A"},
		{"a foreign Sentinel alone while our master is dead", "A 0 B 1", "seed, seed, seed F 9 - 2", "F", "B", "A"},
		{"a new seed alone names a replica of ours", "A -1 B 1", "seed, seed, seed B -1 - 2", "B", "", "B"},
		{"a foreign Sentinel answers first", "A 0 B", "seed? A 0 B, seed? A 0 B, seed F 9 -", "F", "", "F?"},
		{"a foreign Sentinel with two addresses", "A 0 B", "seed A 0 B 1, seed F 9 - 2, seed F 9 - 2", "AF", "", "A"},
		{"a foreign seed against learnt Sentinels", "A 0 B", "seed, seed, seed F 9 -, learnt A 0 B, learnt A 0 B", "F", "", "A"},
		{"our Sentinels are divided", "A -1 -", "seed A -1 -, seed B -1 -, seed C -1 -, seed F 9 -, seed F 9 -", "BF", "", "A"},
		{"a foreign Sentinel at a learnt address", "A 0 B 1", "seed, learnt F 9 - 2", "F", "", "A"},
		{"a learnt Sentinel names a replica of ours", "A -1 B 1", "seed, learnt B -1 - 2", "B", "", "B"},
		{"a learnt Sentinel that we know names a new server", "A 0 B 1", "seed, learnt N 0 - 1", "N", "", "N"},
		{"the only seed is foreign", "A 0 B", "seed F 9 -, learnt A 0 B", "AF", "", "A"},
		{"the client has begun at a foreign master", "F 9 -", "seed A 0 B, seed A 0 B, seed F 9 -", "AF", "", "A"},
		{"the master of most seeds is dead at the start", "", "seed A 0 B, seed A 0 B, seed F 9 -", "F", "", "A"},
		{"an outdated Sentinel alone", "B 1 A", "seed A 0 B, seed, seed", "A", "", "B"},
		{"an outdated minority", "B 1 A", "seed A 0 B, seed A 0 B, seed, seed, seed", "AB", "", "B"},
		{"Sentinels that were set up again", "B 7 A", "seed A 0 B, seed A 0 B, seed", "AB", "", "A"},
		{"three old and three new seeds", "A 4 -", "seed, seed, seed, seed N 0 -, seed N 0 -, seed N 0 -", "AN", "", "N"},
		{"a service address", "A 0 -", "seed N 0 - 1, learnt N 0 - 1, learnt N 0 - 2", "AN", "", "N"},
		{"a leftover of the old deployment", "A 1 -", "seed N 0 -, learnt A 1 -", "N", "", "N"},
		{"Sentinels that name replicas", "", "seed B 0 -, seed C 0 -, seed A 0 -", "A", "BC", "A"},
		{"most Sentinels name one replica", "B 0 -", "seed B 0 -, seed B 0 -, seed A 0 B", "A", "B", "A"},
		{"a foreign Sentinel with the ID of ours", "", "seed F 9 - 1, seed A 0 B 1, seed A 0 B 2", "AF", "", "A"},
		{"no epochs", "A -1 -", "seed B -1 -, seed B -1 -, seed A -1 -", "AB", "", "B"},
		{"a Sentinel that was silent last time", "A 0 B", "seed A 0 B, seed?", "", "", "A"},
	} {
		e := evidence{roles: map[string]role{}}
		if c.ours != "" {
			e.ours = parseOpinion("seed " + c.ours).report
		}
		for text := range strings.SplitSeq(c.opinions, ",") {
			e.opinions = append(e.opinions, parseOpinion(text))
		}
		got := chooseMaster(e)
		for ; len(got.needs) > 0; got = chooseMaster(e) {
			for _, addr := range got.needs {
				switch e.roles[addr] = unreachable; {
				case strings.Contains(c.masters, addr):
					e.roles[addr] = isMaster
				case strings.Contains(c.replicas, addr):
					e.roles[addr] = isReplica
				}
			}
		}
		if !got.final {
			got.master += "?"
		}
		require.Equal(t, c.want, got.master, c.name)
	}
}

func TestReplicaThatIsCutOffGetsNoReadsWhileOthersAreCurrent(t *testing.T) {
	up, killed := []any{"flags", "master", "last-ok-ping-reply", "300"}, []any{"flags", "master,disconnected", "last-ok-ping-reply", "300"}
	frozen := []any{"flags", "master", "last-ok-ping-reply", "20000"}
	for _, c := range []struct {
		master          []any
		downTimes, want string
	}{
		{up, "0 3000 25000 -1000", "0:1 1:1"},
		{up, "25000", ""},
		{frozen, "21000 90000", "0:1"},
		{killed, "90000 91000 900000 -1000", "0:1 1:1"},
		{killed, "-1000", "0:1"},
		{nil, "25000", "0:1"},
	} {
		var replicas []any
		for i, down := range strings.Fields(c.downTimes) {
			replicas = append(replicas, []any{"ip", strconv.Itoa(i), "port", "1", "master-link-down-time", down})
		}
		var r report
		r.addServers(c.master, replicas)
		require.Equal(t, c.want, strings.Join(r.replicas, " "), c)
	}
}

func TestReplicaNeedsALinkOnlyWhileASentinelSeesTheMaster(t *testing.T) {
	for flags, want := range map[string]bool{"master": true, "master,disconnected": false, "master,s_down": false} {
		r := report{master: "ours:1"}
		r.addServers([]any{"flags", flags, "last-ok-ping-reply", "300"}, nil)
		s := &sentinelSource{ours: r, all: []*sentinel{{last: r}}}
		require.Equal(t, want, s.admission().NeedsLink(), flags)
		s.all[0].last = report{err: errConnectionRefused}
		require.False(t, s.admission().NeedsLink(), "the Sentinel is gone")
	}
}

func TestReplicaOfAnotherDeploymentGetsNoReads(t *testing.T) {
	for _, c := range []struct {
		master, source string
		reads          bool
	}{
		{"10.0.0.1", "10.0.0.1", true},
		{"10.0.0.1", "10.0.0.9", false},
		{"10.0.0.1", "10.0.0.3", true}, // a chain, or a failover that the Sentinel has not seen yet
		{"10.0.0.1", "name", true},
		{"name", "10.0.0.1", true},
		{"fd00::a", "FD00:0:0::A", true}, // the Sentinel never corrects that
		{"fd00::a", "fd00::b", false},
	} {
		r := report{master: net.JoinHostPort(c.master, "1")}
		r.addServers([]any{"ip", c.master, "port", "1"}, []any{
			[]any{"ip", "10.0.0.2", "port", "1", "master-host", c.source, "master-port", "1"},
			[]any{"ip", "10.0.0.3", "port", "1", "flags", "s_down"},
		})
		require.Equal(t, c.reads, len(r.doubted) == 0, c)
	}
}

// The replica copies an address that the Sentinels do not know. Only the master can tell whether it is its own.
func TestMasterDecidesAboutADoubtedReplica(t *testing.T) {
	const master, replica = "10.0.0.1:1", "10.0.0.2:1"
	listed := []any{[]any{"10.0.0.2", "1", "0"}}
	for name, c := range map[string]struct {
		server       plainServer
		reads, alone bool // alone: the other seed is frozen, so that the first load waits out its time
	}{
		"second address":             {plainServer{role: "master", connected: listed}, true, false},
		"second address, one seed":   {plainServer{role: "master", connected: listed}, true, true},
		"other deployment":           {plainServer{role: "master"}, false, false},
		"other deployment, one seed": {plainServer{role: "master"}, false, true},
		"loading":                    {plainServer{role: "master", loading: true}, true, false},
		"silent since the start":     {plainServer{role: "master", frozen: true}, true, false},
		"silent, and so is one seed": {plainServer{role: "master", frozen: true}, true, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			w.servers[master], w.servers[replica] = &c.server, &plainServer{role: "master"}
			w.sentinels["a:1"] = &fakeSentinel{id: "a", master: master, replicas: []string{replica}, source: "10.0.0.9"}
			w.sentinels["b:1"] = &fakeSentinel{id: "b", master: master, replicas: []string{replica}, source: "10.0.0.9", frozen: c.alone}
			tracker, closeIt := w.connect("a:1", "b:1")
			defer closeIt()
			requireReads := func(when string) {
				require.Equal(t, c.reads, len(tracker.Load().Nodes()) == 2, "%s, %s", name, when)
			}
			require.NoError(t, tracker.LoadFirst(t.Context()))
			requireReads("in the first slot map")
			w.change(func() { w.sentinels["b:1"].frozen = false })

			if c.server.frozen || c.server.loading {
				w.change(func() { c.server.frozen, c.server.loading = false, false })
				c.reads = false
				time.Sleep(2 * queryTimeout)
				requireReads("once the master has answered")
			}
			w.change(func() { c.server.frozen = true })
			require.NoError(t, tracker.Refresh(t.Context()))
			time.Sleep(2 * queryTimeout)
			requireReads("while the master is silent")

			require.NoError(t, tracker.Refresh(t.Context()))
			w.change(func() { w.sentinels["a:1"].switchTo(replica, 1) })
			synctest.Wait()
			require.Equal(t, replica, tracker.Load().Master(0), "the promotion does not wait for the silent master")
		})
	}
}

// withSentinels runs a test in virtual time. Three seeds monitor old:1 and its replica new:1.
func withSentinels(t *testing.T, prepare func(*fakeSentinel), test func(t *testing.T, w *world, tracker *Tracker)) {
	synctest.Test(t, func(t *testing.T) {
		w, seeds := newWorld(), []string{"a:1", "b:1", "c:1"}
		w.servers["old:1"], w.servers["new:1"] = &plainServer{role: "master"}, &plainServer{role: "master"}
		for _, addr := range seeds {
			s := &fakeSentinel{id: addr, master: "old:1", replicas: []string{"new:1"}, others: []string{"ip-a:1", "ip-b:1", "ip-c:1"}}
			prepare(s)
			w.sentinels[addr], w.sentinels["ip-"+addr] = s, s
		}
		tracker, closeIt := w.connect(seeds...)
		defer closeIt()
		require.NoError(t, tracker.LoadFirst(t.Context()))
		time.Sleep(3 * time.Second)
		test(t, w, tracker)
	})
}

func TestQuietSentinelsGetOneSubscriptionAndNoQueries(t *testing.T) {
	withSentinels(t, func(*fakeSentinel) {}, func(t *testing.T, w *world, tracker *Tracker) {
		require.NoError(t, tracker.Refresh(t.Context())) // the first load may have ended before the third seed told its ID
		time.Sleep(3 * time.Second)
		w.change(func() { w.queries = 0 })
		time.Sleep(time.Minute)
		w.change(func() { require.Zero(t, w.queries) })
		sentinels := tracker.source.(*sentinelSource)
		sentinels.mu.Lock()
		defer sentinels.mu.Unlock()
		require.Len(t, sentinels.all, 3, "each is known by its name and by its IP address")
	})
}

func TestPromotionIsFollowedAtOnceWhileALoadWaitsForFrozenSentinels(t *testing.T) {
	withSentinels(t, func(*fakeSentinel) {}, func(t *testing.T, w *world, tracker *Tracker) {
		w.change(func() { w.sentinels["a:1"].frozen, w.sentinels["b:1"].frozen = true, true })
		tracker.RefreshSoon()
		synctest.Wait()
		w.change(func() { w.sentinels["c:1"].switchTo("new:1", 1) })
		synctest.Wait()
		require.Equal(t, "new:1", tracker.Load().Master(0))
	})
}

func TestPromotionIsFollowedAfterAGatewayHasDroppedTheSubscriptions(t *testing.T) {
	for pause := range 5 {
		withSentinels(t, func(*fakeSentinel) {}, func(t *testing.T, w *world, tracker *Tracker) {
			time.Sleep(time.Duration(pause) * pingSentinelEvery / 5)
			w.change(func() {
				for _, addr := range []string{"a:1", "b:1", "c:1"} {
					w.sentinels[addr].subscribers = nil
					w.sentinels[addr].switchTo("new:1", 1)
				}
			})
			time.Sleep(followsWithin)
			require.Equal(t, "new:1", tracker.Load().Master(0))
		})
	}
}

// Virtual time does not pass while a load spins, so this test would hang.
func TestFirstLoadRestsWhileItWaitsForARole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.servers["ours:1"], w.servers["frozen:1"] = &plainServer{role: "master"}, &plainServer{frozen: true}
		w.put("a:1", &fakeSentinel{id: "a", master: "ours:1"})
		w.put("b:1", &fakeSentinel{id: "b", master: "frozen:1"})
		tracker, closeIt := w.connect("a:1", "b:1")
		defer closeIt()
		require.NoError(t, tracker.LoadFirst(t.Context()))
		require.Equal(t, "ours:1", tracker.Load().Master(0))
	})
}

func TestOutdatedSentinelWithAFrozenMasterDelaysNoLoad(t *testing.T) {
	withSentinels(t, func(*fakeSentinel) {}, func(t *testing.T, w *world, tracker *Tracker) {
		w.change(func() {
			w.servers["old:1"].frozen = true
			w.sentinels["a:1"].switchTo("new:1", 1)
			w.sentinels["b:1"].switchTo("new:1", 1)
			w.sentinels["b:1"].delay = time.Millisecond
		})
		time.Sleep(time.Minute)
		begun := time.Now()
		require.NoError(t, tracker.Refresh(t.Context()))
		require.Less(t, time.Since(begun), queryTimeout)
		require.Equal(t, "new:1", tracker.Load().Master(0))
	})
}

func TestRefusedSubscriptionIsReportedAndReplacedByQueries(t *testing.T) {
	withSentinels(t, func(s *fakeSentinel) { s.noEvents, s.onlyAddress = true, true }, func(t *testing.T, w *world, tracker *Tracker) {
		time.Sleep(5 * time.Minute)
		w.change(func() {
			require.ElementsMatch(t, []string{"a:1", "b:1", "c:1"}, w.refusals)
			w.sentinels["a:1"].switchTo("new:1", 1)
			w.sentinels["b:1"].switchTo("new:1", 1)
		})
		time.Sleep(pollEvery)
		synctest.Wait()
		require.Equal(t, "new:1", tracker.Load().Master(0))
	})
}

func TestNewConnectionWaitsForSentinelsOnlyWhileSomeAnswer(t *testing.T) {
	withSentinels(t, func(*fakeSentinel) {}, func(t *testing.T, w *world, tracker *Tracker) {
		w.change(func() {
			for _, s := range w.sentinels {
				s.master = "new:1" // without an event
			}
		})
		require.NoError(t, tracker.Admission().ConfirmMaster(context.Background()))
		require.Equal(t, "new:1", tracker.Load().Master(0))

		time.Sleep(time.Minute)
		w.change(func() {
			for _, s := range w.sentinels {
				s.frozen = true
			}
		})
		for _, want := range []time.Duration{maxTimeForSeeds, 0} {
			time.Sleep(time.Minute)
			begun := time.Now()
			require.NoError(t, tracker.Admission().ConfirmMaster(context.Background()))
			require.Equal(t, want, time.Since(begun))
		}
		require.Equal(t, "new:1", tracker.Load().Master(0))
	})
}
