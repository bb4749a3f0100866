//go:build integration

package stateful_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// oneServer returns a go-redis client on the RedisOptions of `client`. It has retries, as if a library had set them.
func oneServer(t testing.TB, client *slotmesh.Client) *redis.Client {
	o := client.RedisOptions()
	o.MaxRetries = 3
	rdb := redis.NewClient(o)
	t.Cleanup(func() { _ = rdb.Close() })
	return rdb
}

// incrementWatched increments a key in Watch, and calls `between` before the transaction.
func incrementWatched(ctx context.Context, rdb *redis.Client, key string, between func(*redis.Tx)) error {
	return rdb.Watch(ctx, func(tx *redis.Tx) error {
		between(tx)
		_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Incr(ctx, key).Err() })
		return err
	}, key)
}

func TestOneServerHasTheKeysAndChannelsOfAllShards(t *testing.T) {
	for _, protocol := range []int{2, 3} {
		t.Run(fmt.Sprint("RESP", protocol), func(t *testing.T) {
			harness.Run(t, func(c *harness.Cluster) {
				t, ctx, name := c.T, c.Context(), fmt.Sprint("listed", c.NewSlot())
				rdb := oneServer(t, c.Connect(func(o *slotmesh.Options) { o.Protocol = protocol }))
				keys := []string{harness.KeyOn(0, name), harness.KeyOn(1, name), harness.KeyOn(2, name)}
				require.NoError(t, rdb.MSet(ctx, keys[0], "a", keys[1], "b", keys[2], "c").Err())
				require.Equal(t, []any{"a", "b", "c"}, rdb.MGet(ctx, keys...).Val())

				scan := rdb.Scan(ctx, 0, "*"+name, 1000).Iterator()
				found := slices.Collect(scan.Vals(ctx))
				require.NoError(t, scan.Err())
				require.ElementsMatch(t, keys, found)
				require.NoError(t, incrementWatched(ctx, rdb, name, func(tx *redis.Tx) {
					require.Equal(t, []any{"a", "b", "c"}, tx.MGet(ctx, keys...).Val())
				}))

				large := harness.KeyOn(0, fmt.Sprint("large", c.NewSlot()))
				require.NoError(t, rdb.Set(ctx, large, harness.LargeValue, 0).Err())
				p := rdb.Pipeline()
				first, second := p.Get(ctx, large), p.Get(ctx, keys[1])
				_, _ = p.Exec(ctx)
				require.True(t, first.Val() == harness.LargeValue, "the large value has changed")
				require.Equal(t, "b", second.Val())

				sub := rdb.Subscribe(ctx, name)
				defer sub.Close()
				_, err := sub.Receive(ctx)
				require.NoError(t, err)
				require.NoError(t, rdb.Publish(ctx, name, "hello").Err())
				message, err := sub.ReceiveMessage(ctx)
				require.NoError(t, err)
				require.Equal(t, "hello", message.Payload)
			})
		})
	}
}

func TestOneServerRepeatsNoWriteWhoseReplyIsLost(t *testing.T) {
	writes := map[string]func(ctx context.Context, rdb *redis.Client, key string) error{
		"command": func(ctx context.Context, rdb *redis.Client, key string) error { return rdb.Incr(ctx, key).Err() },
		"pipeline": func(ctx context.Context, rdb *redis.Client, key string) error {
			_, err := rdb.Pipelined(ctx, func(p redis.Pipeliner) error { p.Incr(ctx, key); p.Ping(ctx); return nil })
			return err
		},
		"transaction": func(ctx context.Context, rdb *redis.Client, key string) error {
			_, err := rdb.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Incr(ctx, key).Err() })
			return err
		},
		"Watch": func(ctx context.Context, rdb *redis.Client, key string) error {
			return incrementWatched(ctx, rdb, key, func(*redis.Tx) {})
		},
	}
	for name, write := range writes {
		for loss, kind := range map[string]clustertest.FaultKind{"reset": clustertest.ResetReply, "timeout": clustertest.DropReply} {
			t.Run(name+"/"+loss, func(t *testing.T) {
				harness.Embedded(t, func(c *harness.Cluster) {
					key, last := harness.KeyIn(c.NewSlot(), "n"), "incr"
					if name == "transaction" || name == "Watch" {
						last = "exec"
					}
					c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: last}, Kind: kind})
					rdb := oneServer(c.T, c.Client).WithTimeout(time.Second) // go-redis retries after its own timeout
					err := write(c.Context(), rdb, key)
					require.Equal(c.T, slotmesh.Unknown, slotmesh.OutcomeOf(err), "%v", err)
					require.Equal(c.T, "1", c.Value(key))
				})
			})
		}
	}
}

func TestOneServerRepeatsNoScriptThatImitatesARefusal(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		const script = `redis.call('incr', KEYS[1]) return redis.error_reply('TRYAGAIN later')`
		key := harness.KeyIn(c.NewSlot(), "n")
		require.ErrorContains(c.T, oneServer(c.T, c.Client).Eval(c.Context(), script, []string{key}).Err(), "TRYAGAIN later")
		require.Equal(c.T, "1", c.Value(key))
	})
}

func TestOneServerRepeatsNoPipelineWhoseFirstCommandIsRefused(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, refused, written := c.Context(), harness.KeyOn(0, "n"), harness.KeyOn(1, "n")
		c.AnswerAll(clustertest.Selector{Key: refused}, "LOADING Redis is loading the dataset in memory")
		p := oneServer(c.T, c.Connect(harness.NoRetries)).Pipeline()
		first, second := p.Incr(ctx, refused), p.Incr(ctx, written)
		_, _ = p.Exec(ctx)
		require.ErrorContains(c.T, first.Err(), "LOADING")
		require.NoError(c.T, second.Err())
		require.Equal(c.T, "1", c.Value(written))
	})
}

func TestNilHidesNoOutageThroughABridge(t *testing.T) {
	for _, protocol := range []int{2, 3} {
		harness.Embedded(t, func(c *harness.Cluster) {
			t, client := c.T, c.Connect(func(o *slotmesh.Options) { o.Protocol = protocol })
			missing, counter := harness.KeyOn(0, "missing"), harness.KeyOn(0, "n")
			reads := []func(ctx context.Context, p redis.Pipeliner){
				func(ctx context.Context, p redis.Pipeliner) { p.Get(ctx, missing) },
				func(ctx context.Context, p redis.Pipeliner) { p.LPop(ctx, missing) },
				func(ctx context.Context, p redis.Pipeliner) { p.LPopCount(ctx, missing, 2) }, // a null array in RESP2
			}
			require.NoError(t, c.Faults.Pause(c.Masters()[1]))
			var count int64
			for _, rdb := range []redis.Cmdable{oneServer(t, client), clusterBridge(t, client, withOwnRetries)} {
				for _, read := range reads {
					ctx, p := c.Within(time.Second), rdb.Pipeline()
					read(ctx, p)
					p.Set(ctx, harness.KeyOn(1, "k"), "v", 0)
					incr := p.Incr(ctx, counter)
					_, err := p.Exec(ctx)
					require.Equal(t, slotmesh.Unknown, slotmesh.OutcomeOf(err), "%v", err)
					count++
					require.Equal(t, count, incr.Val(), "the healthy shard's write runs once, and keeps its result")
				}
			}
			require.NoError(t, c.Faults.Resume(c.Masters()[1]))
		})
	}
}

func TestTimeoutAfterAWriteInWatchKeepsItsTypeThroughABridge(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Within(time.Second)
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "exec"}, Kind: clustertest.DropReply})
		err := incrementWatched(ctx, oneServer(c.T, c.Client), "n", func(tx *redis.Tx) { tx.Incr(ctx, "attempts") })
		require.ErrorIs(c.T, err, context.DeadlineExceeded)
		require.Equal(c.T, []string{"1", "1"}, []string{c.Value("attempts"), c.Value("n")})
	})
}

func TestOneServerFailsATransactionWhoseWatchIsLost(t *testing.T) {
	for name, event := range map[string]func(c *harness.Cluster, slot uint16){
		"the slot moves": func(c *harness.Cluster, slot uint16) {
			_, other, _ := c.OwnerAndOthers(slot)
			c.MoveSlot(slot, other)
		},
		"the master is replaced": func(c *harness.Cluster, slot uint16) {
			owner, _, _ := c.OwnerAndOthers(slot)
			require.NoError(c.T, c.Faults.Promote(c.Context(), c.Faults.Replicas(owner)[0]))
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
				t, ctx, slot, rdb := c.T, c.Context(), c.NewSlot(), oneServer(c.T, c.Client)
				key := harness.KeyIn(slot, "n")
				require.Equal(t, redis.TxFailedErr, incrementWatched(ctx, rdb, key, func(*redis.Tx) { event(c, slot) }))
				require.NoError(t, incrementWatched(ctx, rdb, key, func(*redis.Tx) {}))
				require.Equal(t, "1", c.Value(key))
			})
		})
	}
}

func TestOneServerNamesTheWayOut(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx, rdb := c.T, c.Context(), oneServer(c.T, c.Client)
		keys := []string{harness.KeyOn(0, "k"), harness.KeyOn(1, "k")}
		_, err := rdb.TxPipelined(ctx, func(p redis.Pipeliner) error { p.Incr(ctx, keys[0]); p.Incr(ctx, keys[1]); return nil })
		for _, err := range []error{err, rdb.Eval(ctx, "return 1", keys).Err(), rdb.Watch(ctx, func(*redis.Tx) error { return nil }, keys...)} {
			require.True(t, redis.HasErrorPrefix(err, "CROSSSLOT"), "%v", err)
			require.ErrorContains(t, err, "hash tag")
		}
		require.Zero(t, rdb.Exists(ctx, keys...).Val())

		for wayOut, change := range map[string]func(*redis.Options){
			"Options.DB":                     func(o *redis.Options) { o.DB = 1 },
			"Protocol: 2":                    func(o *redis.Options) { o.Protocol = 2 },
			"options of the slotmesh client": func(o *redis.Options) { o.Password = "secret" },
		} {
			o := c.Client.RedisOptions()
			change(o)
			other := redis.NewClient(o)
			err := other.Ping(ctx).Err()
			require.NoError(t, other.Close())
			require.ErrorContains(t, err, wayOut)
			require.NotContains(t, err.Error(), "secret")
		}
	})
}

// go-redis returns the connection of these commands to its pool, although replies or messages are still to come.
func TestOneServerGivesNoCallerTheReplyOfAnother(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx, rdb := c.T, c.Context(), oneServer(c.T, c.Client)
		require.ErrorIs(t, rdb.Monitor(ctx, make(chan string)).Err(), slotmesh.ErrUnsupported)
		require.Equal(t, "mine", rdb.Echo(ctx, "mine").Val())

		require.NoError(t, rdb.Do(ctx, "subscribe", "news").Err())
		require.NoError(t, c.Client.Publish(ctx, "news", "theirs").Err())
		require.ErrorIs(t, rdb.Do(ctx, "echo", "mine").Err(), slotmesh.ErrUnsupported)
		require.Equal(t, "mine", rdb.Echo(ctx, "mine").Val())
	})
}

func TestOneServerGetsDeadlinesButNoCancellation(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, key, rdb := c.T, harness.KeyIn(c.NewSlot(), "jobs"), oneServer(c.T, c.Client)
		err := rdb.BLPop(c.Within(time.Second), 0, key).Err()
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, slotmesh.NotExecuted, slotmesh.OutcomeOf(err))

		ctx, cancel := context.WithCancel(c.Context())
		time.AfterFunc(time.Second, cancel)
		time.AfterFunc(5*time.Second, func() { c.Client.RPush(c.Context(), key, "job") })
		require.Equal(t, []string{key, "job"}, rdb.BLPop(ctx, 0, key).Val())
	})
}

func TestOneServerReleasesItsCallsWhenItIsClosed(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		t, ctx, rdb := c.T, c.Context(), oneServer(c.T, c.Client)
		require.NoError(t, rdb.Conn().Do(ctx, "watch", "k").Err())
		time.AfterFunc(time.Second, func() { _ = rdb.Close() })
		require.Error(t, rdb.BLPop(ctx, 0, "jobs").Err())
		require.NoError(t, c.Client.Ping(ctx).Err())
		require.NoError(t, c.Client.Drain(c.Within(5*time.Second))) // would wait for the WATCH
		require.ErrorIs(t, oneServer(t, c.Client).Ping(ctx).Err(), redis.ErrClosed)
	})
}

func TestRedisOptionsHaveNoCredentials(t *testing.T) {
	harness.Config{Password: "secret"}.Embedded(t, func(c *harness.Cluster) {
		require.NotContains(c.T, fmt.Sprintf("%+v", c.Client.RedisOptions()), "secret")
		require.NoError(c.T, oneServer(c.T, c.Client).Set(c.Context(), "k", "v", 0).Err())
	})
}

// Programs with redigo call Send and Flush, and never read the replies.
func TestOneServerRunsCommandsThatNobodyReads(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		key := harness.KeyIn(c.NewSlot(), "n")
		conn, err := c.Connect(func(o *slotmesh.Options) { o.Protocol = 2 }).RedisOptions().Dialer(c.Context(), "", "")
		require.NoError(c.T, err)
		send := func() {
			for range 50 {
				_, err := fmt.Fprintf(conn, "*2\r\n$4\r\nINCR\r\n$%d\r\n%s\r\n", len(key), key)
				require.NoError(c.T, err)
			}
		}
		send()
		c.Eventually("the commands have run", func() bool { return c.Value(key) == "50" })
		send()
		require.NoError(c.T, conn.Close())
		require.Equal(c.T, "100", c.Value(key))
	})
}
