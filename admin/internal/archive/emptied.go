package archive

import (
	"context"
	"fmt"
	"math"

	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// This file judges from a backup whether a shard has lost its keys, before that backup or after it.

// Emptied returns a Lack for each shard that seems to have lost its keys before the backup. The files must come from Fetch.
func (m *Manifest) Emptied(ctx context.Context, c *survey.Cluster) (lacks []Lack) {
	var occupied, slots int
	for _, s := range m.Shards {
		if s.Unread != "" { // its keys were not counted
			return nil
		}
		occupied, slots = occupied+s.occupied, slots+len(expand(s.Slots))
	}
	lacking := m.lacking()
	for _, s := range m.Shards {
		own := expand(s.Slots)
		expected := float64(occupied) * float64(len(own)) / float64(slots)
		if !lacking[own[0]] && unlikelyFew(s.occupied, expected) && !hasKeptItsKeys(ctx, c.ByID[s.MasterID]) {
			lacks = append(lacks, Lack{s.Slots, fmt.Sprintf("their master %.8s seems to have been emptied: %d of them have keys, and the other shards suggest %.0f "+
				`(if your hash tags avoid these slots, use Accept %q)`, s.MasterID, s.occupied, expected, EmptyShard)})
		}
	}
	return lacks
}

// EmptyShard is the name with which an operator says that the shards of Emptied have lost nothing.
const EmptyShard = "empty-shard"

// unlikelyFew reports whether chance cannot explain that a shard has keys in so few slots. It counts slots, because one
// hash tag can have most of the keys. It uses the Chernoff bound, so it needs about 60 occupied slots in three shards.
func unlikelyFew(occupied int, expected float64) bool {
	found := float64(occupied)
	return 2*found < expected && found-expected+found*math.Log(expected/max(1, found)) < math.Log(unlikely)
}

// hasKeptItsKeys reports whether the master is the process that was given its slots, and was never flushed. A master that
// has restarted has its slots from a file.
func hasKeptItsKeys(ctx context.Context, master *survey.Node) bool {
	if !master.Up() {
		return false
	}
	now, err := master.WithCounters(ctx)
	return err == nil && now.Info.Calls("cluster|addslots", "cluster|addslotsrange") > 0 && now.Info.Calls("flushall", "flushdb") == 0
}

// Unharmed returns those of the given slots that cannot have lost their keys since the backup: their master still has
// keys, continues the data from which the backup has saved them, and has not given them away in between.
func (m *Manifest) Unharmed(ctx context.Context, c *survey.Cluster, slots []slotmap.Range) []uint16 {
	unharmed := make([]bool, hashtag.Slots)
	for _, s := range m.Shards {
		verdicts := map[*survey.Node]bool{}
		for _, slot := range expand(s.Slots) {
			n := c.Owner[slot]
			if !n.Up() || !slotset.Contains(slots, slot) {
				continue
			}
			if _, judged := verdicts[n]; !judged {
				verdicts[n] = n.Info.Keys() > 0 && s.livesOnAt(n.Info) && !s.mayHaveReturnedTo(ctx, n)
			}
			unharmed[slot] = verdicts[n]
		}
	}
	return slotset.Where(func(slot uint16) bool { return unharmed[slot] })
}

// livesOnAt reports whether a master is the process that had the shard, or has got all of its writes up to the snapshot.
// A master without replicas takes a new replication ID when its backlog expires.
func (s Shard) livesOnAt(master survey.Info) bool {
	if s.ReplicationID == "" { // a plain file
		return false
	}
	promoted := master["master_replid2"] == s.ReplicationID && master.Int("second_repl_offset") > s.Offset
	return promoted || master["master_replid"] == s.ReplicationID || (s.RunID != "" && master["run_id"] == s.RunID)
}

// mayHaveReturnedTo reports whether a slot can have left the master n, lost its keys elsewhere, and come back. It must then
// have sent keys, and raised its epoch.
func (s Shard) mayHaveReturnedTo(ctx context.Context, n *survey.Node) bool {
	if n.Epoch == s.Epoch {
		return false
	}
	now, err := n.WithCounters(ctx)
	if err != nil {
		return true
	}
	sent := now.Info.Calls("migrate")
	if now.Info["run_id"] == s.RunID {
		sent -= s.Migrates
	}
	for _, job := range n.Jobs {
		if job.Completed && job.From == n.ID {
			return true
		}
	}
	return sent != 0
}
