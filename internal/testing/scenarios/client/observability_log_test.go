//go:build integration

package client_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestCallsThatCloseEndsWriteNoLaterLine(t *testing.T) {
	onStage(t, func(s *stage) {
		s.T.Cleanup(s.PauseNodes(s.node))
		for range 200 {
			s.Callers.Go(func() { s.client.Get(s.Context(), s.key) })
		}
		time.Sleep(time.Second)
		require.NoError(s.T, s.client.Close())
		s.Callers.Wait()
		lines := len(s.log.of("get"))
		time.Sleep(time.Minute)
		require.Len(s.T, s.log.of("get"), lines)
	})
}

func TestFirstCallToAServerOfUnknownKindNamesTheSlotMap(t *testing.T) {
	onStage(t, func(s *stage) {
		s.Network.HoldDials()
		client := slotmesh.NewWith(&redis.Options{Addr: s.node, Dialer: s.Network.Dial}, func(o *slotmesh.Options) {
			o.AllowStandalone = true
			s.log.Use(o)
		})
		defer client.Close()
		time.AfterFunc(time.Second, s.Network.ReleaseDials)
		require.ErrorIs(s.T, client.Get(s.Context(), s.key).Err(), redis.Nil)
		require.Len(s.T, s.log.of("get"), 1)
		require.Equal(s.T, "1s for the slot map", s.log.of("get")[0]["waited"])
	})
}

// A storingHandler also does something with each warning.
type storingHandler struct {
	*logBook
	store func()
}

func (h storingHandler) Handle(ctx context.Context, r slog.Record) error {
	h.store()
	return h.logBook.Handle(ctx, r)
}

// The service keeps its log in the cluster, through a second client with the same options.
func TestLogHandlerMayMakeACallThatFails(t *testing.T) {
	onStage(t, func(s *stage) {
		var sink *slotmesh.Client
		trace := slotmesh.LogTrace(slog.New(storingHandler{s.log, func() { sink.RPush(context.Background(), s.key+"log", 1) }}))
		use := func(o *slotmesh.Options) { o.Trace = trace }
		sink = s.Connect(use)
		client := s.Connect(use)
		s.do("config", "set", "maxmemory", "1")
		require.Error(s.T, client.Set(s.Context(), s.key, 1, 0).Err())
		time.Sleep(15 * time.Second)
		require.Error(s.T, client.Set(s.Context(), s.key, 1, 0).Err())
		require.NoError(s.T, client.Close())
		require.NoError(s.T, sink.Close())
	})
}

func TestSlowCallThatFailsIsLoggedWithoutTraceFailed(t *testing.T) {
	onStage(t, func(s *stage) {
		trace := &slotmesh.Trace{Slow: slotmesh.LogTrace(slog.New(s.log)).Slow}
		s.client, _ = s.WatchConnected(func(o *slotmesh.Options) { o.Trace = trace })
		require.NoError(s.T, s.Faults.Latency(s.node, 250*time.Millisecond))
		require.Error(s.T, s.mget(200*time.Millisecond))
		lines := s.log.of("mget")
		require.Len(s.T, lines, 1)
		require.Contains(s.T, lines[0]["error"], "deadline")
	})
}

func TestBatchThatSucceedsInTheEndIsNoFailedCall(t *testing.T) {
	onStage(t, func(s *stage) {
		keys := make([]string, 2000)
		for i := range keys {
			keys[i] = fmt.Sprint(i)
		}
		loading := s.AnswerAll(clustertest.Selector{Addr: s.node}, harness.Loading)
		time.AfterFunc(1500*time.Millisecond, loading.Remove)
		_, err := batch.MGet(s.Within(10*time.Second), s.client, keys, batch.WithLimits(batch.Limits{Keys: 100}))
		require.NoError(s.T, err)
		require.NotEmpty(s.T, s.log.lines)
		require.NotContains(s.T, fmt.Sprint(s.log.lines), "call failed")
	})
}

// stopOnce passes on a node's replies, and stops for a while in the middle of the first large one.
func stopOnce(node net.Conn, stop *atomic.Int64) net.Conn {
	client, proxy := net.Pipe()
	pass := func(to, from net.Conn) {
		defer to.Close()
		buf := make([]byte, 16<<10)
		for {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			if _, err := to.Write(buf[:n]); err != nil {
				return
			}
			if n == len(buf) {
				time.Sleep(time.Duration(stop.Swap(0)))
			}
		}
	}
	go pass(node, proxy)
	go pass(proxy, node)
	return client
}

// A server runs the commands of other clients between two writes of a reply.
func TestNodeThatStopsInAReplyIsNotMistakenForALargeReply(t *testing.T) {
	onStage(t, func(s *stage) {
		stop := new(atomic.Int64)
		s.connect(func(o *slotmesh.Options) {
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				nc, err := s.Dialer(ctx, network, addr)
				if err != nil {
					return nil, err
				}
				return stopOnce(nc, stop), nil
			}
		})
		s.do("set", s.key, strings.Repeat("x", 80<<10))
		stop.Store(int64(2 * time.Second))
		require.NoError(s.T, s.client.Get(s.Context(), s.key).Err())
		require.Equal(s.T, "2s for a reply from "+s.node, s.log.of("get")[0]["waited"])
	})
}

func TestWatchThatFailsAtItsNodeIsAFailedCall(t *testing.T) {
	for reason, breakNode := range map[string]func(*stage){
		"OOM":      func(s *stage) { s.do("config", "set", "maxmemory", "1") },
		"deadline": func(s *stage) { require.NoError(s.T, s.Faults.Latency(s.node, 90*time.Millisecond)) },
	} {
		t.Run(reason, func(t *testing.T) {
			onStage(t, func(s *stage) {
				ctx := s.Within(50 * time.Millisecond)
				err := s.client.Watch(ctx, func(tx *redis.Tx) error {
					breakNode(s)
					if err := tx.Get(ctx, s.key).Err(); err != redis.Nil {
						return err
					}
					_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Set(ctx, s.key, 1, 0).Err() })
					return err
				}, s.key)
				require.Error(s.T, err)
				lines := s.log.of("watch")
				require.Len(s.T, lines, 1, "%v", err)
				require.Equal(s.T, []string{"call failed", s.node}, []string{lines[0]["msg"], lines[0]["addr"]})
				require.Contains(s.T, lines[0]["error"], reason)
			})
		})
	}
}

func TestSlowWatchLogsNoKeyAndNoValue(t *testing.T) {
	for name, fn := range map[string]func(*stage, *redis.Tx) error{
		"value in an undecodable reply": func(s *stage, tx *redis.Tx) error {
			return tx.Process(s.Context(), redis.NewIntCmd(s.Context(), "get", s.key))
		},
		"key in the caller's error after a write": func(s *stage, tx *redis.Tx) error {
			require.NoError(s.T, tx.Set(s.Context(), s.key, 1, 0).Err())
			return fmt.Errorf("updating %s: %w", s.key, s.client.Get(s.Within(0), s.key).Err())
		},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				s.do("set", s.key, "secret value")
				require.NoError(s.T, s.Faults.Latency(s.node, 60*time.Millisecond))
				require.Error(s.T, s.client.Watch(s.Context(), func(tx *redis.Tx) error { return fn(s, tx) }, s.key))
				require.Len(s.T, s.log.of("watch"), 1)
				require.NotContains(s.T, fmt.Sprint(s.log.of("watch")), "secret")
			})
		})
	}
}

func TestCloseDuringALoadOfTheSlotMapIsNoWarning(t *testing.T) {
	onStage(t, func(s *stage) {
		for _, addr := range s.Masters() {
			require.NoError(s.T, s.Faults.Latency(addr, 50*time.Millisecond))
		}
		time.Sleep(time.Second)
		require.Error(s.T, s.client.Refresh(s.Within(10*time.Millisecond)))
		require.NoError(s.T, s.client.Close())
		require.Empty(s.T, s.log.lines)
	})
}

func TestCommandInOneStringIsLoggedWithoutItsArguments(t *testing.T) {
	onStage(t, func(s *stage) {
		client := slotmesh.NewWith(&redis.Options{Addr: s.node, Dialer: s.Network.Dial}, s.log.Use)
		defer client.Close()
		require.NoError(s.T, client.Ping(s.Context()).Err())
		require.NoError(s.T, s.Faults.Latency(s.node, 200*time.Millisecond))
		require.Error(s.T, client.Do(s.Context(), "set key secret").Err())
		require.NotEmpty(s.T, s.log.lines)
		require.NotContains(s.T, fmt.Sprint(s.log.lines), "secret")
	})
}

func TestBlockingCallThatIsOverdueHasFailed(t *testing.T) {
	for name, call := range map[string]func(context.Context, *stage) error{
		"blpop": func(ctx context.Context, s *stage) error { return s.client.BLPop(ctx, time.Second, s.key).Err() },
		"write and wait": func(ctx context.Context, s *stage) error {
			_, err := s.client.Pipelined(ctx, func(p redis.Pipeliner) error {
				p.Incr(ctx, s.key)
				return p.Do(ctx, "wait", 0, 10).Err()
			})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				s.do("rpush", s.key, 1)
				require.NoError(s.T, s.client.BLPop(s.Context(), time.Second, s.key).Err()) // opens a dedicated connection
				s.T.Cleanup(s.PauseNodes(s.node))
				require.ErrorContains(s.T, call(s.Within(2*time.Second), s), "for a reply from "+s.node)
				lines := append(s.log.of("blpop"), s.log.of("exec")...)
				require.Len(s.T, lines, 1)
				require.Equal(s.T, []string{"call failed", s.node}, []string{lines[0]["msg"], lines[0]["addr"]})
			})
		})
	}
}

// A new connection to the master waits for the word of the Sentinels.
func TestMasterIsNotBlamedForSilentSentinels(t *testing.T) {
	integration.RequireEmbedded(t)
	synctest.Test(t, func(t *testing.T) {
		servers, log := clustertest.Start(t, clustertest.Config{Sentinels: 1, Replicas: 1, InMemory: true}), new(logBook)
		client := servers.Client(t, log.Use)
		require.NoError(t, client.Ping(t.Context()).Err())
		time.Sleep(time.Second) // the last load confirms the master no more
		require.NoError(t, servers.Pause(servers.Sentinels()[0]))
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		require.ErrorContains(t, client.Watch(ctx, func(*redis.Tx) error { return nil }, "k"), "(waited 500ms for the slot map)")
		require.NotContains(t, log.of("watch")[0], "addr")
	})
}

func TestConflictOfWatchIsNoFailure(t *testing.T) {
	onStage(t, func(s *stage) {
		ctx := s.Context()
		require.ErrorIs(s.T, s.client.Watch(ctx, func(tx *redis.Tx) error {
			s.do("set", s.key, 2)
			_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Set(ctx, s.key, 1, 0).Err() })
			return err
		}, s.key), redis.TxFailedErr)
		require.Empty(s.T, s.log.lines)
	})
}

type invalidCard string

func (c invalidCard) MarshalBinary() ([]byte, error) { return nil, fmt.Errorf("invalid card %q", c) }

func TestSlowPipelineLogsNoArgumentOfARefusedCommand(t *testing.T) {
	onStage(t, func(s *stage) {
		require.NoError(s.T, s.Faults.Latency(s.node, 150*time.Millisecond))
		_, err := s.client.Pipelined(s.Context(), func(p redis.Pipeliner) error {
			p.Get(s.Context(), s.key)
			return p.Set(s.Context(), s.key, invalidCard("secret"), 0).Err()
		})
		require.ErrorContains(s.T, err, "secret")
		require.Len(s.T, s.log.of("get"), 1)
		require.NotContains(s.T, fmt.Sprint(s.log.of("get")), "secret")
	})
}

func TestReplyToOnConnectIsLoggedWithoutItsArguments(t *testing.T) {
	onStage(t, func(s *stage) {
		login := func(ctx context.Context, cn *redis.Conn) error { return cn.Do(ctx, "login", "secret").Err() }
		client := slotmesh.NewWith(&redis.ClusterOptions{Addrs: s.Masters(), Dialer: s.Network.Dial, OnConnect: login}, s.log.Use)
		require.Error(s.T, client.Get(s.Context(), s.key).Err())
		require.NoError(s.T, client.Close())
		require.NotContains(s.T, fmt.Sprint(s.log.lines), "secret")
		require.Contains(s.T, fmt.Sprint(s.log.lines), "OnConnect: ERR unknown command")
	})
}

func TestCommandBehindABlockingOneDoesNotFailAtTheDeadline(t *testing.T) {
	onStage(t, func(s *stage) {
		for _, blocking := range [][]any{{"blpop", s.key, 0}, {"xread", "block", 0, "streams", s.key, "$"}} {
			ctx := s.Within(1500 * time.Millisecond)
			_, err := s.client.Pipelined(ctx, func(p redis.Pipeliner) error {
				p.Do(ctx, blocking...)
				return p.Exists(ctx, s.key).Err()
			})
			require.ErrorIs(s.T, err, context.DeadlineExceeded)
			require.Empty(s.T, s.log.lines)
		}
	})
}

func TestOwnErrorOfAScriptIsNoFailureOfItsNode(t *testing.T) {
	onStage(t, func(s *stage) {
		require.Error(s.T, s.client.Eval(s.Context(), "return redis.error_reply('BUSY the lock is taken')", []string{s.key}).Err())
		require.Empty(s.T, s.log.lines)
		s.do("config", "set", "maxmemory", "1")
		require.Error(s.T, s.client.Eval(s.Context(), "return redis.call('set', KEYS[1], 1)", []string{s.key}).Err())
		require.Len(s.T, s.log.of("eval"), 1)
	})
}

func TestCancelledWatchIsNoFailure(t *testing.T) {
	onStage(t, func(s *stage) {
		s.AnswerAll(clustertest.Selector{Addr: s.node, Command: "get"}, harness.Loading)
		s.AnswerAll(clustertest.Selector{Addr: s.node, Command: "exists"}, harness.Loading)
		ctx, cancel := context.WithCancel(s.Context())
		time.AfterFunc(50*time.Millisecond, cancel)
		require.ErrorIs(s.T, s.client.Watch(ctx, func(tx *redis.Tx) error { return tx.Get(ctx, s.key).Err() }, s.key), context.Canceled)
		require.Empty(s.T, s.log.lines)
	})
}
