//go:build integration

package refnode

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/refnode/transport"
)

const (
	endless = " while true do end "

	// waitFor20ms is a script that busy-waits for 20 ms.
	waitFor20ms = " local function now() local t=redis.call('time') return t[1]*1e6+t[2] end " +
		"local start=now() while now()<start+2e4 do for i=1,1e3 do end end "
)

func awaitBusy(p *rawConn) string {
	for {
		if reply := p.do("PING"); reply != "+PONG\r\n" {
			return reply
		}
	}
}

func testBusyScript(t *testing.T, s server) {
	caller, other := s.dial(t), s.dial(t)
	require.Equal(t, "+OK\r\n", other.do("CONFIG", "SET", "lua-time-limit", "5"))
	defer other.do("CONFIG", "SET", "lua-time-limit", "5000")
	other.do("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f',function()"+endless+"end)")
	defer other.do("FUNCTION", "FLUSH")
	for _, c := range []struct{ command, argument, kind, otherKind, stats string }{
		{"EVAL", endless, "SCRIPT", "FUNCTION", "-BUSY"},
		{"FCALL", "f", "FUNCTION", "SCRIPT", bulk("command") + "*3\r\n" + bulk("FCALL")},
	} {
		busy := "BUSY Redis is busy running a script. You can only call " + c.kind + " KILL or SHUTDOWN NOSAVE.\r\n"
		caller.send(c.command, c.argument, "0")
		require.Equal(t, "-"+busy, awaitBusy(other))
		require.Equal(t, "-"+busy, s.dial(t).do(c.otherKind, "KILL"))
		require.Contains(t, other.do("FUNCTION", "STATS"), c.stats)
		require.Equal(t, "+OK\r\n", other.do("MULTI"))
		require.Equal(t, "-EXECABORT Transaction discarded because of: "+busy, other.do("EXEC"))
		require.Equal(t, "+OK\r\n", other.do(c.kind, "KILL"))
		require.Regexp(t, `^-ERR Script killed by user with SCRIPT KILL\.\.\. script: \w+, on @user_\w+:\d\.`, caller.receive())
		require.Equal(t, "+PONG\r\n", other.do("PING"))
	}
}

func TestVirtualTimePassesDuringEndlessScript(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, n *Node) {
		other, start := s.dial(t), time.Now()
		require.Equal(t, ":1\r\n", other.do("EVAL", "for i=1,100 do redis.call('ping') end return 1", "0"))
		s.dial(t).send("EVAL", "redis.call('set','k','v')"+endless, "0")
		require.Contains(t, awaitBusy(other), "-BUSY")
		require.Equal(t, 5*time.Second, time.Since(start))
		require.Contains(t, other.do("SCRIPT", "KILL"), "-UNKILLABLE")
		require.NoError(t, n.Close())
		require.Equal(t, 5*time.Second, time.Since(start))
	})
}

func TestCloseEndsScripts(t *testing.T) {
	for _, state := range []string{"running", "busy", "paused"} {
		inBubble(t, func(t *testing.T, s server, n *Node) {
			p, second := s.dial(t), s.dial(t)
			p.do("CONFIG", "SET", "lua-time-limit", "5")
			p.do("MULTI")
			p.do("EVAL", endless, "0")
			p.do("EVAL", endless, "0")
			p.send("EXEC")
			synctest.Wait()
			second.send("EVAL", endless, "0")
			if state != "running" {
				require.Contains(t, second.receive(), "-BUSY")
			}
			if state == "paused" {
				resume, err := n.Pause()
				require.NoError(t, err)
				defer resume()
				time.Sleep(time.Second)
			}
			start := time.Now()
			require.NoError(t, n.Close())
			require.Zero(t, time.Since(start), state)
			p.closed()
		})
	}
}

func TestDoEndsItsScriptWithTheContext(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, n *Node) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Millisecond)
		defer cancel()
		_, err := n.Do(ctx, "EVAL", strings.Repeat(" ", 200_000)+endless, 0)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, "+PONG\r\n", s.dial(t).do("PING"))
	})
}

func TestBusyScriptStaysAtomic(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		p := s.dial(t)
		p.do("CONFIG", "SET", "lua-time-limit", "5")
		p.do("SET", "short", "v", "PX", "2")
		waiter := sendBlocking(t, s, []string{"BLPOP", "list", "0"})[0]
		p.send("EVAL", "redis.call('rpush','list','x')"+waitFor20ms+"return redis.call('exists','short')+redis.call('llen','list')", "0")
		require.Contains(t, awaitBusy(s.dial(t)), "-BUSY")
		require.Equal(t, ":2\r\n", p.receive())
		require.Contains(t, waiter.receive(), bulk("x"))
	})
}

func TestReplicationWaitsForBusyScripts(t *testing.T) {
	withPair(t, func(t *testing.T, m, _ *Node, _ *transport.Gate, master, replica *rawConn) {
		master.do("CONFIG", "SET", "lua-time-limit", "5")
		replica.do("CONFIG", "SET", "lua-time-limit", "5")
		master.send("EVAL", "redis.call('set','k','first')"+waitFor20ms, "0")
		time.Sleep(10 * time.Millisecond)
		require.NoError(t, m.UpdateReplicas())
		require.Equal(t, "$-1\r\n", replica.do("GET", "k"))
		master.receive()

		replica.send("EVAL", waitFor20ms+"return redis.call('get','k')", "1", "k")
		time.Sleep(10 * time.Millisecond)
		require.Equal(t, "+OK\r\n", master.do("SET", "k", "second"))
		require.Equal(t, bulk("first"), replica.receive())
		synctest.Wait()
		require.Equal(t, bulk("second"), replica.do("GET", "k"))
	})
}

func TestReplicasGetFunctionsAndTheirWrites(t *testing.T) {
	withPair(t, func(t *testing.T, m, r *Node, link *transport.Gate, master, replica *rawConn) {
		require.Equal(t, bulk("l"), master.do("FUNCTION", "LOAD", `#!lua name=l
			redis.register_function{function_name='get', flags={'no-writes'}, callback=function(k) return redis.call('get',k[1]) end}
			redis.register_function('add', function(k)
				redis.call('incr',k[1]) redis.set_repl(redis.REPL_NONE) return redis.call('incr',k[1])
			end)`))
		require.Equal(t, ":2\r\n", master.do("FCALL", "add", "1", "k"))
		require.Equal(t, bulk("1"), replica.do("FCALL", "get", "1", "k"))
		require.Contains(t, replica.do("FCALL", "add", "1", "k"), "-MOVED")
		require.Contains(t, replica.do("FUNCTION", "FLUSH"), "-READONLY")

		require.NoError(t, m.Detach(r))
		master.do("FUNCTION", "LOAD", "#!lua name=late\nredis.register_function('late',function() end)")
		require.NoError(t, m.Attach(r, link))
		require.Equal(t, master.do("FUNCTION", "LIST"), replica.do("FUNCTION", "LIST"))
	})
}

func TestEndlessLibraryIsRefused(t *testing.T) {
	s, _ := startNode(t, Config{})
	require.Equal(t, "-ERR Error registering functions: ERR FUNCTION LOAD timeout\r\n", s.dial(t).do("FUNCTION", "LOAD", "#!lua name=l\n"+endless))
}
