package archive

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// This file judges from a backup whether a shard has lost its keys, before that backup or after it.

// Emptied returns a Lack for each shard that seems to have lost its keys before the backup. The files must come from Fetch,
// and be in dir.
func (m *Manifest) Emptied(ctx context.Context, c *survey.Cluster, dir string) (lacks []Lack) {
	var occupied, slots int
	for _, s := range m.Shards {
		if s.Unread != "" { // its keys were not counted
			return nil
		}
		occupied, slots = occupied+s.occupied, slots+len(expand(s.Slots))
	}
	lacking, previous := m.lacking(), m.previous(dir)
	for _, s := range m.Shards {
		own := expand(s.Slots)
		expected := float64(occupied) * float64(len(own)) / float64(slots)
		if lacking[own[0]] {
			continue
		}
		if had := m.lostSince(ctx, previous, c.ByID[s.MasterID]); had > 0 {
			lacks = append(lacks, Lack{s.Slots, fmt.Sprintf("their master %.8s was flushed or has restarted empty: it has %d keys, and had %d in the backup %q "+
				"(if that is no loss, use Accept %q)", s.MasterID, s.Keys+s.OtherDBKeys, had, filepath.Base(previous.Dir), EmptyShard)})
		} else if unlikelyFew(s.occupied, expected) && !hasKeptItsKeys(ctx, c.ByID[s.MasterID]) {
			lacks = append(lacks, Lack{s.Slots, fmt.Sprintf("their master %.8s seems to have been emptied: %d of them have keys, and the other shards suggest %.0f "+
				`(if your hash tags avoid these slots, use Accept %q)`, s.MasterID, s.occupied, expected, EmptyShard)})
		}
	}
	return lacks
}

// previous returns the newest complete backup of the same cluster beside dir. It has no shards if there is none.
func (m *Manifest) previous(dir string) Stored {
	found, _ := List(filepath.Join(dir, "..")) // a parent that cannot be read shows no loss
	for _, b := range found.Backups {
		if len(b.Lacks) == 0 && sameCluster(b.nodeIDs(), m.nodeIDs()) {
			return b
		}
	}
	return Stored{Manifest: &Manifest{}}
}

// FewestKeys is the number of keys below which their presence or absence proves nothing.
const FewestKeys = 10

// lostSince returns the keys that the master had in an earlier backup, if it seems to have lost them, and otherwise 0. Clients
// can delete any number of keys, so the master must also show the cause.
func (m *Manifest) lostSince(ctx context.Context, earlier Stored, master *survey.Node) int64 {
	i := slices.IndexFunc(earlier.Shards, func(s Shard) bool { return master.Up() && s.MasterID == master.ID })
	if i < 0 {
		return 0
	}
	then := earlier.Shards[i]
	if then.Lasting < FewestKeys || 2*m.KeysAround(then.Slots) >= then.Lasting {
		return 0
	}
	now, err := master.WithCounters(ctx)
	if err != nil {
		return 0
	}
	restartedEmpty := now.Info["run_id"] != then.RunID && now.Info.BeganEmpty()
	if restartedEmpty || then.flushedSince(now.Info) {
		return then.Keys + then.OtherDBKeys
	}
	return 0
}

// flushedSince reports whether a master can have been flushed after the backup. The Info must come from WithCounters.
func (s Shard) flushedSince(master survey.Info) bool {
	if master["run_id"] == s.RunID {
		return master.Flushes() > s.Flushes
	}
	return master.Flushes() > 0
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
	return err == nil && now.Info.Calls("cluster|addslots", "cluster|addslotsrange") > 0 && now.Info.Flushes() == 0
}

// Unharmed returns those of the given slots that cannot have lost their keys since the backup: their master still has
// keys, continues or has reloaded the data from which the backup has saved them, and has not given them away in between.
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
				verdicts[n] = n.Info.Keys() > 0 && (s.livesOnAt(n.Info) || s.wasReloadedAt(ctx, c, n)) && !s.mayHaveReturnedTo(ctx, n)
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

// wasReloadedAt reports whether the master n belongs to the shard of the backup, and has loaded its keys since, as after an
// upgrade. Only files with a replication offset can show that they are older than the backup.
func (s Shard) wasReloadedAt(ctx context.Context, c *survey.Cluster, n *survey.Node) bool {
	older := n.Info["master_replid2"] == s.ReplicationID && n.Info.Int("second_repl_offset") <= s.Offset
	if older || !slices.Contains(c.ShardOf(n), s.MasterID) {
		return false
	}
	now, err := n.WithCounters(ctx)
	return err == nil && now.Info.HasLoadedKeys() && !s.flushedSince(now.Info)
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
