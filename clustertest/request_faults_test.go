//go:build integration

package clustertest_test

import (
	"context"
	"io"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/shared/errno"
)

// incr selects INCR requests. The tests below inject their faults into these requests.
var incr = clustertest.Selector{Command: "incr"}

func TestEachFaultKind(t *testing.T) {
	const executed, not = "$1 1", "$-1"
	for name, test := range map[string]struct {
		fault clustertest.Fault
		sees  func(t *testing.T, w *rawConn)
		value string // value of the key after the test
	}{
		"Pass":   {clustertest.Fault{Kind: clustertest.Pass}, receives(":1"), executed},
		"Answer": {clustertest.Fault{Kind: clustertest.Answer}, receives("+OK"), not},
		"Answer with a Reply": {clustertest.Fault{Kind: clustertest.Answer, Reply: "-LOADING Redis is loading\r\n"},
			receives("-LOADING Redis is loading"), not},
		"Drop":       {clustertest.Fault{Kind: clustertest.Drop}, receivesNothing, not},
		"DropReply":  {clustertest.Fault{Kind: clustertest.DropReply}, receivesNothing, executed},
		"Reset":      {clustertest.Fault{Kind: clustertest.Reset}, failsWith(syscall.ECONNRESET), not},
		"ResetReply": {clustertest.Fault{Kind: clustertest.ResetReply}, failsWith(syscall.ECONNRESET), executed},
		"Garbage":    {clustertest.Fault{Kind: clustertest.Garbage}, receives("\x00\xffgarbage"), executed},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.Start(t, clustertest.Config{InMemory: true})
				test.fault.Match, test.fault.Delay = incr, time.Minute
				fault := c.Fault(test.fault)
				disturbed, other := dial(t, c, c.Masters()[0]), dial(t, c, c.Masters()[0])
				start := time.Now()
				disturbed.send("INCR", keyOf(0, "n"))
				require.NoError(t, fault.Wait(t.Context(), 1))
				other.expect("$-1", "GET "+keyOf(0, "n")) // the INCR has not run yet, because the delay comes first
				test.sees(t, disturbed)
				require.GreaterOrEqual(t, time.Since(start), time.Minute)
				other.expect(test.value, "GET "+keyOf(0, "n"))
				require.Equal(t, 1, fault.Hits())
			})
		})
	}
}

func receives(want string) func(*testing.T, *rawConn) {
	return func(t *testing.T, w *rawConn) {
		t.Helper()
		require.Equal(t, want, w.receive())
		w.expect("+PONG", "PING")
	}
}

func failsWith(want syscall.Errno) func(*testing.T, *rawConn) {
	return func(t *testing.T, w *rawConn) {
		t.Helper()
		_, err := w.in.ReadByte()
		require.True(t, errno.Is(err, want), "got %v, want %v", err, want)
	}
}

// receivesNothing checks that the node sends no reply on w, not even to a new request.
func receivesNothing(t *testing.T, w *rawConn) {
	t.Helper()
	w.send("PING")
	require.False(t, w.receivesWithin(time.Hour))
}

func TestFaultResetsTCPConnection(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{})
	c.Fault(clustertest.Fault{Match: incr, Kind: clustertest.Reset})
	w := dial(t, c, c.Masters()[0])
	w.send("INCR", keyOf(0, "n"))
	failsWith(syscall.ECONNRESET)(t, w)
}

// A fault resets the connection at one request in the middle of a pipeline. The node answers the earlier requests, and
// does not execute the later ones.
func TestFaultEndsPipeline(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{InMemory: true})
	for _, kind := range []clustertest.FaultKind{clustertest.Reset, clustertest.ResetReply} {
		c.Fault(clustertest.Fault{Match: incr, Kind: kind})
		w := dial(t, c, c.Masters()[0])
		_, err := io.WriteString(w.conn, encodeRequest("PING")+encodeRequest("INCR", keyOf(0, "n"))+encodeRequest("SET", keyOf(0, "k"), "v"))
		require.NoError(t, err)
		require.Equal(t, "+PONG", w.receive())
		_, err = w.read()
		require.ErrorIs(t, err, syscall.ECONNRESET)
		dial(t, c, c.Masters()[0]).expect("$-1", "GET "+keyOf(0, "k"))
	}
}

func TestAnswerLeavesATransactionAsARefusalOfRedisDoes(t *testing.T) {
	const refusal = "-CLUSTERDOWN The cluster is down"
	for name, test := range map[string]struct{ command, reply, toIncr, toExec string }{
		"EXEC is refused":       {"exec", refusal, "+QUEUED", refusal},
		"a watched key changed": {"exec", "*-1", "+QUEUED", "*-1"},
		"a command is refused":  {"incr", refusal, refusal, "-EXECABORT Transaction discarded because of previous errors."},
		"a command is left out": {"incr", "+QUEUED", "+QUEUED", "*0"},
	} {
		t.Run(name, func(t *testing.T) {
			c := clustertest.Start(t, clustertest.Config{InMemory: true, Masters: 1})
			c.Fault(clustertest.Fault{Match: clustertest.Selector{Command: test.command}, Kind: clustertest.Answer, Reply: test.reply + "\r\n"})
			w := dial(t, c, c.Masters()[0])
			w.expect("+OK", "MULTI")
			w.expect(test.toIncr, "INCR n")
			w.expect(test.toExec, "EXEC")
			w.expect("$-1", "GET n")
		})
	}
}

// The test sends PING and BLPOP in one pipeline, with a fault for BLPOP. The reply to PING arrives intact. The fault
// affects only the reply that BLPOP gets later, when it stops blocking.
func TestFaultAppliesToReplyOfBlockedCommand(t *testing.T) {
	for name, test := range map[string]struct {
		kind clustertest.FaultKind
		sees func(t *testing.T, w *rawConn)
	}{
		"DropReply":  {clustertest.DropReply, receivesNothing},
		"ResetReply": {clustertest.ResetReply, failsWith(syscall.ECONNRESET)},
		"Garbage":    {clustertest.Garbage, receives("\x00\xffgarbage")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.Start(t, clustertest.Config{InMemory: true})
				c.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "blpop"}, Kind: test.kind})
				w := dial(t, c, c.Masters()[0])
				_, err := io.WriteString(w.conn, encodeRequest("PING")+encodeRequest("BLPOP", keyOf(0, "list"), "0"))
				require.NoError(t, err)
				require.Equal(t, "+PONG", w.receive())
				synctest.Wait()
				other := dial(t, c, c.Masters()[0])
				other.expect(":1", "RPUSH "+keyOf(0, "list")+" v")
				test.sees(t, w)
				other.expect(":0", "EXISTS "+keyOf(0, "list"))
			})
		})
	}
}

func TestSelectorMatchesAllItsFields(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{InMemory: true})
	w, other := dial(t, c, c.Masters()[0]), dial(t, c, c.Masters()[1])
	w.expectOK("CLIENT SETNAME me")
	for name, test := range map[string]struct {
		match    clustertest.Selector
		hit, not string
	}{
		"a command":      {clustertest.Selector{Command: "GeT"}, "get {bAl}k", "TYPE {bAl}k"},
		"a subcommand":   {clustertest.Selector{Command: "cluster slots"}, "CLUSTER SLOTS", "CLUSTER INFO"},
		"a container":    {clustertest.Selector{Command: "cluster"}, "CLUSTER SLOTS", "PING"},
		"a key":          {clustertest.Selector{Key: "{bAl}k"}, "TYPE {bAl}k", "TYPE {bAl}K"},
		"both":           {clustertest.Selector{Command: "get", Key: "{bAl}k"}, "GET {bAl}k", "TYPE {bAl}k"},
		"a subargument":  {clustertest.Selector{Command: "client setname", Key: "me"}, "CLIENT SETNAME me", "CLIENT GETNAME"},
		"a longer name":  {clustertest.Selector{Command: "cluster slots"}, "CLUSTER SLOTS", "CLUSTER"},
		"a client":       {clustertest.Selector{Client: "me"}, "PING", ""},
		"another client": {clustertest.Selector{Client: "you"}, "", "PING"},
		"a node":         {clustertest.Selector{Addr: c.Masters()[0]}, "PING", ""},
		"another node":   {clustertest.Selector{Addr: c.Masters()[1]}, "", "PING"},
		"everything":     {clustertest.Selector{}, "PING", ""},
	} {
		t.Run(name, func(t *testing.T) {
			fault := c.Fault(clustertest.Fault{Match: test.match, Count: -1, Kind: clustertest.Answer, Reply: "+hit\r\n"})
			defer fault.Remove()
			if test.hit != "" {
				w.expect("+hit", test.hit)
			}
			if test.not != "" {
				require.NotEqual(t, "+hit", w.do(test.not))
			}
			if test.match.Client != "" {
				require.NotEqual(t, "+hit", other.do("PING"), "it has no name")
			}
		})
	}
}

func TestFaultEndsAfterCount(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{InMemory: true})
	w, other := dial(t, c, c.Masters()[0]), dial(t, c, c.Masters()[1])
	answer := func(count int, reply string) *clustertest.ActiveFault {
		return c.Fault(clustertest.Fault{Count: count, Kind: clustertest.Answer, Reply: reply + "\r\n"})
	}
	once, twice, always := answer(0, "+once"), answer(2, "+twice"), answer(-1, "+always")
	w.expect("+once", "PING")
	other.expect("+twice", "PING")
	w.expect("+twice", "PING")
	for range 3 {
		w.expect("+always", "PING")
	}
	require.Equal(t, []int{1, 2, 3}, []int{once.Hits(), twice.Hits(), always.Hits()})
	always.Remove()
	always.Remove()
	w.expect("+PONG", "PING")
	require.Equal(t, 3, always.Hits())
}

func TestFaultWaitReturnsAfterHits(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{InMemory: true})
	fault := c.Fault(clustertest.Fault{Count: 3})
	require.NoError(t, fault.Wait(t.Context(), 0))
	done, cancel := context.WithCancel(t.Context())
	cancel()
	err := fault.Wait(done, 1)
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorContains(t, err, "wait for 1 requests, there were 0")

	waited := make(chan error)
	go func() { waited <- fault.Wait(t.Context(), 2) }()
	w := dial(t, c, c.Masters()[0])
	w.expect("+PONG", "PING")
	w.expect("+PONG", "PING")
	require.NoError(t, <-waited)
}

func TestFaultSurvivesRestart(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{InMemory: true})
	c.Fault(clustertest.Fault{Kind: clustertest.Answer, Reply: "+hit\r\n"})
	require.NoError(t, c.Restart(t.Context(), c.Masters()[0]))
	dial(t, c, c.Masters()[0]).expect("+hit", "PING")
}

// A read is retried after a connection reset. It is not retried if the node answers with a value or with WRONGTYPE.
func TestClientsRetryReadsAfterReset(t *testing.T) {
	eachClient(t, func(t *testing.T, connect newClient) {
		bubble(t, func(t *testing.T) {
			c := clustertest.Start(t, clustertest.Config{InMemory: true})
			client := connect(t, c)
			require.NoError(t, client.Set(t.Context(), keyOf(0, "n"), 1, 0).Err())
			get := clustertest.Selector{Command: "get", Key: keyOf(0, "n")}
			for _, kind := range []clustertest.FaultKind{clustertest.Reset, clustertest.ResetReply} {
				fault := c.Fault(clustertest.Fault{Match: get, Kind: kind})
				require.Equal(t, "1", client.Get(t.Context(), keyOf(0, "n")).Val())
				require.Equal(t, 1, fault.Hits())
			}
			c.Fault(clustertest.Fault{Match: get, Kind: clustertest.Answer, Reply: "$5\r\nother\r\n"})
			require.Equal(t, "other", client.Get(t.Context(), keyOf(0, "n")).Val())
			c.Fault(clustertest.Fault{Match: get, Kind: clustertest.Answer, Reply: "-WRONGTYPE no\r\n"})
			require.EqualError(t, client.Get(t.Context(), keyOf(0, "n")).Err(), "WRONGTYPE no")
		})
	})
}

func TestHoldStopsRequestsUntilRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{InMemory: true})
		hold := c.Hold(incr)
		held, other := dial(t, c, c.Masters()[0]), dial(t, c, c.Masters()[0])
		held.send("INCR", keyOf(0, "n"))
		held.send("GET", keyOf(0, "n")) // the node executes this GET only after the INCR above
		other.send("INCR", keyOf(0, "n"))
		require.NoError(t, hold.Wait(t.Context(), 2))
		require.Equal(t, 2, hold.Hits())
		require.False(t, held.receivesWithin(time.Hour))
		dial(t, c, c.Masters()[0]).expect("$-1", "GET "+keyOf(0, "n"))

		hold.Release()
		hold.Release()
		require.ElementsMatch(t, []string{":1", ":2"}, []string{held.receive(), other.receive()})
		require.Contains(t, []string{"$1 1", "$1 2"}, held.receive())
		other.expect(":3", "INCR "+keyOf(0, "n"))
		require.Equal(t, 2, hold.Hits())
	})
}

// After Remove, the hold no longer stops new requests. Requests that it has already stopped keep waiting until
// Release.
func TestRemovedHoldKeepsStoppedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{InMemory: true})
		hold := c.Hold(incr)
		w := dial(t, c, c.Masters()[0])
		w.send("INCR", keyOf(0, "n"))
		require.NoError(t, hold.Wait(t.Context(), 1))
		hold.Remove()
		dial(t, c, c.Masters()[0]).expect(":1", "INCR "+keyOf(0, "n"))
		require.False(t, w.receivesWithin(time.Hour))
		hold.Release()
		require.Equal(t, ":2", w.receive())
	})
}

func TestHeldRequestOfClosedConnectionIsNotExecuted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{InMemory: true})
		hold := c.Hold(incr)
		w := dial(t, c, c.Masters()[0])
		w.send("INCR", keyOf(0, "n"))
		require.NoError(t, hold.Wait(t.Context(), 1))
		require.NoError(t, w.conn.Close())
		synctest.Wait()
		hold.Release()
		synctest.Wait()
		dial(t, c, c.Masters()[0]).expect("$-1", "GET "+keyOf(0, "n"))
	})
}
