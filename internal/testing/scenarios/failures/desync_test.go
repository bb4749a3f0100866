//go:build integration

package failures_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
	"github.com/slotmesh/slotmesh/routing"
)

const (
	wrongTypeReply = "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"
	scriptErrorEnd = " script: e0e1f9fabfc9d4800c877a703b823ac0578ff8db, on @user_script:1.\r\n" // for "return 1"
)

// A desyncBug is a command, and what a buggy server sends in place of its one reply.
type desyncBug struct{ command, replies string }

var desyncBugs = []desyncBug{
	{"eval", "-ERR to buy:\r\n- milk" + scriptErrorEnd},
	{"eval", "-ERR x\r\nnot RESP" + scriptErrorEnd},
	{"eval", "-MOVED 1 127.0.0.1:1\r\n+forged\r\n+" + scriptErrorEnd},
	{"eval", "-NOSCRIPT No matching script. Please use EVAL.\r\n+" + scriptErrorEnd},
	{"eval", wrongTypeReply + strings.Repeat("+PONG\r\n", 20) + "+" + scriptErrorEnd},
	{"eval", "-ERR x\r\n" + strings.Repeat("-"+pingIsForbidden+"\r\n", 20) + "+" + scriptErrorEnd},
	{"eval", "-ERR x\r\n+forged\r\n>2\r\n+" + scriptErrorEnd}, // forges one reply, and swallows another
	{"eval", "-ERR x\r\n+forged\r\n*3\r\n+" + scriptErrorEnd},
	{"eval", "-ERR x\r\n$9999\r\n" + scriptErrorEnd},
	{"getdel", "*2\r\n" + wrongTypeReply},
	{"getdel", "*999\r\n" + wrongTypeReply},
	{"getdel", "+old\r\n-ERR bad digest\r\n"},
	{"getdel", "-ERR cut sho"},
	{"get", "-ERR syntax error\r\n+value\r\n"},
	{"get", "*1\r\n>2\r\n+invalidate\r\n*0\r\n+value\r\n"},
}

// naming returns a command that a buggyServer answers with the text.
func naming(ctx context.Context, command, text string) *redis.Cmd {
	if command == "eval" {
		return redis.NewCmd(ctx, command, "return 1", 1, "k", strings.ReplaceAll(text, "\r\n", storedLineBreak))
	}
	return redis.NewCmd(ctx, command, text)
}

func sendNaming(ctx context.Context, client *slotmesh.Client, command, text string) *redis.Cmd {
	cmd := naming(ctx, command, text)
	_ = client.Process(ctx, cmd)
	return cmd
}

// callFor lets callers repeat a call, and returns the number of calls.
func callFor(d time.Duration, callers int, seed uint64, call func(random *rand.Rand, name string)) int64 {
	var all sync.WaitGroup
	var calls atomic.Int64
	end := time.Now().Add(d)
	for i := range callers {
		all.Go(func() {
			for random := rand.New(rand.NewPCG(seed, uint64(i))); time.Now().Before(end); {
				call(random, fmt.Sprint("call ", calls.Add(1)))
			}
		})
	}
	all.Wait()
	return calls.Load()
}

// randomlyBuggy returns a client of a server that is 10 ms away.
func randomlyBuggy(t *testing.T, seed uint64, anonymous, unshared bool) (client *slotmesh.Client, callers int) {
	random, server := rand.New(rand.NewPCG(seed, 0)), &buggyServer{latency: 10 * time.Millisecond, seed: seed | 1, unshared: unshared}
	if refusal := []string{"", "", pingIsForbidden, "MISCONF cannot save", "ERR renamed"}[random.IntN(5)]; refusal != "" {
		server.marker = refusingPing(refusal)
	}
	return server.connect(t, redis.Options{Protocol: 2 + random.IntN(2), DisableIdentity: anonymous}), 1 << random.IntN(5)
}

func TestSized_NoCallerGetsTheReplyOfAnother(t *testing.T) {
	t.Run("shared", func(t *testing.T) { noCallerGetsTheReplyOfAnother(t, integration.Size(2, 20), false) })
	t.Run("unshared", func(t *testing.T) { noCallerGetsTheReplyOfAnother(t, integration.Size(1, 6), true) })
}

func noCallerGetsTheReplyOfAnother(t *testing.T, seedsPerBug int, unshared bool) {
	testseed.Run(t, seedsPerBug*len(desyncBugs), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			bug := desyncBugs[seed%uint64(len(desyncBugs))]
			client, callers := randomlyBuggy(t, seed, seed%2 == 0, unshared)
			callFor(time.Second, callers, seed, func(random *rand.Rand, name string) {
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				if random.IntN(5) == 0 {
					defer time.AfterFunc(time.Duration(random.IntN(25))*time.Millisecond, cancel).Stop()
				}
				want, hasBug := make(map[*redis.Cmd]string), false
				fill := func(p redis.Pipeliner) error {
					for i := range 1 + random.IntN(2)*random.IntN(4) {
						text := fmt.Sprint(name, ".", i)
						cmd := naming(ctx, bug.command, text)
						switch random.IntN(25) {
						case 0:
							cmd, hasBug = naming(ctx, bug.command, rawReply+bug.replies), true
						case 1, 2:
							cmd = naming(ctx, bug.command, rawReply+"-"+text+"\r\n")
							fallthrough
						default:
							want[cmd] = text
						}
						_ = p.Process(ctx, cmd)
					}
					return nil
				}
				borrows := random.IntN(6) == 0
				if borrows {
					_ = client.Watch(ctx, func(tx *redis.Tx) error { _, err := tx.Pipelined(ctx, fill); return err }, "k")
				} else {
					_, _ = client.Pipelined(ctx, fill)
				}
				for cmd, text := range want {
					switch err := cmd.Err(); {
					case err == nil:
						assert.Equal(t, text, cmd.Val())
					case errors.As(err, new(redis.Error)):
						assert.EqualError(t, err, text)
					default:
						assert.NotEqual(t, routing.Done, routing.OutcomeOf(err), "%v", err)
						assert.True(t, bug.command != "get" || hasBug || borrows || ctx.Err() != nil, "a read has failed: %v", err)
					}
				}
			})
			time.Sleep(10 * time.Second)
			require.Equal(t, "last", sendNaming(t.Context(), client, bug.command, "last").Val())
		})
	})
}

func TestSized_DesyncWithoutAnErrorEndsWithinASecond(t *testing.T) {
	testseed.Run(t, integration.Size(12, 60), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			replies := []string{"", "+one\r\n+two\r\n", "*2\r\n+one\r\n"}[seed%3]
			client, callers := randomlyBuggy(t, seed, false, seed%4 == 0)
			var sent atomic.Pointer[time.Time]
			// The calls go on for two seconds after the bug, whenever it strikes.
			healthy, begun := time.Duration(rand.New(rand.NewPCG(seed, 1)).Int64N(int64(2*time.Second))), time.Now()
			callFor(healthy+2*time.Second, callers, seed, func(_ *rand.Rand, name string) {
				if time.Since(begun) >= healthy && sent.CompareAndSwap(nil, new(time.Now())) {
					sendNaming(t.Context(), client, "getdel", rawReply+replies)
				}
				if got, err := sendNaming(t.Context(), client, "getdel", name).Result(); err == nil && got != name {
					assert.Less(t, time.Since(*sent.Load()), 1200*time.Millisecond)
				}
			})
			require.Equal(t, "last", sendNaming(t.Context(), client, "getdel", "last").Val())
		})
	})
}

func TestDesyncNamesTheSuspectButNoArgument(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		ctx, server := t.Context(), &buggyServer{}
		client := harness.Connect(t, slotmesh.Options{
			Addrs: []string{"127.0.0.1:1"}, Standalone: true, Dialer: server.dial, Trace: routing.LogTrace(slog.New(slog.NewTextHandler(&log, nil))),
		})
		p := client.Pipeline()
		before := p.Do(ctx, "hset", "k", make([]byte, 100<<10), "before")
		p.Do(ctx, "set", "secret", rawReply+"+old\r\n-ERR secret\r\n")
		behind := p.Do(ctx, "getdel", "secret")
		_, _ = p.Exec(ctx)
		require.Equal(t, "before", before.Val())
		harness.RequireUnknown(t, behind.Err())
		require.ErrorContains(t, behind.Err(), `out of sync with the requests (suspect command: "getdel", or "set" before it)`)

		require.ErrorContains(t, client.Get(ctx, rawReply+"-ERR secret\r\n+secret\r\n").Err(), `suspect command: "get"`)
		require.NoError(t, client.Close())
		require.Regexp(t, `WARN.*replies were out of sync.*suspect command: \\"get\\"`, log.String())
		require.NotContains(t, log.String()+behind.Err().Error(), "secret")
	})
}

func TestRoutineRepliesCostNoWaitAndOneMarkerASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &buggyServer{latency: 20 * time.Millisecond, seed: 1}
		client := server.connect(t, redis.Options{})
		replies := []string{"_\r\n", wrongTypeReply, "-OOM command not allowed\r\n", "-BUSYGROUP exists\r\n"}
		callFor(5*time.Second, 1, 1, func(random *rand.Rand, _ string) {
			reply := replies[random.IntN(len(replies))]
			assert.ErrorAs(t, sendNaming(t.Context(), client, "getdel", rawReply+reply).Err(), new(redis.Error))
		})
		require.EqualValues(t, 4, server.pings.Load())
		for range 5 {
			time.Sleep(time.Second)
			require.NoError(t, client.Get(t.Context(), "k").Err())
		}
		require.EqualValues(t, 4, server.pings.Load(), "a connection that is mostly idle needs none")
	})
}

func TestPeerThatQuotesNoTokenLosesNoCall(t *testing.T) {
	always := func(reply string) func([]string) string { return func([]string) string { return reply } }
	for name, peer := range map[string]struct {
		marker       func([]string) string
		options      redis.Options
		pings, dials int64
	}{
		"user without PING": {refusingPing(pingIsForbidden), redis.Options{}, 1, 1},
		"Envoy":             {always("+PONG\r\n"), redis.Options{}, 2, 2},
		"agreeing mock":     {always("+OK\r\n"), redis.Options{}, 2, 2},
		"refusing mock":     {always("-ERR not implemented\r\n"), redis.Options{}, 2, 2},
		"twemproxy":         {always(""), redis.Options{Protocol: 2, DisableIdentity: true}, 1, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := &buggyServer{latency: 20 * time.Millisecond, marker: peer.marker}
				client := server.connect(t, peer.options)
				require.NoError(t, sendNaming(t.Context(), client, "getdel", "first").Err())
				before := server.dials.Load() - 1
				callFor(3*time.Second, 8, 1, callsThatFail(t, client, "getdel", 10))
				require.Equal(t, peer.pings, server.pings.Load())
				require.Equal(t, peer.dials, server.dials.Load()-before)
			})
		})
	}
}

func TestPeerThatClosesAtAMarkerFailsNoCallOfALoneCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &buggyServer{latency: 20 * time.Millisecond, marker: func([]string) string { return "" }}
		client, failed := server.connect(t, redis.Options{}), 0
		callFor(10*time.Second, 1, 1, func(_ *rand.Rand, name string) {
			if sendNaming(t.Context(), client, "getdel", name).Err() != nil {
				failed++
			}
		})
		require.Zero(t, failed)
	})
}

func TestForgedRefusalOfAScriptIsNotBelieved(t *testing.T) {
	for _, rest := range []string{"+", ">1\r\n+"} {
		synctest.Test(t, func(t *testing.T) {
			client := (&buggyServer{latency: time.Millisecond, seed: 1}).connect(t, redis.Options{})
			forged := rawReply + "-LOADING Redis is loading the dataset in memory\r\n" + rest + scriptErrorEnd
			harness.RequireUnknown(t, sendNaming(t.Context(), client, "eval", forged).Err())
		})
	}
}

func callsThatFail(t *testing.T, client *slotmesh.Client, command string, percent int) func(*rand.Rand, string) {
	return func(random *rand.Rand, name string) {
		if random.IntN(100) < percent {
			assert.EqualError(t, sendNaming(t.Context(), client, command, rawReply+"-"+name+"\r\n").Err(), name)
		} else {
			assert.Equal(t, name, sendNaming(t.Context(), client, command, name).Val())
		}
	}
}

func TestHeavy_FrequentErrorsCostLittleThroughput(t *testing.T) {
	const latency, rounds = 20 * time.Millisecond, 300
	for percent, least := range map[int]float64{1: 0.9, 50: 0.75} {
		for _, callers := range []int{1, 4, 16, 64} {
			synctest.Test(t, func(t *testing.T) {
				server := &buggyServer{latency: latency}
				call := callsThatFail(t, server.connect(t, redis.Options{}), "eval", percent)
				calls := callFor(rounds*latency, callers, 1, func(random *rand.Rand, name string) {
					time.Sleep(time.Duration(random.IntN(100)) * time.Microsecond) // so that each call is a write of its own
					call(random, name)
				})
				share := float64(calls) / float64(rounds*callers)
				t.Logf("%d%% errors, %d callers: %.2f of the calls, %.2f markers a call", percent, callers, share, float64(server.pings.Load())/float64(calls))
				assert.GreaterOrEqual(t, share, least)
			})
		}
	}
}

// helloOf returns a buggyServer.hello.
func helloOf(server, version string, fields ...string) string {
	fields = append(fields, "server", server, "version", version)
	return fmt.Sprintf("%%%d\r\n+%s\r\n", len(fields)/2, strings.Join(fields, "\r\n+"))
}

// together makes some calls at the same time, in the given order, and returns how many connections they have opened.
func (s *buggyServer) together(calls ...func()) (dials int64) {
	var all sync.WaitGroup
	before := s.dials.Load()
	for _, call := range calls {
		all.Go(call)
		synctest.Wait()
	}
	all.Wait()
	return s.dials.Load() - before
}

// storedError is a reply with two jobs, one of which has the text of an earlier error of the script "return 1".
const storedError = rawReply + "*2\r\n+ERR failed" + scriptErrorEnd + "+job\r\n"

func TestPopBehindAFailingScriptKeepsItsStoredError(t *testing.T) {
	const fails = rawReply + "-ERR failed" + scriptErrorEnd
	for _, pop := range []string{"getdel", "eval"} {
		synctest.Test(t, func(t *testing.T) {
			server := &buggyServer{latency: time.Millisecond}
			ctx, client := t.Context(), server.connect(t, redis.Options{})
			require.NoError(t, sendNaming(ctx, client, "getdel", "opens the connection").Err())
			dials := server.together(
				func() { assert.ErrorContains(t, sendNaming(ctx, client, "eval", fails).Err(), "ERR failed") },
				func() { assert.Len(t, sendNaming(ctx, client, pop, storedError).Val(), 2, "another caller's %s", pop) },
			)
			require.Zero(t, dials)

			p, jobs := client.Pipeline(), naming(ctx, pop, storedError)
			require.NoError(t, p.BatchProcess(ctx, naming(ctx, "eval", fails), jobs))
			_, _ = p.Exec(ctx)
			require.Len(t, jobs.Val(), 2, "%s in the script's pipeline: %v", pop, jobs.Err())
		})
	}
}

func TestStoredErrorInAReadClosesOneConnectionInTenMinutes(t *testing.T) {
	for hello, closes := range map[string]bool{helloOf("redis", "8.8.0", "id", "1"): true, helloOf("valkey", "9.1.0"): false} {
		synctest.Test(t, func(t *testing.T) {
			server := &buggyServer{latency: time.Millisecond, hello: hello}
			ctx, client := t.Context(), server.connect(t, redis.Options{})
			isRetried := func() bool {
				require.NoError(t, sendNaming(ctx, client, "get", "opens the connection").Err())
				before := client.Stats().Retries
				server.together(
					func() { client.Do(ctx, "eval_ro", "return 1", 1, "k", rawReply+"-ERR failed"+scriptErrorEnd) },
					func() { assert.Len(t, sendNaming(ctx, client, "get", storedError).Val(), 2) },
				)
				return client.Stats().Retries > before
			}
			for range 2 {
				require.Equal(t, closes, isRetried())
				for range 9 {
					time.Sleep(61 * time.Second)
					require.False(t, isRetried())
				}
				time.Sleep(time.Minute)
			}
		})
	}
}

func TestScriptBorrowsAConnectionOnlyWhereAForgeryIsHidden(t *testing.T) {
	for hello, borrows := range map[string]bool{helloOf("redis", "4.0.0"): true, helloOf("other", "1.0.0"): true, helloOf("redis", "8.8.0", "id", "1"): false} {
		for _, inTransaction := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				server := &buggyServer{latency: time.Millisecond, hello: hello}
				ctx, client := t.Context(), server.connect(t, redis.Options{})
				require.NoError(t, sendNaming(ctx, client, "getdel", "opens the connection").Err())
				dials := server.together(func() {
					p := client.Pipeline()
					if inTransaction {
						p = client.TxPipeline()
					}
					p.Eval(ctx, "return 1", []string{"k"})
					_, _ = p.Exec(ctx)
				})
				require.Equal(t, borrows, dials == 1)
			})
		}
	}
}

func TestReadIsSentAgainAfterTheMalformedReplyOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &buggyServer{latency: time.Millisecond}
		ctx, client := t.Context(), server.connect(t, redis.Options{})
		require.NoError(t, client.Get(ctx, "opens the connection").Err())
		server.together(
			func() { assert.ErrorContains(t, client.Get(ctx, rawReply+"*2\r\nnot RESP\r\n").Err(), "invalid reply") },
			func() { assert.Equal(t, "mine", client.Get(ctx, "mine").Val()) },
		)
		harness.RequireUnknown(t, sendNaming(ctx, client, "getdel", rawReply+"not RESP\r\n").Err())
	})
}

// With these options the handshake is empty, so only a request shows that the server has turned the connection away.
func TestFullServerIsNotTakenForAProxyThatClosesAtAMarker(t *testing.T) {
	for _, lastWords := range []string{"-ERR max number of clients reached\r\n", ""} {
		synctest.Test(t, func(t *testing.T) {
			server := &buggyServer{latency: time.Millisecond}
			ctx, client := t.Context(), server.connect(t, redis.Options{Protocol: 2, DisableIdentity: true})
			require.NoError(t, sendNaming(ctx, client, "eval", "opens the connection").Err())
			server.turnsAway.Store(&lastWords)
			require.EqualError(t, sendNaming(ctx, client, "eval", rawReply+"-ERR unusual\r\n").Err(), "ERR unusual")
			require.EqualValues(t, 1, server.pings.Load(), "markers")
			require.Equal(t, "next", sendNaming(ctx, client, "eval", "next").Val())
		})
	}
}
