//go:build integration

package sharding_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

// setNumbered sets n keys, whose names are the prefix and a number.
func setNumbered(c *harness.Cluster, prefix string, n int) {
	pairs := make([]batch.Pair, n)
	for i := range pairs {
		pairs[i] = batch.Pair{Key: fmt.Sprint(prefix, i), Value: "v"}
	}
	_, err := batch.MSet(c.Context(), c.Client, pairs)
	require.NoError(c.T, err)
}

// A commandHook wraps single commands, and no pipelines.
type commandHook func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error

func (commandHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (commandHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (h commandHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { return h(ctx, cmd, next) }
}

// beforeUnlink returns a client that calls f before each UNLINK, with the number of that command.
func beforeUnlink(c *harness.Cluster, f func(n int) error) *slotmesh.Client {
	client, n := c.Connect(), 0
	client.AddHook(commandHook(func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
		if cmd.Name() == "unlink" {
			n++
			if err := f(n); err != nil {
				return err
			}
		}
		return next(ctx, cmd)
	}))
	return client
}

func TestUnlinkAllDeletesWhatScanAllReturns(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, slot := c.Context(), c.NewSlot()
		setNumbered(c, "old:", 300)
		setNumbered(c, "new:", 20)
		setNumbered(c, "old:"+harness.KeyIn(slot, ""), 10)
		require.NoError(c.T, c.Client.HSet(ctx, "old:hash", "field", 1).Err())
		c.OpenSlot(slot, 4)
		unlinks := func(want int64, match string, opts ...slotmesh.ScanOption) {
			n, err := c.Client.UnlinkAll(ctx, match, opts...)
			require.NoError(c.T, err)
			require.Equal(c.T, want, n)
		}
		_, err := c.Client.UnlinkAll(ctx, "")
		require.ErrorContains(c.T, err, "empty pattern")
		_, err = c.Client.UnlinkAll(ctx, "*", slotmesh.WithScanCount(0))
		require.ErrorContains(c.T, err, "WithScanCount")

		unlinks(0, "none:*")
		unlinks(1, "old:*", slotmesh.WithKeyType("hash"))
		unlinks(310, "old:*", slotmesh.WithScanCount(25))
		require.Len(c.T, scanAll(c, ctx, ""), 20)
		unlinks(20, "*")
	})
}

func TestUnlinkAllWithAHookThatPrefixesKeys(t *testing.T) {
	const prefix = "acme:"
	all := []string{"acme:acme:k1", "acme:k1", "acme:k2", "acme:other", "k1", "k2"}
	tests := map[string]struct {
		pattern, strips, keys bool // what the hook changes
		filters               bool // it hides the keys without the prefix
		hides, match          string
		deleted               []string
		fails                 bool
	}{
		"both ways":            {pattern: true, strips: true, keys: true, match: "k*", deleted: all[1:3]},
		"both ways, all keys":  {pattern: true, strips: true, keys: true, match: "*", deleted: all[:4]},
		"only in requests":     {pattern: true, keys: true, match: "k*", deleted: all[1:3]},
		"only in keys":         {keys: true, match: "acme:k*", deleted: all[1:3]},
		"keys of others":       {keys: true, match: "k*", fails: true},
		"only in the pattern":  {pattern: true, match: "k*", deleted: all[1:3]},
		"hides a key":          {pattern: true, keys: true, hides: all[0], match: "*", deleted: all[1:4]},
		"strips and hides":     {pattern: true, strips: true, keys: true, hides: all[1], match: "k*", deleted: all[2:3]},
		"filters the result":   {strips: true, keys: true, filters: true, match: "*k2", deleted: all[2:3]},
		"does not know UNLINK": {pattern: true, strips: true, match: "k*", fails: true},
	}
	for name, p := range tests {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				ctx, client := c.Context(), c.Connect()
				for _, key := range all {
					require.NoError(c.T, c.Client.Set(ctx, key, "v", 0).Err())
				}
				client.AddHook(commandHook(func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
					args := cmd.Args()
					scan, isScan := cmd.(*redis.ScanCmd)
					for i := range args {
						if (isScan && p.pattern && i == 3) || (!isScan && p.keys && i > 0) {
							args[i] = prefix + args[i].(string)
						}
					}
					err := next(ctx, cmd)
					if isScan {
						keys, cursor := scan.Val()
						keys = slices.DeleteFunc(keys, func(key string) bool { return key == p.hides || (p.filters && !strings.HasPrefix(key, prefix)) })
						for i := 0; p.strips && i < len(keys); i++ {
							keys[i] = strings.TrimPrefix(keys[i], prefix)
						}
						scan.SetVal(keys, cursor)
					}
					return err
				}))
				n, err := client.UnlinkAll(ctx, p.match)
				require.Equal(c.T, p.fails, err != nil, err)
				require.EqualValues(c.T, len(p.deleted), n)
				left := slices.Collect(maps.Keys(scanAll(c, ctx, "")))
				require.ElementsMatch(c.T, all, append(left, p.deleted...))
			})
		})
	}
}

func TestUnlinkAllGoesOnThroughMovesFailoversAndLostReplies(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		ctx, slot := c.Context(), c.NewSlot()
		setNumbered(c, "old:", 1000)
		setNumbered(c, "old:"+harness.KeyIn(slot, ""), 10)
		setNumbered(c, "new:", 100)
		masters := c.Masters()
		replicas := slices.DeleteFunc(c.Addrs(), func(addr string) bool { return slices.Contains(masters, addr) })
		lost := 0
		client := beforeUnlink(c, func(n int) error {
			switch n {
			case 1:
				_, second, _ := c.OwnerAndOthers(slot)
				c.MoveSlot(slot, second)
			case 2:
				lost = int(c.Client.DBSize(ctx).Val())
				c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "unlink"}, Kind: clustertest.ResetReply})
			case 3:
				lost -= int(c.Client.DBSize(ctx).Val())
				return errors.Join(c.Faults.Kill(masters[0]), c.Faults.Promote(ctx, replicas[0]))
			case 10:
				return c.Faults.Promote(ctx, replicas[1])
			}
			return nil
		})
		n, err := client.UnlinkAll(ctx, "old:*", slotmesh.WithScanCount(50))
		require.NoError(c.T, err)
		require.Less(c.T, int(n), 1010, "a deletion without a reply is not confirmed")
		require.GreaterOrEqual(c.T, int(n), 1010-lost)
		require.Empty(c.T, scanAll(c, ctx, "old:*"))
		require.Len(c.T, scanAll(c, ctx, ""), 100)
	})
}

func TestFailedUnlinkAllReturnsTheConfirmedCount(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		setNumbered(c, "old:", 300)
		refusal := c.AnswerAll(clustertest.Selector{Addr: c.Masters()[1], Command: "unlink"}, "NOPERM no")
		n, err := c.Client.UnlinkAll(c.Context(), "old:*")
		require.ErrorContains(c.T, err, "NOPERM")
		require.Positive(c.T, n)
		left := c.Client.DBSize(c.Context()).Val()
		require.Equal(c.T, 300-left, n)
		refusal.Remove()

		ctx, cancel := context.WithCancel(c.Context())
		defer cancel()
		n, err = beforeUnlink(c, func(n int) error {
			if n == 3 {
				cancel()
			}
			return nil
		}).UnlinkAll(ctx, "old:*", slotmesh.WithScanCount(10))
		require.ErrorIs(c.T, err, context.Canceled)
		require.Positive(c.T, n)
		require.Equal(c.T, left-n, c.Client.DBSize(c.Context()).Val())
	})
}

func TestUnlinkAllThatHasRunInPartIsNotSafeToRetry(t *testing.T) {
	for name, losesReplies := range map[string]bool{"confirmed": false, "unconfirmed": true} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				setNumbered(c, "old:", 300)
				client := beforeUnlink(c, func(n int) error {
					for _, master := range c.Masters() {
						if n == 1 && losesReplies {
							c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Addr: master, Command: "unlink"}, Kind: clustertest.ResetReply})
						} else if n == 2 {
							c.AnswerAll(clustertest.Selector{Addr: master, Command: "unlink"}, "CLUSTERDOWN The cluster is down")
						}
					}
					return nil
				})
				_, err := client.UnlinkAll(c.Context(), "old:*", slotmesh.WithScanCount(10))
				require.ErrorContains(c.T, err, "CLUSTERDOWN")
				require.Less(c.T, c.Client.DBSize(c.Context()).Val(), int64(300))
				require.Equal(c.T, slotmesh.Unknown, slotmesh.OutcomeOf(err))
				require.False(c.T, slotmesh.SafeToRetry(err))
			})
		})
	}
}

// A cursor of Kvrocks skips a key if the last key of its page is gone.
func TestUnlinkAllKeepsTheKeysOfAPageUntilItsCursorIsUsed(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		setNumbered(c, "old:", 300)
		client, checked := c.Connect(), 0
		var last []string
		client.AddHook(commandHook(func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
			scan, isScan := cmd.(*redis.ScanCmd)
			if !isScan {
				return next(ctx, cmd)
			}
			for _, key := range last {
				require.EqualValues(c.T, 1, c.Client.Exists(c.Context(), key).Val())
				checked++
			}
			err := next(ctx, cmd)
			last, _ = scan.Val()
			return err
		}))
		n, err := client.UnlinkAll(c.Context(), "old:*", slotmesh.WithScanCount(10))
		require.NoError(c.T, err)
		require.EqualValues(c.T, 300, n)
		require.Positive(c.T, checked)
	})
}

// Whether "b" or "7" lies between "a" and the first byte of "ü" depends on the server's processor.
func TestUnlinkAllLeavesARangeOutsideASCIIToTheServer(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, slot := c.Context(), c.NewSlot()
		prefix := harness.KeyIn(slot, "")
		all, pattern := []string{prefix + "bob", prefix + "7"}, prefix+"[a-ü]*"
		require.NoError(c.T, c.Client.MSet(ctx, all[0], 1, all[1], 1).Err())
		matching := c.Client.Keys(ctx, pattern).Val()
		require.Len(c.T, matching, 1)
		_, err := c.Client.UnlinkAll(ctx, pattern)
		require.NoError(c.T, err)
		require.ElementsMatch(c.T, all, append(c.Client.Keys(ctx, prefix+"*").Val(), matching...))

		c.OpenSlot(slot, 0)
		n, err := c.Client.UnlinkAll(ctx, pattern)
		require.ErrorContains(c.T, err, "outside ASCII")
		require.Zero(c.T, n)
	})
}

// unlinkAll deletes the first of the keys, and the keys of the other groups that end in the same way.
func (c *caller) unlinkAll(ctx context.Context, keys []*trackedKey, _ []batch.Option) {
	suffix := keys[0].name[strings.Index(keys[0].name, "model:"):]
	_, err := c.client.UnlinkAll(ctx, "*"+suffix, slotmesh.WithScanCount(50+c.random.IntN(200)))
	deletion := report{request: delRequest, outcome: routing.Done, twice: true, at: time.Now()}
	if err != nil {
		deletion.outcome = routing.Unknown
	}
	c.met.add("UnlinkAll "+deletion.outcome.String(), 1)
	byKey := make(map[*trackedKey][]report)
	for _, k := range c.all() {
		if strings.HasSuffix(k.name, suffix) {
			byKey[k] = []report{deletion}
		}
	}
	c.teach(byKey, false)
}
