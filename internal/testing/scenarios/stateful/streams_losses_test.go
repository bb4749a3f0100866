//go:build integration

package stateful_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestLostReplyOfOneStreamIsReportedToItsConsumer(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, s := slotmesh.Idempotent(c.Context()), streamOnEachMaster(c)
		s.add(0, "1-1")
		s.add(2, "3-1")
		c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Key: s.keys[2]}, Kind: clustertest.ResetReply})
		s.requireReply("0:1-1", s.readGroup(ctx, ">", noBlock))

		other := &redis.XReadGroupArgs{Group: "g", Consumer: "other", Streams: append(s.keys[:3:3], ">", ">", ">"), Block: noBlock}
		require.Equal(c.T, redis.Nil, c.Client.XReadGroup(ctx, other).Err())

		s.add(1, "2-1")
		err := s.readGroup(ctx, ">", noBlock).Err()
		require.ErrorContains(c.T, err, "lost the reply")
		require.Equal(c.T, slotmesh.Unknown, slotmesh.OutcomeOf(err))
		s.requireReply("1:2-1", s.readGroup(ctx, ">", noBlock))
	})
}

// readFromEnd begins a blocking XREAD of two streams of one slot, the second of which is missing.
func readFromEnd(c *harness.Cluster) (s streamSet, slot uint16, result <-chan *redis.XStreamSliceCmd) {
	slot = c.NewSlot()
	s = streamSet{c, []string{harness.KeyIn(slot, "old"), harness.KeyIn(slot, "new")}}
	s.add(0, "1-1")
	done := make(chan *redis.XStreamSliceCmd, 1)
	c.Callers.Go(func() { done <- s.read(c.Context(), "$", 30*time.Second) })
	synctest.Wait()
	return s, slot, done
}

func TestRetryOfAReadFromTheEndSkipsNoEntry(t *testing.T) {
	for name, interrupt := range map[string]func(c *harness.Cluster, slot uint16, owner, other string){
		"closed connection": func(c *harness.Cluster, _ uint16, owner, _ string) {
			c.MustDo(owner, "client", "kill", "type", "normal")
		},
		"moved slot": func(c *harness.Cluster, slot uint16, _, other string) { c.MoveSlot(slot, other) },
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				s, slot, result := readFromEnd(c)
				owner, other, _ := c.OwnerAndOthers(slot)
				retry := c.Faults.Hold(clustertest.Selector{Command: "xread"})
				interrupt(c, slot, owner, other)
				time.Sleep(2 * time.Second)
				require.Equal(c.T, 1, retry.Hits())
				s.add(0, "2-1")
				s.add(1, "3-1")
				retry.Release()
				s.requireReply("0:2-1 1:3-1", <-result)
			})
		})
	}
}

func TestReadFromTheEndFailsIfItCannotKnowWhereItWas(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		c.AnswerAll(clustertest.Selector{Command: "xrevrange"}, "NOPERM User app has no permissions to run the 'xrevrange' command")
		s, _, result := readFromEnd(c)
		s.add(0, "2-1")
		s.requireReply("0:2-1", <-result)

		_, slot, result := readFromEnd(c)
		owner, _, _ := c.OwnerAndOthers(slot)
		c.MustDo(owner, "client", "kill", "type", "normal")
		require.ErrorContains(c.T, (<-result).Err(), "could skip entries")
	})
}

func TestReadFromTheEndFollowsAStreamThatHasMoved(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		slot := c.NewSlot()
		s := streamSet{c, []string{harness.KeyIn(slot, "s")}}
		s.add(0, "1-1")
		_, to := c.OpenSlot(slot, 1)
		c.Callers.Go(func() {
			c.Eventually("the read waits at the target", func() bool { return c.HasBlockedClient(to) })
			s.add(0, "2-1")
		})
		s.requireReply("0:2-1", s.read(c.Context(), "$", 0))
	})
}
