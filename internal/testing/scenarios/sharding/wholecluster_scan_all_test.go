//go:build integration

package sharding_test

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// scanAll returns how often ScanAll returned each key.
func scanAll(c *harness.Cluster, ctx context.Context, match string, opts ...slotmesh.ScanOption) map[string]int {
	times := make(map[string]int)
	for key, err := range c.Client.ScanAll(ctx, match, opts...) {
		require.NoError(c.T, err)
		times[key]++
	}
	return times
}

func TestScanAllSelectsKeysByPatternAndType(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		require.Empty(c.T, scanAll(c, ctx, ""))
		want := fill(c, 20)
		require.NoError(c.T, c.Client.HSet(ctx, "a hash", "field", 1).Err())
		require.Len(c.T, scanAll(c, ctx, "", slotmesh.WithScanCount(7)), len(want)+1)
		require.Len(c.T, scanAll(c, ctx, "*whole1?"), 30)
		require.Equal(c.T, map[string]int{"a hash": 1}, scanAll(c, ctx, "a*", slotmesh.WithKeyType("hash")))
		require.Empty(c.T, scanAll(c, ctx, "a*", slotmesh.WithKeyType("list")))
		for range c.Client.ScanAll(ctx, "") {
			break
		}
		for key, err := range c.Client.ScanAll(ctx, "", slotmesh.WithScanCount(0)) {
			require.Empty(c.T, key)
			require.ErrorContains(c.T, err, "WithScanCount")
		}
	})
}

func TestScanRateIsLimited(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		fill(c, 100)
		began := time.Now()
		require.Len(c.T, scanAll(c, c.Context(), "", slotmesh.WithScanRate(100)), 300)
		require.Greater(c.T, time.Since(began), 1900*time.Millisecond, "the last page needs no pause after it")
		ended, cancel := context.WithTimeout(c.Context(), time.Second)
		defer cancel()
		var last error
		for _, err := range c.Client.ScanAll(ended, "", slotmesh.WithScanRate(100)) {
			last = err
		}
		require.ErrorIs(c.T, last, context.DeadlineExceeded)
	})
}

func TestScanAllReadsAllMastersAtOnce(t *testing.T) {
	for keys, roundTrips := range map[int]int{30: 1, 3000: 13} { // 11 pages of the largest master, and the check at its end
		t.Run(strconv.Itoa(keys), func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				want := spread(c, keys)
				scanAll(c, c.Context(), "") // opens the connections
				c.SetLatency(10 * time.Millisecond)
				began := time.Now()
				require.NoError(c.T, c.Client.Ping(c.Context()).Err())
				roundTrip := time.Since(began)
				began = time.Now()
				require.Equal(c.T, want, scanAll(c, c.Context(), "", slotmesh.WithScanCount(100)))
				require.LessOrEqual(c.T, time.Since(began), time.Duration(roundTrips)*roundTrip)
			})
		})
	}
}

func TestPageOfScanAllDoesNotGrowWithTheMasters(t *testing.T) {
	harness.Config{Masters: 8}.Embedded(t, func(c *harness.Cluster) {
		want, largest := spread(c, 30_000), 0
		c.Client.AddHook(commandHook(func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
			err := next(ctx, cmd)
			keys, _ := cmd.(*redis.ScanCmd).Val()
			largest = max(largest, len(keys))
			return err
		}))
		for count, page := range map[int]int{100: 800, 5000: 10_000, 20_000: 20_000} {
			largest = 0
			require.Equal(c.T, want, scanAll(c, c.Context(), "", slotmesh.WithScanCount(count)))
			require.InEpsilon(c.T, page, largest, 0.1, "count %d", count)
		}
	})
}

func TestScanAllMissesNoKeyWhateverAHookDoesWithItsPages(t *testing.T) {
	pages := 0
	for name, hook := range map[string]commandHook{
		"repeats each page": func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
			return cmp.Or(next(ctx, cmd), next(ctx, cmd))
		},
		"scans with the same context": func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
			return cmp.Or(next(ctx, redis.NewScanCmd(ctx, nil, "scan", 0, "count", 7)), next(ctx, cmd))
		},
		"replaces the context": func(_ context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
			return next(context.Background(), cmd)
		},
		"replaces some contexts": func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
			pages++
			if pages%3 == 0 {
				ctx = context.Background()
			}
			return next(ctx, cmd)
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				want := spread(c, 1000)
				c.Client.AddHook(hook)
				found := scanAll(c, c.Context(), "", slotmesh.WithScanCount(50))
				requireAllFound(c, want, found)
				if name != "replaces some contexts" {
					require.Equal(c.T, want, found, "no key comes twice")
				}
			})
		})
	}
}

func TestScanAllSendsNothingBetweenItsPagesOrAfterABreak(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		spread(c, 1000)
		scans := c.CountRequests(clustertest.Selector{Command: "scan"})
		for _, err := range c.Client.ScanAll(c.Context(), "", slotmesh.WithScanCount(10)) {
			require.NoError(c.T, err)
			time.Sleep(time.Second)
			break
		}
		time.Sleep(time.Second)
		require.Equal(c.T, len(c.Masters()), scans.Hits())
	})
}

func TestFailureAtOneMasterEndsScanAllAlthoughAnotherHangs(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		spread(c, 100)
		c.AnswerAll(clustertest.Selector{Addr: c.Masters()[2], Command: "scan"}, "ERR out of order")
		defer c.PauseNodes(c.Masters()[0])()
		began, errs := time.Now(), []error(nil)
		for _, err := range c.Client.ScanAll(c.Context(), "") {
			errs = append(errs, err)
		}
		require.Len(c.T, errs, 1)
		require.ErrorContains(c.T, errs[0], "out of order")
		require.Zero(c.T, time.Since(began))
	})
}

func TestSized_ScanAllMissesNoKeyIfTheClusterChangesAfterEveryPage(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		want, client := spread(c, integration.Size(500, 2000)), c.Connect()
		random := rand.New(rand.NewPCG(testseed.First(c.T), 0))
		client.AddHook(commandHook(func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
			defer changeCluster(c, random, len(want))
			return next(ctx, cmd)
		}))
		for range 2 { // the second scan begins with scattered slots
			found := make(map[string]int)
			for key, err := range client.ScanAll(c.T.Context(), "", slotmesh.WithScanCount(len(want)/10)) {
				require.NoError(c.T, err)
				found[key]++
			}
			requireAllFound(c, want, found)
		}
	})
}

// ScanAll must find every key while slots move to another master and back. A plain SCAN would miss some keys.
// In the soak, almost all slots move there and back.
func TestScanAllMissesNoKeyWhileSlotsMove(t *testing.T) {
	slots := 48
	if integration.Soak() {
		slots = hashtag.Slots
	}
	harness.Run(t, func(c *harness.Cluster) {
		var want []batch.Pair
		for i := range slots {
			for n := range 5 {
				want = append(want, batch.Pair{Key: harness.KeyIn(uint16(i*hashtag.Slots/slots), fmt.Sprint("n", n)), Value: "v"})
			}
		}
		_, err := batch.MSet(c.Context(), c.Client, want)
		require.NoError(c.T, err)
		ctx, cancel := context.WithTimeout(c.T.Context(), 30*time.Minute) // only against a hang: real servers need minutes
		defer cancel()
		moved, scans := moveThereAndBack(ctx, c, slots), 0
		for done := false; !done; scans++ {
			select {
			case <-moved:
				done = true // all moves are finished; scan one last time
			default:
			}
			found := scanAll(c, ctx, "", slotmesh.WithScanCount(100))
			for _, pair := range want {
				if found[pair.Key] == 0 {
					require.NoError(c.T, c.Client.Get(ctx, pair.Key).Err(), "the servers have lost the key")
					require.Fail(c.T, "missed a key", "%s, scan %d", pair.Key, scans)
				}
			}
			require.Len(c.T, found, len(want))
		}
		c.T.Logf("%d scans found all %d keys", scans, len(want))
	})
}

// moveThereAndBack moves slots to the next master and back. It closes the returned channel when all slots are back.
//
// It moves the slots of one master at a time, with up to 8 migrations running in parallel. Before it continues with
// the next master, it waits until all nodes know the new owner. Without this wait, two masters could get the same
// config epoch, and Redis 7.0 would then delete keys.
func moveThereAndBack(ctx context.Context, c *harness.Cluster, slots int) <-chan struct{} {
	done, masters := make(chan struct{}), c.Masters()
	c.Callers.Go(func() {
		defer close(done)
		for step := range 2 * len(masters) {
			home, there := step%len(masters), step < len(masters)
			to := masters[home]
			if there {
				to = masters[(home+1)%len(masters)]
			}
			var movers errgroup.Group
			movers.SetLimit(8)
			for i := range slots {
				if i%(slots/len(masters)) < 2 {
					continue // each master keeps two slots, because Redis turns a master without slots into a replica
				}
				if slot := uint16(i * hashtag.Slots / slots); int(slot)*len(masters)/hashtag.Slots == home {
					movers.Go(func() error { return c.Migrate(ctx, slot, to) })
				}
			}
			if err := cmp.Or(movers.Wait(), c.WaitReady()); err != nil && ctx.Err() == nil {
				c.T.Error(err)
				return
			}
		}
	})
	return done
}

// If the migration of a slot is not finished, the keys of the slot are on two
// masters. This state can last for days.
func TestScanReadsBothMastersOfAMovingSlot(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx, slot := c.Context(), c.NewSlot()
		want := map[string]int{}
		for i := range 10 {
			key := harness.KeyIn(slot, fmt.Sprint(i))
			require.NoError(c.T, c.Client.Set(ctx, key, i, 0).Err())
			want[key] = 1
		}
		c.OpenSlot(slot, 4)
		require.Equal(c.T, want, scanAll(c, ctx, ""))
		require.Equal(c.T, want, scanAll(c, ctx, harness.KeyIn(slot, "*")))

		// Repeat the scan with a slot map that has no node IDs. The client then cannot look up the importing master by
		// its ID, and must find it by following a redirect.
		client := c.Connect(func(o *slotmesh.Options) {
			o.ClusterSlots = func(ctx context.Context) ([]redis.ClusterSlot, error) {
				slots, err := c.Client.ClusterSlots(ctx).Result()
				for i := range slots {
					slots[i].Nodes[0].ID = ""
				}
				return slots, err
			}
		})
		keys, _, err := client.Scan(ctx, 0, harness.KeyIn(slot, "*"), 0).Result()
		require.NoError(c.T, err)
		require.Len(c.T, keys, len(want))
	})
}

func TestScanAllMissesNoKeyWhileReplicasTakeOver(t *testing.T) {
	harness.Config{Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		var pairs []batch.Pair
		for i := range 1000 {
			pairs = append(pairs, batch.Pair{Key: fmt.Sprint("k", i)})
		}
		_, err := batch.MSet(ctx, c.Client, pairs)
		require.NoError(c.T, err)
		replicas := slices.DeleteFunc(c.Addrs(), func(addr string) bool { return slices.Contains(c.Masters(), addr) })
		found := map[string]bool{}
		for key, err := range c.Client.ScanAll(ctx, "", slotmesh.WithScanCount(50)) {
			require.NoError(c.T, err)
			if found[key] { // the scan of a new master begins again
				continue
			}
			if found[key] = true; len(found)%300 == 0 {
				require.NoError(c.T, c.Faults.Promote(ctx, replicas[len(found)/300-1]))
			}
		}
		require.Len(c.T, found, len(pairs))
	})
}

func TestCloseEndsAScan(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		fill(c, 100)
		client := c.Connect()
		var last error
		for _, err := range client.ScanAll(c.Context(), "", slotmesh.WithScanCount(10)) {
			last = err
			_ = client.Close()
		}
		require.ErrorIs(c.T, last, slotmesh.ErrClosed)
	})
}

// In the soak there are ten million keys.
func TestScanAllNeedsLittleMemory(t *testing.T) {
	n := 100_000
	if integration.Soak() {
		n = 10_000_000
	}
	harness.NeedMemory(t, 4<<30)
	harness.Real(t, func(c *harness.Cluster) {
		ctx, client := c.T.Context(), c.Connect(c.Direct)
		for key, err := range batch.MSetSeq(ctx, client, numberedPairs(n)) {
			require.NoError(c.T, err, key)
		}
		seen, found, began := make([]bool, n), 0, time.Now()
		heap := heapOf(func() {
			for key, err := range client.ScanAll(ctx, "scan:*") {
				if err != nil {
					c.T.Fatal(err)
				}
				if i, err := strconv.Atoi(strings.TrimPrefix(key, "scan:")); err == nil && !seen[i] {
					seen[i] = true
					found++
				}
			}
		})
		c.T.Logf("%d keys in %v, %d MiB of heap", found, time.Since(began).Round(time.Millisecond), heap>>20)
		require.Equal(c.T, n, found)
		require.Less(c.T, heap, 64<<20)
		require.NoError(c.T, client.FlushAllAsync(ctx).Err()) // freeing the keys can outlast ReadTimeout
		require.Empty(c.T, scanAll(c, ctx, ""))
	})
}

func numberedPairs(n int) iter.Seq[batch.Pair] {
	return func(yield func(batch.Pair) bool) {
		for i := range n {
			if !yield(batch.Pair{Key: fmt.Sprint("scan:", i), Value: "v"}) {
				return
			}
		}
	}
}

// A user whose ACL permits only some keys can scan these keys, even while their
// slot moves.
func TestUserWithFewKeysScansAMovingSlot(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		ctx, slot := c.Context(), c.NewSlot()
		for _, addr := range c.Masters() {
			c.MustDo(addr, "acl", "setuser", "scanner", "reset", "on", ">secret", "+@all", "~*:app:*")
		}
		client := c.Connect(func(o *slotmesh.Options) { o.Username, o.Password = "scanner", "secret" })
		want := map[string]int{}
		for i := range 4 {
			key := harness.KeyIn(slot, fmt.Sprint(":app:", i))
			require.NoError(c.T, c.Client.Set(ctx, key, i, 0).Err())
			want[key] = 1
		}
		c.OpenSlot(slot, 2)
		found := map[string]int{}
		for key, err := range client.ScanAll(ctx, "*:app:*") {
			require.NoError(c.T, err)
			found[key]++
		}
		require.Equal(c.T, want, found)
	})
}

// The migration of the slot was interrupted: the old master is still in the
// state MIGRATING, but the new master is not in the state IMPORTING.
func TestScanOfAStuckSlot(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		ctx, slot := c.Context(), c.NewSlot()
		want := map[string]int{}
		for i := range 4 {
			key := harness.KeyIn(slot, fmt.Sprint(i))
			require.NoError(c.T, c.Client.Set(ctx, key, i, 0).Err())
			want[key] = 1
		}
		from, to := c.OpenSlot(slot, 2)
		c.MustDo(to, "cluster", "setslot", slot, "stable")
		// The new master now has keys of a slot that it neither serves nor imports. Some server versions hide such
		// keys from all clients, so the scan must fail.
		if len(c.MustDo(to, "cluster", "getkeysinslot", slot, len(want)).([]any)) > 0 {
			require.Equal(c.T, want, scanAll(c, ctx, ""))
		} else {
			require.ErrorContains(c.T, c.Client.Scan(ctx, 0, "", 0).Err(), "was aborted")
		}
		c.MustDo(to, "cluster", "setslot", slot, "importing", c.MustDo(from, "cluster", "myid"))
		require.Equal(c.T, want, scanAll(c, ctx, ""))
	})
}
