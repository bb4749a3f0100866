//go:build integration

package stateful_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

const noBlock time.Duration = -1

// streamSet is a list of streams that have the consumer group "g".
type streamSet struct {
	c    *harness.Cluster
	keys []string
}

func newStreams(c *harness.Cluster, keys ...string) streamSet {
	for _, key := range keys {
		require.NoError(c.T, c.Client.XGroupCreateMkStream(c.Context(), key, "g", "0").Err())
	}
	return streamSet{c, keys}
}

// streamOnEachMaster puts stream i on master i.
func streamOnEachMaster(c *harness.Cluster) streamSet {
	return newStreams(c, harness.KeyOn(0, "s"), harness.KeyOn(1, "s"), harness.KeyOn(2, "s"))
}

func (s streamSet) add(i int, ids ...string) {
	for _, id := range ids {
		assert.NoError(s.c.T, s.c.Client.XAdd(s.c.Context(), &redis.XAddArgs{Stream: s.keys[i], ID: id, Values: []string{"f", "v"}}).Err())
	}
}

func (s streamSet) addAfter(d time.Duration, i int, ids ...string) {
	s.c.Callers.Go(func() {
		time.Sleep(d)
		s.add(i, ids...)
	})
}

func (s streamSet) read(ctx context.Context, id string, block time.Duration) *redis.XStreamSliceCmd {
	return s.c.Client.XRead(ctx, &redis.XReadArgs{Streams: s.keys, ID: id, Block: block})
}

func (s streamSet) readGroup(ctx context.Context, id string, block time.Duration) *redis.XStreamSliceCmd {
	streams := slices.Concat(s.keys, slices.Repeat([]string{id}, len(s.keys)))
	return s.c.Client.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "g", Consumer: "c", Streams: streams, Count: 10, Block: block})
}

// requireReply compares a reply with a text such as "0:1-1,1-2 2:", which has the position and the IDs of each stream.
func (s streamSet) requireReply(want string, cmd *redis.XStreamSliceCmd) {
	s.c.T.Helper()
	require.NoError(s.c.T, cmd.Err())
	var got []string
	for _, stream := range cmd.Val() {
		var ids []string
		for _, entry := range stream.Messages {
			ids = append(ids, entry.ID)
		}
		got = append(got, fmt.Sprint(slices.Index(s.keys, stream.Stream), ":", strings.Join(ids, ",")))
	}
	require.Equal(s.c.T, want, strings.Join(got, " "))
}

func TestStreamsInSeveralSlotsGiveTheBytesOfOneServer(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		for _, protocol := range []int{2, 3} {
			client := c.Connect(func(o *slotmesh.Options) { o.Protocol = protocol })
			// run returns the replies with the names A, B and C in place of the keys, which all have the same length.
			run := func(tags ...string) (replies []string) {
				var keys, keyAndName []string
				for i, tag := range tags {
					keys = append(keys, fmt.Sprintf("{%s}%d:%d", tag, protocol, i))
					keyAndName = append(keyAndName, keys[i], "ABC"[i:i+1])
				}
				s := newStreams(c, keys...)
				s.add(0, "1-1", "1-2", "1-3")
				s.add(2, "3-1", "3-2", "3-3")
				for _, line := range []string{
					"XREAD COUNT 2 STREAMS C B A 3-2 0 0",
					"xread streams A B A 1-2 0 1-1",
					"xread streams A B C $ $ $",
					"xread block 0 streams A C $ 3-2",
					"xread block 20 streams A B 1-3 0",
					"xread block -1 streams A B 0 0",
					"xread count many streams A B 0 0",
					"xreadgroup group g block count 1 streams A B C > > >",
					"xreadgroup group g block block 0 streams A B C 0 0 0",
					"xreadgroup group g other block 0 streams A B 0 0",
					"xreadgroup group g other noack streams C A > >",
					"xreadgroup group g other streams A B C > > >",
					"xreadgroup group g other block 0 streams A B $ $",
					"xreadgroup group none other block 0 streams B A > >",
				} {
					var args []any
					for word := range strings.FieldsSeq(line) {
						if i := slices.Index(keyAndName, word); i >= 0 {
							word = keyAndName[i-1]
						}
						args = append(args, word)
					}
					reply, err := client.DoRaw(ctx, args...).Result()
					require.NoError(c.T, err, line)
					replies = append(replies, line+": "+strings.NewReplacer(keyAndName...).Replace(string(reply)))
				}
				return replies
			}
			require.Equal(c.T, run("x", "x", "x"), run("a", "b", "c"), "RESP%d", protocol)
		}
	})
}

func TestStreamsAreReadAtTheirPlaceInAPipeline(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, s := c.Context(), streamOnEachMaster(c)
		pipe := c.Client.Pipeline()
		pipe.XAdd(ctx, &redis.XAddArgs{Stream: s.keys[1], ID: "1-1", Values: []string{"f", "v"}})
		read := pipe.XRead(ctx, &redis.XReadArgs{Streams: s.keys, ID: "0", Block: noBlock})
		pipe.Del(ctx, s.keys[1])
		_, err := pipe.Exec(ctx)
		require.NoError(c.T, err)
		s.requireReply("1:1-1", read)
	})
}

func TestStreamsNeedOneSlotInATransactionOrWithALimitOnTheWholeReply(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, s := c.Context(), streamOnEachMaster(c)
		err := c.Client.XRead(ctx, &redis.XReadArgs{Streams: s.keys, ID: "0", MaxCount: 1}).Err()
		harness.RequireOutcome(c.T, err, slotmesh.ErrCrossSlot, routing.NotExecuted)
		require.ErrorContains(c.T, err, "maxcount")
		_, err = c.Client.TxPipelined(ctx, func(p redis.Pipeliner) error {
			return p.XRead(ctx, &redis.XReadArgs{Streams: s.keys, ID: "0"}).Err()
		})
		harness.RequireOutcome(c.T, err, slotmesh.ErrCrossSlot, routing.NotExecuted)
		require.Empty(c.T, c.Requests("xread"))
	})
}

func TestReadFromTheEndFindsEachLaterEntry(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		s := streamOnEachMaster(c)
		s.keys = append(s.keys, "absent")
		s.add(0, "1-1")
		for i := range s.keys {
			began := time.Now()
			s.addAfter(time.Second, i, "5-1", "5-2")
			s.requireReply(fmt.Sprint(i, ":5-1,5-2"), s.read(c.Context(), "$", 0))
			require.LessOrEqual(c.T, time.Since(began), time.Second+50*time.Millisecond)
		}
	})
}

func TestIdleConsumerPollsOnlyStreamsInSeveralSlots(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		idle := func(s streamSet) (commands int) {
			reads, began := c.CountRequests(clustertest.Selector{Command: "xreadgroup"}), time.Now()
			defer reads.Remove()
			require.Equal(c.T, redis.Nil, s.readGroup(context.Background(), ">", 10*time.Second).Err())
			require.InDelta(c.T, 10*time.Second, time.Since(began), float64(100*time.Millisecond))
			return reads.Hits()
		}
		require.Equal(c.T, 1, idle(newStreams(c, "{tag}a", "{tag}b")))
		require.InDelta(c.T, 3*20*10, idle(streamOnEachMaster(c)), 3*10, "20 commands a second for each stream")
	})
}

func TestEntriesHideTheErrorOfAnotherStream(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		s := streamOnEachMaster(c)
		s.keys = append([]string{"absent"}, s.keys...)
		s.add(2, "1-1")
		s.requireReply("2:1-1", s.readGroup(c.Context(), ">", 0))
		require.True(c.T, redis.HasErrorPrefix(s.readGroup(c.Context(), ">", 0).Err(), "NOGROUP"))
	})
}

func TestCancelledReadOfStreams(t *testing.T) {
	// slowly runs the test with a context that ends while a poll waits for the last stream.
	slowly := func(name string, hasEntries bool, delay time.Duration, test func(context.Context, streamSet)) {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				s := streamOnEachMaster(c)
				if hasEntries {
					s.add(0, "1-1")
					s.add(2, "3-1")
				}
				c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Key: s.keys[2]}, Delay: delay})
				test(c.Within(10*time.Millisecond), s)
			})
		})
	}
	slowly("returns the entries that it has taken", true, 3*time.Second, func(ctx context.Context, s streamSet) {
		s.requireReply("0:1-1 2:3-1", s.readGroup(ctx, ">", 0))
	})
	slowly("is not executed if it has taken none", false, 50*time.Millisecond, func(ctx context.Context, s streamSet) {
		harness.RequireOutcome(s.c.T, s.readGroup(ctx, ">", 0).Err(), context.DeadlineExceeded, routing.NotExecuted)
	})
	slowly("is unknown if a reply stays away", false, 10*time.Second, func(ctx context.Context, s streamSet) {
		harness.RequireOutcome(s.c.T, s.readGroup(ctx, ">", 0).Err(), context.DeadlineExceeded, routing.Unknown)
	})
	slowly("does not wait without a group", false, 50*time.Millisecond, func(ctx context.Context, s streamSet) {
		began := time.Now()
		require.ErrorIs(s.c.T, s.read(ctx, "0", 0).Err(), context.DeadlineExceeded)
		require.Equal(s.c.T, 10*time.Millisecond, time.Since(began))
	})
}

func TestReplyOfStreamsThatDoesNotFitItsCommandIsNotSafeToRetry(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		s := streamOnEachMaster(c)
		s.add(0, "1-1")
		err := c.Client.Process(c.Context(), redis.NewIntCmd(c.Context(), "xreadgroup", "group", "g", "c", "streams", s.keys[0], s.keys[1], ">", ">"))
		require.Error(c.T, err)
		require.False(c.T, slotmesh.SafeToRetry(err))
	})
}

func TestCloseEndsAReadOfStreams(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		s := streamOnEachMaster(c)
		time.AfterFunc(time.Second, func() { _ = c.Client.Close() })
		require.ErrorIs(c.T, s.readGroup(c.Context(), ">", 0).Err(), redis.ErrClosed)
	})
}

func TestLostReplyIsReportedBeforeOtherErrorsOfStreams(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		s := streamOnEachMaster(c)
		s.add(2, "1-1")
		require.NoError(c.T, c.Client.Del(c.Context(), s.keys[1]).Err())
		c.AnswerErrors(clustertest.Selector{Command: "xreadgroup", Key: s.keys[0]}, harness.Loading)
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "xreadgroup", Key: s.keys[2]}, Kind: clustertest.ResetReply})
		harness.RequireUnknown(c.T, s.readGroup(slotmesh.Idempotent(c.Context()), ">", 0).Err())
		s.requireReply("0: 2:1-1", s.readGroup(c.Context(), "0", noBlock))
	})
}

func TestHeavy_UnavailableShardStopsNoOtherStreamAndIsNotEmpty(t *testing.T) {
	for _, outage := range harness.Outages {
		t.Run(outage.Name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				ctx, s, master := context.Background(), streamOnEachMaster(c), c.Masters()[0]
				require.NoError(c.T, outage.Begin(c, master))
				s.add(1, "1-1")
				began := time.Now()
				s.requireReply("1:1-1", s.readGroup(ctx, ">", 0))
				require.LessOrEqual(c.T, time.Since(began), 5*time.Second, "a silent master delays one poll by the read timeout")
				if time.Since(began) == 5*time.Second {
					require.ErrorContains(c.T, s.readGroup(ctx, ">", 0).Err(), "lost the reply")
				}

				began = time.Now()
				s.addAfter(time.Second, 2, "2-1")
				s.requireReply("2:2-1", s.readGroup(ctx, ">", 0))
				require.LessOrEqual(c.T, time.Since(began), time.Second+50*time.Millisecond)

				for _, block := range []time.Duration{noBlock, time.Millisecond, 0} {
					require.ErrorIs(c.T, s.readGroup(ctx, ">", block).Err(), routing.ErrCircuitOpen)
					require.ErrorIs(c.T, s.readGroup(ctx, "9-9", block).Err(), routing.ErrCircuitOpen, "an empty history")
					require.ErrorIs(c.T, s.read(ctx, "$", block).Err(), routing.ErrCircuitOpen)
				}
				err := s.readGroup(c.Within(time.Minute), ">", 0).Err()
				harness.RequireOutcome(c.T, err, context.DeadlineExceeded, routing.NotExecuted)
				require.ErrorIs(c.T, err, routing.ErrCircuitOpen)
			})
		})
	}
}

func TestReadOfStreamsOutlastsAFailover(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		s, master := streamOnEachMaster(c), c.Masters()[0]
		replica := c.Faults.Replicas(master)[0]
		s.add(0, "1-1")
		require.NoError(c.T, c.Kill(master))
		time.Sleep(time.Millisecond) // a poll that is sent before the client sees the end of the connection is Unknown
		c.Callers.Go(func() {
			time.Sleep(2 * time.Second)
			assert.NoError(c.T, c.Promote(c.Context(), replica))
		})
		s.requireReply("0:1-1", s.readGroup(context.Background(), ">", 100*time.Millisecond))
	})
}

func TestBacklogInOneStreamDoesNotHideTheMissingGroupOfAnother(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		t, ctx, client := c.T, c.Context(), c.Client
		busy, other := harness.KeyOn(0, "backlog"), harness.KeyOn(1, "without group")
		require.NoError(t, client.XGroupCreateMkStream(ctx, busy, "g", "0").Err())
		for _, stream := range []string{busy, busy, busy, other} {
			require.NoError(t, client.XAdd(ctx, &redis.XAddArgs{Stream: stream, Values: []any{"a", 1}}).Err())
		}
		read := func() ([]redis.XStream, error) {
			return client.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "g", Consumer: "c", Streams: []string{busy, other, ">", ">"}, Count: 1, Block: time.Second}).Result()
		}
		requireStreams := func(n int) {
			found, err := read()
			require.NoError(t, err)
			require.Len(t, found, n)
		}
		requireStreams(1)
		_, err := read()
		require.True(t, redis.HasErrorPrefix(err, "NOGROUP"), err)
		require.EqualValues(t, 1, client.XPending(ctx, busy, "g").Val().Count, "the failed call has taken nothing")

		requireStreams(1) // a consumer that ignores the error still gets the backlog
		require.NoError(t, client.XGroupCreate(ctx, other, "g", "0").Err())
		requireStreams(2)
	})
}
