package topology

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
)

func TestOneNodeIsQueriedWhileNothingChanges(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster, tracker *Tracker) {
		for range 20 {
			before := c.count("slots")
			require.NoError(t, tracker.Refresh(t.Context()))
			require.Equal(t, 1, c.count("slots")-before)
		}
	})
}

// A change that only one node reports is ignored, because that node is out of date or cut off from the others.
func TestLoneNodeDoesNotChangeTheMap(t *testing.T) {
	for behind := range 5 {
		inBubble(t, 5, func(t *testing.T, c *cluster, tracker *Tracker) {
			same := []int{0, 1, 2, 3, 4}
			maps := map[int][]int{0: same, 1: same, 2: same, 3: same, 4: same}
			maps[behind] = []int{1, 1, 1, 1, 1}
			c.report(maps)
			for range 20 {
				require.NoError(t, tracker.Refresh(t.Context()))
				require.Equal(t, same, c.masters(tracker.Load()))
			}
		})
	}
}

func TestMajorityChangesTheMap(t *testing.T) {
	inBubble(t, 5, func(t *testing.T, c *cluster, tracker *Tracker) {
		changed := []int{1, 1, 2, 3, 4}
		c.report(map[int][]int{0: {0, 1, 2, 3, 4}, 1: changed, 2: changed, 3: {0, 1, 2, 3, 4}, 4: changed})
		for range 100 { // repeat, because a refresh misses the change if the first node that it queries is outdated
			require.NoError(t, tracker.Refresh(t.Context()))
			if c.masters(tracker.Load())[0] == 1 {
				break
			}
		}
		require.Equal(t, changed, c.masters(tracker.Load()))
	})
}

// A MOVED reply names a new master for a slot. Only one node answers the refresh, and it names the old master. So each
// master has one vote, and the master with the higher config epoch must get the slot.
func TestGreaterConfigEpochWinsWithoutMajority(t *testing.T) {
	for _, tc := range []struct {
		name string
		// `moved` is the config epoch of the new master, which the MOVED reply names. `opponent` is the config epoch
		// of the old master. The value 0 means that the master claims no slot.
		moved, opponent int
		want            int
	}{
		{"the MOVED is newer", 9, 3, 1},
		{"the MOVED is older", 3, 9, 0},
		{"the target of the MOVED claims nothing", 0, 3, 0},
		{"only the target of the MOVED claims the slot", 3, 0, 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			inBubble(t, 2, func(t *testing.T, c *cluster, tracker *Tracker) {
				slot := c.slot(0)
				all := fmt.Sprintf("%d-%d", 0, hashtag.Slots-1)
				for node, epoch := range []int{tc.opponent, tc.moved} {
					if epoch > 0 {
						c.claim(node, epoch, all)
					} else {
						c.claim(node, 1, "")
					}
				}
				c.report(map[int][]int{0: {0, 1}}) // the other node replies with LOADING
				require.True(t, tracker.Moved(slot, c.addrs[1], tracker.Load()))
				require.NoError(t, tracker.Refresh(t.Context()))
				require.Equal(t, c.addrs[tc.want], tracker.Load().Master(slot))
			})
		})
	}
}

// A MOVED reply has told the Tracker that a slot has a new master. The two masters that took part in the move confirm
// this, but most nodes still report the old master. The Tracker must believe the two masters, and keep the new master
// despite the majority.
func TestMajorityDoesNotUndoARecentMoved(t *testing.T) {
	for range 10 {
		inBubble(t, 10, func(t *testing.T, c *cluster, tracker *Tracker) {
			slot := c.slot(0)
			old, changed := []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, []int{1, 1, 2, 3, 4, 5, 6, 7, 8, 9}
			c.report(map[int][]int{0: changed, 1: changed, 2: old, 3: old, 4: old, 5: old, 6: old, 7: old, 8: old, 9: old})
			c.claim(0, 1, "")
			c.claim(1, 11, fmt.Sprintf("0-%d", 2*hashtag.Slots/10-1))
			require.True(t, tracker.Moved(slot, c.addrs[1], tracker.Load()))
			for range 3 {
				require.NoError(t, tracker.Refresh(t.Context()))
				require.Equal(t, c.addrs[1], tracker.Load().Master(slot))
			}
		})
	}
}

func TestSeedThatIsBehindIsOutvoted(t *testing.T) {
	for behind := range 3 {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(3)
			maps := map[int][]int{0: {0, 1, 2}, 1: {0, 1, 2}, 2: {0, 1, 2}}
			maps[behind] = []int{2, 2, 2}
			c.report(maps)
			opts := c.options()
			opts.Seeds = c.addrs
			c.run(t, opts, func(t *testing.T, c *cluster, tracker *Tracker) {
				require.Equal(t, []int{0, 1, 2}, c.masters(tracker.Load()))
			})
		})
	}
}

func TestMastersAddressChangesOnlyWithTheMajority(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster, tracker *Tracker) {
		const other = "10.0.0.9:7000"
		reportsOther := func(cmd redis.Cmder) error {
			reply := c.slots(c.all())
			reply[0].([]any)[2].([]any)[0] = "10.0.0.9"
			cmd.(*redis.SliceCmd).SetVal(reply)
			return nil
		}
		c.answers[c.addrs[2]] = reportsOther
		for range 50 {
			require.NoError(t, tracker.Refresh(t.Context()))
			require.Equal(t, c.addrs[0], tracker.Load().Master(0))
		}
		c.answers[c.addrs[0]], c.answers[c.addrs[1]], c.answers[other] = reportsOther, reportsOther, reportsOther
		require.NoError(t, tracker.Refresh(t.Context()))
		require.Equal(t, other, tracker.Load().Master(0))
	})
}
