//go:build integration && !race

package admin_test

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
	"github.com/slotmesh/slotmesh/slotmap"
)

// The source of a move gets a planned failover at a random moment. The target is distant, and the other masters are a
// majority without it, so the replica can be elected before it hears of a handover. Each move must keep all keys, or fail
// and name the slots. No client changes the keys, because a move cannot see a lost write.
func TestHeavy_LedgerOfPlannedFailoversOfTheSource(t *testing.T) {
	t.Parallel()
	const masters = 5
	want := 2
	if integration.Soak() {
		want = 100
	}
	random := rand.New(rand.NewPCG(testseed.First(t), 0))
	isOld := !realcluster.ServerVersion(t).AtLeast(realcluster.Redis(7, 2), realcluster.Valkey(7, 2))
	var elections, losses int
	for clusters := 0; elections < want && !t.Failed(); clusters++ {
		require.Less(t, clusters, want+3, "the replicas are not elected")
		t.Run("cluster", func(t *testing.T) {
			s := story{bed: shape{Spares: 2 * masters}.Real(t), random: random}
			bus := s.RelayBus(20 * time.Millisecond)
			s.Masters, s.Replicas = s.Spares[:masters], s.Spares[masters:]
			s.Apply(s.Admin.Create(t.Context(), s.Spares, 1))
			s.AwaitVoters()
			// Each node is promoted once, because Redis allows no second election within four node timeouts.
			for turn, replica := range slices.Concat(s.Replicas, s.Masters) {
				source, target := s.masterOf(replica), s.masterOf(s.Masters[(turn+1)%masters])
				if isOld { // the failover of a former target can lose slots of an earlier move (redis/redis#12564)
					target = s.Masters[0]
				}
				if source == replica || source == target || elections == want {
					continue
				}
				if n := s.node(func(n admin.Node) bool { return n.Addr == replica }); n.Error != "" {
					require.True(t, s.hangsInReplicaCycle(replica, source), n.Error)
					t.Log("a former master hangs:", n.Error)
					continue
				}
				bus.SetDistant(s.ID(target))
				first := uint16(turn%masters*(16384/masters) + 100*(1+turn/masters))
				lost := s.moveBesideFailover(slotmap.Range{First: first, Last: first + 23}, target, replica)
				if lost {
					losses++
				}
				if s.masterOf(replica) == replica {
					elections++
				}
				if lost && isOld {
					return // the target's replica keeps the lost keys, so later moves would refuse that shard
				}
			}
		})
	}
	t.Logf("%d failovers, of which %d have deleted keys", elections, losses)
}

// hangsInReplicaCycle reports whether a bug of the server explains why a replica is silent. A stale message can make a former master
// take its new master for its replica. From Redis 8.4, the search for its master then goes round in a circle. Only the log shows
// that, because the node can hang before it saves its view.
func (s *story) hangsInReplicaCycle(replica, master string) bool {
	log, err := os.ReadFile(s.Path(replica, "log"))
	require.NoError(s, err)
	return realcluster.ServerVersion(s.T).AtLeast(realcluster.Redis(8, 4)) &&
		strings.Contains(string(log), "Ignore stale message from "+s.ID(master))
}

// moveBesideFailover moves the slots, and promotes the replica at a random moment. It reports whether keys are lost.
func (s *story) moveBesideFailover(slots slotmap.Range, target, replica string) (lost bool) {
	keysOf := func(slot uint16) []string {
		return []string{testbed.Key(int(slot), 0), testbed.Key(int(slot), 1), testbed.Key(int(slot), 2)}
	}
	ranges := []slotmap.Range{slots}
	var keys []string
	for _, slot := range slotset.Expand(ranges) {
		keys = append(keys, keysOf(slot)...)
	}
	s.Fill(keys)
	s.AwaitReplicas()

	server := s.Info(target) // a failover during an atomic migration can crash Redis
	opts := admin.MoveOptions{Atomic: server.IsValkey() && server.MovesAtomically() && s.random.IntN(4) == 0}
	argument, requests, span := s.openings(slotset.Count(ranges), opts)
	var failover sync.WaitGroup
	pause := time.Duration(s.random.Int64N(int64(span)))
	a := s.Before(1+s.random.Int64N(int64(requests)), argument, func() {
		failover.Go(func() {
			time.Sleep(pause)
			_, err := s.Server(replica).Do(s.Context(), replica, "CLUSTER", "FAILOVER")
			assert.NoError(s, err)
			for end := time.Now().Add(6 * time.Second); time.Now().Before(end) && s.Info(replica)["role"] != "master"; {
				time.Sleep(20 * time.Millisecond)
			}
		})
	})
	defer a.Close()
	err := s.Try(a.Reshard(s.Context(), target, ranges, opts))
	failover.Wait()
	if err != nil {
		s.Logf("atomic %t: %v", opts.Atomic, err)
		s.Apply(s.fixBrokenMove(admin.MoveOptions{}))
	}
	s.AwaitHealth(func(h *admin.Health) bool { return !testbed.Finds(h, "disagreement", "uncovered", "replica-link") })

	client := s.Client()
	defer client.Close()
	var lacking []uint16
	for _, slot := range slotset.Expand(ranges) {
		found, err := client.Exists(s.Context(), keysOf(slot)...).Result()
		require.NoError(s, err)
		if int(found) < len(keysOf(slot)) {
			lacking = append(lacking, slot)
		}
	}
	if len(lacking) == 0 {
		require.True(s, err == nil || opts.Atomic, "no key is lost: %v", err) // after an atomic migration, the replica can still have them
		return false
	}
	require.ErrorIs(s, err, admin.ErrDataAtRisk, "%v are lost", lacking)
	var named []uint16
	for _, match := range namedSlots.FindAllStringSubmatch(err.Error(), -1) {
		ranges, _ := admin.ParseSlots(match[1])
		named = append(named, slotset.Expand(ranges)...)
	}
	require.Subset(s, named, lacking)
	return true
}

// openings describes the requests with which a move of so many slots begins its steps, and about how long a step takes.
func (s *story) openings(slots int, opts admin.MoveOptions) (argument string, requests int, span time.Duration) {
	switch {
	case opts.Atomic:
		return "MIGRATESLOTS", 2, 200 * time.Millisecond
	case runsValkey(s.bed):
		return "MIGRATING", slots, 60 * time.Millisecond
	}
	return "MIGRATING", slots / 4, 60 * time.Millisecond
}
