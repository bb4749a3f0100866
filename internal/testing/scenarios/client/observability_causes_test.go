//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// A logBook collects the warnings of a client, each as its attributes and "msg".
type logBook struct {
	slog.Handler
	mu    sync.Mutex
	lines []map[string]string
}

func (*logBook) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }

func (b *logBook) Handle(_ context.Context, r slog.Record) error {
	line := map[string]string{"msg": strings.TrimPrefix(r.Message, "slotmesh: ")}
	for a := range r.Attrs {
		line[a.Key] = a.Value.String()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lines = append(b.lines, line)
	return nil
}

// Use is an option that makes a client log to b.
func (b *logBook) Use(o *slotmesh.Options) { o.Trace = slotmesh.LogTrace(slog.New(b)) }

// of returns the lines about calls of one command.
func (b *logBook) of(op string) (lines []map[string]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, line := range b.lines {
		if line["op"] == op {
			lines = append(lines, line)
		}
	}
	return lines
}

// A stage has a client whose calls are about to be held up by the last master.
type stage struct {
	*harness.Cluster
	client    *slotmesh.Client
	log       *logBook
	node, key string
}

func onStage(t *testing.T, test func(s *stage)) {
	harness.Embedded(t, func(c *harness.Cluster) {
		s := &stage{Cluster: c, log: new(logBook), node: c.Masters()[2], key: harness.KeyOn(2, "secret")}
		s.connect()
		test(s)
	})
}

func (s *stage) connect(change ...func(*slotmesh.Options)) {
	s.client, _ = s.WatchConnected(append(change, s.log.Use)...)
}

func (s *stage) do(args ...any) {
	_, err := s.Do(s.Context(), s.node, args...)
	require.NoError(s.T, err)
}

// mget reads from all masters. The one that holds it up is neither the first nor the last.
func (s *stage) mget(deadline time.Duration) error {
	return s.client.MGet(s.Within(deadline), harness.KeyOn(0, "a"), s.key, harness.KeyOn(1, "b")).Err()
}

// slowLink stores a value that takes a second to arrive.
func (s *stage) slowLink(key string) {
	s.do("set", key, strings.Repeat("x", 4<<20))
	require.NoError(s.T, s.Faults.Bandwidth(s.node, 4<<20))
}

// A starvedConn keeps its reader from running, as the scheduler of a busy process does.
type starvedConn struct {
	net.Conn
	delay *atomic.Int64
}

func (c starvedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		time.Sleep(time.Duration(c.delay.Swap(0)))
	}
	return n, err
}

// causes are the ways to hold up a call. In the texts, NODE stands for the last master, and N for a number.
var causes = []struct {
	name   string
	waited string // the longest wait, in the error and in the log
	reason string // for a call that fails without waiting: its error in the log
	call   func(s *stage) error
}{
	{name: "no slot map", waited: "the slot map", call: func(s *stage) error {
		s.Network.HoldDials()
		s.client = slotmesh.NewWith(&redis.ClusterOptions{Addrs: s.Masters(), Dialer: s.Network.Dial}, s.log.Use)
		defer s.client.Close()
		return s.mget(80 * time.Millisecond)
	}},
	{name: "server of unknown kind hangs", waited: "the slot map", call: func(s *stage) error {
		s.Network.HoldDials()
		s.client = slotmesh.NewWith(&redis.Options{Addr: s.node, Dialer: s.Network.Dial}, func(o *slotmesh.Options) {
			o.AllowStandalone = true
			s.log.Use(o)
		})
		defer s.client.Close()
		return s.client.MGet(s.Within(80*time.Millisecond), s.key).Err()
	}},
	{name: "dial hangs", waited: "a connection to NODE", call: func(s *stage) error {
		s.Network.HangDials(s.node)
		s.do("client", "kill", "type", "normal")
		synctest.Wait()
		return s.mget(80 * time.Millisecond)
	}},
	{name: "node is down", waited: "NODE, which was down", call: func(s *stage) error {
		require.NoError(s.T, s.Kill(s.node))
		return s.mget(3 * time.Second)
	}},
	{name: "node hangs", waited: "NODE, which answered nothing", call: func(s *stage) error {
		s.T.Cleanup(s.PauseNodes(s.node))
		require.Error(s.T, s.client.Get(s.Within(500*time.Millisecond), s.key).Err())
		return s.mget(300 * time.Millisecond)
	}},
	{name: "node loads its data", waited: "N retries after LOADING at NODE", call: func(s *stage) error {
		s.AnswerAll(clustertest.Selector{Addr: s.node, Command: "get"}, harness.Loading)
		return s.mget(time.Second)
	}},
	{name: "slow network", waited: "a reply from NODE", call: func(s *stage) error {
		require.NoError(s.T, s.Faults.Latency(s.node, 90*time.Millisecond))
		return s.mget(50 * time.Millisecond)
	}},
	{name: "slow command of another client", waited: "a reply from NODE", call: func(s *stage) error {
		s.Callers.Go(func() { s.do("debug", "sleep", "0.3") })
		synctest.Wait()
		return s.mget(200 * time.Millisecond)
	}},
	{name: "node is full", reason: "OOM command not allowed when used memory > 'maxmemory'", call: func(s *stage) error {
		s.do("config", "set", "maxmemory", "1")
		return s.client.MSet(s.Context(), harness.KeyOn(0, "a"), 1, s.key, 1).Err()
	}},
	{name: "password has changed", reason: "WRONGPASS invalid username-password pair or user is disabled", call: func(s *stage) error {
		for _, addr := range s.Masters() {
			_, err := s.Do(s.Context(), addr, "acl", "setuser", "app", "on", ">old", "~*", "+@all")
			require.NoError(s.T, err)
		}
		s.connect(func(o *slotmesh.Options) { o.Username, o.Password = "app", "old" })
		s.do("acl", "setuser", "app", "resetpass", ">new")
		s.do("client", "kill", "user", "app")
		synctest.Wait()
		return s.mget(time.Second)
	}},
	{name: "slow node holds back a redirection", waited: "a reply from NODE", call: func(s *stage) error {
		s.MoveSlot(harness.SlotOn(0), s.Masters()[1])
		require.NoError(s.T, s.Faults.Latency(s.node, 90*time.Millisecond))
		return s.client.MGet(s.Within(50*time.Millisecond), harness.KeyOn(0, "a"), s.key).Err()
	}},
	{name: "huge reply", waited: "N KiB of its own reply from NODE", call: func(s *stage) error {
		s.slowLink(s.key)
		return s.mget(500 * time.Millisecond)
	}},
	{name: "huge reply to another call", waited: "N KiB of replies to other calls from NODE", call: func(s *stage) error {
		s.slowLink(s.key + "2")
		s.Callers.Go(func() { s.client.BLPop(s.Context(), time.Second, s.key+"3") }) // takes the connection to which the call could overflow
		s.Callers.Go(func() { s.client.Get(s.Context(), s.key+"2") })
		time.Sleep(15 * time.Millisecond)
		return s.mget(80 * time.Millisecond)
	}},
	{name: "full window", waited: "its turn at NODE, which was overloaded or slow", call: func(s *stage) error {
		require.NoError(s.T, s.Faults.Latency(s.node, 90*time.Millisecond))
		for range 20 {
			s.Callers.Go(func() { s.client.Get(s.Context(), s.key) })
		}
		synctest.Wait()
		return s.mget(80 * time.Millisecond)
	}},
	{name: "starved process", waited: "this process, which was busy or had no processor", call: func(s *stage) error {
		delay := new(atomic.Int64)
		s.connect(func(o *slotmesh.Options) {
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				nc, err := s.Dialer(ctx, network, addr)
				return starvedConn{nc, delay}, err
			}
		})
		time.Sleep(time.Second) // the connections show that they keep deadlines
		delay.Store(int64(time.Second))
		defer time.Sleep(time.Second)
		return s.mget(500 * time.Millisecond)
	}},
}

var number = regexp.MustCompile(`\b\d+ (KiB|retries)`)

// general replaces the node and the numbers in a text, as the table `causes` does.
func (s *stage) general(text string) string {
	return number.ReplaceAllString(strings.ReplaceAll(text, s.node, "NODE"), "N $1")
}

func TestErrorAndLogNameTheCauseAndTheNode(t *testing.T) {
	for _, cause := range causes {
		t.Run(cause.name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				err := cause.call(s)
				require.Error(s.T, err)
				lines := append(s.log.of("mget"), s.log.of("mset")...)
				s.T.Log(err, "\n", lines)
				require.Len(s.T, lines, 1)
				line := lines[0]
				require.Equal(s.T, "call failed", line["msg"])
				if failure, ok := errors.AsType[*slotmesh.Error](err); ok {
					require.Equal(s.T, failure.Outcome.String(), line["outcome"])
				}
				require.LessOrEqual(s.T, strings.Count(err.Error(), s.node), 2, "once from the client, and once in an error of package net")
				require.NotContains(s.T, fmt.Sprint(line), "secret")
				require.NotContains(s.T, line, "slot")
				for _, healthy := range s.Masters()[:2] {
					require.NotContains(s.T, fmt.Sprint(line), healthy)
				}
				if cause.reason != "" {
					require.ErrorContains(s.T, err, cause.reason)
					require.Equal(s.T, []string{cause.reason, s.node, ""}, []string{line["error"], line["addr"], line["waited"]})
					return
				}
				only := `[\d.]+m?s for ` + regexp.QuoteMeta(cause.waited) // so the error blames no healthy node either
				require.Regexp(s.T, `\(waited `+only+`\)`, s.general(err.Error()))
				require.Regexp(s.T, "^"+only+"$", s.general(line["waited"]))
				require.Equal(s.T, strings.Contains(cause.waited, "NODE"), line["addr"] == s.node)
			})
		})
	}
}

// Goroutines that compute keep the only CPU. The servers are other processes, and answer at once.
//
// A starved reader shows only when it has clearly missed the deadline of its read, which is conn.LateAfter away. So a call that
// takes hardly longer than that looks like one at a slow node.
func TestFullProcessorIsNotBlamedOnANode(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		log := new(logBook)
		client, _ := c.WatchConnected(c.Direct, log.Use, func(o *slotmesh.Options) { o.Trace.SlowAfter = 2 * conn.LateAfter })
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
		var stop atomic.Bool
		defer stop.Store(true)
		for range 30 {
			c.Callers.Go(func() {
				for !stop.Load() {
				}
			})
		}
		for len(log.of("get")) == 0 {
			require.ErrorIs(c.T, client.Get(c.Context(), "k").Err(), redis.Nil)
		}
		line := log.of("get")[0]
		c.T.Log(line)
		require.Regexp(c.T, `^[\d.]+m?s for this process`, line["waited"])
		require.NotContains(c.T, line, "addr")
	})
}

// The first column of the tables has each staged cause. The other texts in the table of waits stand in the client's source.
// Package doccheck tests the tables of errors.
func TestTroubleshootingHasExactlyTheRealMessages(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile("../../../../" + path)
		require.NoError(t, err)
		return string(text)
	}
	firstColumn := func(tables string) map[string]bool {
		texts := make(map[string]bool)
		for _, row := range regexp.MustCompile("(?m)^\\| `[^|]*").FindAllString(tables, -1) {
			for _, quoted := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(row, -1) {
				texts[quoted[1]] = true
			}
		}
		return texts
	}
	page := read("docs/operating/troubleshooting.md")
	_, waits, found := strings.Cut(page, "## Where the time went")
	require.True(t, found)
	listed := firstColumn(waits)
	for _, cause := range causes {
		require.Contains(t, firstColumn(page), cause.waited+cause.reason)
		delete(listed, cause.waited+cause.reason)
	}
	source := read("routing/trace_log.go") + read("routing/call_account.go") + read("routing/retry_fault.go") + read("internal/client/errtext/loggable.go")
	for text := range listed {
		require.True(t, strings.Contains(source, `"`+text+`"`), "the client never says %q", text)
	}
}

func TestSlowCallNamesWhatHeldItUpInEachRound(t *testing.T) {
	onStage(t, func(s *stage) {
		s.MoveSlot(harness.SlotOn(0), s.Masters()[1])
		require.NoError(s.T, s.Faults.Latency(s.node, 90*time.Millisecond))
		require.NoError(s.T, s.Faults.Latency(s.Masters()[1], 30*time.Millisecond))
		require.NoError(s.T, s.mget(time.Second))
		require.Equal(s.T, []map[string]string{{
			"msg": "slow call", "op": "mget", "ops": "3", "took": "120ms", "addr": s.node,
			"waited": "90ms for a reply from " + s.node + "; 30ms for a reply from " + s.Masters()[1],
		}}, s.log.of("mget"))
	})
}

func TestSlowNodeIsNotBlamedForTheRefusalOfAnother(t *testing.T) {
	onStage(t, func(s *stage) {
		s.do("config", "set", "maxmemory", "1")
		require.NoError(s.T, s.Faults.Latency(s.Masters()[0], 200*time.Millisecond))
		require.Error(s.T, s.client.MSet(s.Context(), harness.KeyOn(0, "a"), 1, s.key, 1).Err())
		lines := s.log.of("mset")
		require.Len(s.T, lines, 2)
		require.Equal(s.T, []string{"slow call", s.Masters()[0], ""}, []string{lines[0]["msg"], lines[0]["addr"], lines[0]["error"]})
		require.Equal(s.T, []string{"call failed", s.node, ""}, []string{lines[1]["msg"], lines[1]["addr"], lines[1]["waited"]})
	})
}

func TestSlowReadNamesTheCallThatFillsTheCache(t *testing.T) {
	onStage(t, func(s *stage) {
		s.connect(func(o *slotmesh.Options) { o.Cache = &slotmesh.CacheOptions{} })
		s.do("set", s.key, 1)
		require.ErrorIs(s.T, s.client.Get(s.Context(), s.key+"2").Err(), redis.Nil)
		require.NoError(s.T, s.Faults.Latency(s.node, 150*time.Millisecond))
		s.Callers.Go(func() { s.client.Get(s.Context(), s.key) })
		synctest.Wait()
		require.NoError(s.T, s.mget(time.Minute))
		require.Contains(s.T, s.log.of("mget")[0]["waited"], "ms for another call that fills the cache")
	})
}

func TestSlowWatchNamesItsNodeAndNotTheCallersError(t *testing.T) {
	onStage(t, func(s *stage) {
		require.NoError(s.T, s.Faults.Latency(s.node, 60*time.Millisecond))
		require.Error(s.T, s.client.Watch(s.Context(), func(*redis.Tx) error { return fmt.Errorf("no %s", s.key) }, s.key))
		lines := s.log.of("watch")
		require.Len(s.T, lines, 1)
		require.Equal(s.T, s.node, lines[0]["addr"])
		require.Contains(s.T, lines[0]["waited"], "120ms for a reply from "+s.node)
		require.NotContains(s.T, lines[0]["error"], "secret")
	})
}

func TestUsualEndsOfACallAreNoFailures(t *testing.T) {
	onStage(t, func(s *stage) {
		ctx := s.Context()
		require.ErrorIs(s.T, s.client.Get(ctx, s.key).Err(), redis.Nil)
		require.Error(s.T, s.client.BLPop(s.Within(2500*time.Millisecond), 0, s.key).Err())
		require.Error(s.T, s.client.XRead(s.Within(time.Second), &redis.XReadArgs{Streams: []string{s.key, "$"}}).Err())
		s.do("set", s.key, "text")
		require.Error(s.T, s.client.LPush(ctx, s.key, 1).Err())
		require.Error(s.T, s.client.Get(s.Within(0), s.key).Err())
		require.NoError(s.T, s.Faults.Latency(s.node, 50*time.Millisecond))
		cancelled, cancel := context.WithCancel(ctx)
		time.AfterFunc(10*time.Millisecond, cancel)
		require.ErrorIs(s.T, s.client.Get(cancelled, s.key).Err(), context.Canceled)
		require.Empty(s.T, s.log.lines)
	})
}

func TestRepeatsBecomeOneLineWithACount(t *testing.T) {
	onStage(t, func(s *stage) {
		s.do("config", "set", "maxmemory", "1")
		failThenWait := func(calls int, d time.Duration) (repeats []string) {
			for range calls {
				require.Error(s.T, s.client.Set(s.Context(), s.key, 1, 0).Err())
			}
			time.Sleep(d)
			for _, line := range s.log.of("set") {
				repeats = append(repeats, line["repeats"])
			}
			return repeats
		}
		require.Equal(s.T, []string{""}, failThenWait(100, time.Second))
		require.Equal(s.T, []string{"", "149"}, failThenWait(50, time.Minute))
		require.Equal(s.T, []string{"", "149", ""}, failThenWait(3, 0))
		require.NoError(s.T, s.client.Close())
		require.Equal(s.T, []string{"", "149", "", "2"}, failThenWait(0, 0))
	})
}

func TestHotSlotsDescribeTheRecentPast(t *testing.T) {
	onStage(t, func(s *stage) {
		read := func(key string, times int) {
			for range times {
				s.client.Get(s.T.Context(), key)
			}
		}
		read(harness.KeyOn(0, "old"), 3200)
		time.Sleep(5 * time.Minute)
		read(s.key, 800)
		require.Equal(s.T, harness.SlotOn(2), s.client.Stats().HotSlots[0].Slot)
		time.Sleep(time.Hour)
		require.Empty(s.T, s.client.Stats().HotSlots)
	})
}
