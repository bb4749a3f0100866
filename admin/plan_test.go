//go:build integration

package admin_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// A world is all that a plan can change. Nodes are named by their addresses.
type world struct {
	owners  [hashtag.Slots]string
	masters map[string]string // the master of each member, or "" for a master
	keys    int64
	backups []string
}

func observe(b *bed, backups string) *world {
	w := &world{masters: map[string]string{}}
	manifests, _ := fs.Glob(os.DirFS(backups), "*/manifest.json")
	for _, name := range manifests {
		w.backups = append(w.backups, filepath.Join(backups, filepath.Dir(name)))
	}
	h, err := b.Admin.Health(b.Context())
	if err != nil {
		require.ErrorContains(b, err, "belongs to no cluster")
		return w
	}
	for _, n := range h.Nodes {
		if w.masters[n.Addr] = ""; n.MasterID != "" {
			w.masters[n.Addr] = h.Nodes[slices.IndexFunc(h.Nodes, func(m admin.Node) bool { return m.ID == n.MasterID })].Addr
		} else if n.Error == "" {
			w.keys += b.Do(n.Addr, "DBSIZE").(int64)
		}
		for _, slot := range slotset.Expand(n.Slots) {
			w.owners[slot] = n.Addr
		}
	}
	return w
}

// follow changes w as a reader of the printed step expects. It fails the test if it does not know the wording.
func (w *world) follow(b *bed, step string) {
	var m []string
	is := func(pattern string) bool {
		pattern = strings.NewReplacer("NODE", `(\S+) \(\w+\)`, "SLOTS", `(?:\d+ )?slots? \(?([\d,-]+)\)?`).Replace(pattern)
		m = regexp.MustCompile("^" + pattern).FindStringSubmatch(step)
		return m != nil
	}
	number := func(text string) int64 { n, _ := strconv.ParseInt(text, 10, 64); return n }
	give := func(slots, from, to string) {
		ranges, err := admin.ParseSlots(slots)
		require.NoError(b, err)
		for _, slot := range slotset.Expand(ranges) {
			require.Equal(b, from, w.owners[slot], step)
			w.owners[slot] = to
		}
	}
	switch {
	case is("make NODE the master of SLOTS"), is("let NODE claim SLOTS"):
		w.masters[m[1]] = ""
		give(m[2], "", m[1])
	case is(`move SLOTS with \d+ keys from NODE to NODE`), is("finish the move of SLOTS from NODE to NODE"):
		give(m[1], m[2], m[3])
	case is("introduce NODE"):
		w.masters[m[1]] = ""
	case is("make NODE a replica of NODE"):
		w.masters[m[1]] = m[2]
	case is("make all nodes forget NODE"):
		delete(w.masters, m[1])
	case is(`let NODE with its (\d+) keys take over`):
		w.keys += number(m[2])
		w.promote(m[1])
	case is("wait until NODE has the data of its master .*, and let it take over"):
		w.promote(m[1])
	case is(`restore (\d+) keys`), is(`copy the functions, and the (\d+) keys`):
		w.keys += number(m[1])
	case is(`delete the (\d+) keys`):
		w.keys -= number(m[1])
	case is("verify the files and write the manifest in (.*)"):
		w.backups = append(w.backups, m[1])
	case is("delete (.*) of "):
		w.backups = slices.DeleteFunc(w.backups, func(dir string) bool { return dir == m[1] })
	case is("(wait until all|copy the libraries|reset |save |check that|compare both|release the)"): // these change nothing in a world
	default:
		require.Fail(b, "unknown step", step)
	}
}

func (w *world) promote(replica string) {
	old := w.masters[replica]
	for slot, owner := range &w.owners {
		if owner == old {
			w.owners[slot] = replica
		}
	}
	if w.masters[replica] = ""; w.masters[old] == "" {
		w.masters[old] = replica
	}
}

func (w *world) String() string {
	slots := map[string]string{}
	for addr := range w.masters {
		slots[addr] = slotset.Format(slotset.Ranges(slotset.Where(func(slot uint16) bool { return w.owners[slot] == addr })))
	}
	return fmt.Sprintf("slots %v\nmasters %v\nkeys %d\nbackups %v", slots, w.masters, w.keys, w.backups)
}

var printedStep = regexp.MustCompile(`(?m)^  \d+\. (.*)$`)

// expect returns the world that the printed plan promises.
func expect(b *bed, backups string, plan *admin.Plan, err error) *world {
	b.Helper()
	require.NoError(b, err)
	w, steps := observe(b, backups), printedStep.FindAllStringSubmatch(plan.String(), -1)
	require.NotEmpty(b, steps)
	for _, step := range steps {
		w.follow(b, step[1])
	}
	return w
}

// asPlanned returns a function that runs a plan, and compares the outcome with the printed plan.
func asPlanned(b *bed, backups string) func(*admin.Plan, error) {
	return func(plan *admin.Plan, err error) {
		b.Helper()
		want := expect(b, backups, plan, err)
		b.Apply(plan, nil)
		require.Equal(b, want.String(), observe(b, backups).String(), plan.String())
	}
}

func TestHeavy_ChangesOfNodesAndSlotsFollowTheirPlans(t *testing.T) {
	integration.Require(t) // slow
	t.Parallel()
	shape{Spares: 4, NodeTimeout: time.Second}.Embedded(t, func(b *bed) {
		ctx, a, run := b.Context(), b.Admin, asPlanned(b, b.TempDir())
		first, replica, second, last := b.Spares[0], b.Spares[1], b.Spares[2], b.Spares[3]
		run(a.Create(ctx, b.Spares[:2], 1))
		b.Options.Addrs = b.Spares[:2]
		b.Fill(testbed.KeysIn(8, 2))
		run(a.AddNode(ctx, second, ""))
		run(a.Reshard(ctx, second, firstSlots(2), keyByKey))
		picked, err := a.PickSlots(ctx, second, 3, nil)
		require.NoError(b, err)
		require.Equal(b, 3, slotset.Count(picked))
		run(a.Reshard(ctx, second, picked, keyByKey))
		run(a.Rebalance(ctx, admin.RebalanceOptions{Weights: map[string]float64{first: hashtag.Slots - 7, second: 7}}))
		b.Open(100, first, second)
		run(a.Fix(ctx, admin.FixOptions{}))
		run(a.AddNode(ctx, last, second))
		run(a.Failover(ctx, replica))
		run(a.RemoveNode(ctx, []string{second, last}, keyByKey))

		b.AwaitReplicas()
		b.Kill(replica)
		b.AwaitHealth(func(h *admin.Health) bool { return testbed.Finds(h, "master-down") })
		require.ErrorContains(b, b.Try(a.ForceFailover(ctx, first, admin.ForceOptions{})), "no election is possible")
		plan, err := a.ForceFailover(ctx, first, admin.ForceOptions{Takeover: true})
		want := expect(b, "", plan, err)
		want.masters[replica] = "" // a dead master cannot learn its new role
		b.Apply(plan, nil)
		require.Equal(b, want.String(), observe(b, "").String())
	})
}

func TestFixSharesSlotsWithoutOwnerAsPlanned(t *testing.T) {
	t.Parallel()
	shape{Masters: 3}.Embedded(t, func(b *bed) {
		before := b.SlotCounts()
		for _, addr := range b.Masters {
			b.Do(addr, "CLUSTER", "DELSLOTSRANGE", 0, 29)
			time.Sleep(time.Second) // a message that is under way could name the old owner again
		}
		asPlanned(b, b.TempDir())(b.Admin.Fix(b.Context(), admin.FixOptions{}))
		require.Equal(b, before[b.Masters[2]]+10, b.SlotCounts()[b.Masters[2]])
	})
}

func TestCopiesOfDataFollowTheirPlans(t *testing.T) {
	t.Parallel()
	shape{Masters: 2}.Embedded(t, func(b *bed) {
		ctx, a, parent, source := b.Context(), b.Admin, b.TempDir(), b.Another(shape{Masters: 1})
		run := asPlanned(b, parent)
		run(a.Restore(ctx, golden, admin.CopyOptions{}))
		for _, name := range []string{"1", "2", "3"} {
			run(a.Backup(ctx, filepath.Join(parent, name), admin.BackupOptions{Compress: name == "2"}))
			time.Sleep(time.Second)
		}
		run(admin.Prune(ctx, parent, admin.Retention{Last: 1}))
		source.Fill([]string{"key:a", "key:b", "other"})
		run(a.Import(ctx, source.ClientOptions(), admin.ImportOptions{Match: "key:*", DeleteExtra: true}))
	})
}

// The steps of Scale cannot name nodes, because the Provisioner has not started them yet.
func TestHeavy_ScaleFollowsItsPlan(t *testing.T) {
	integration.Require(t) // slow
	t.Parallel()
	shape{Masters: 3, Spares: 2}.Embedded(t, func(b *bed) {
		nodes := &spareNodes{free: slices.Clone(b.Spares)}
		plan, err := b.Admin.Scale(b.Context(), 4, admin.ScaleOptions{Provisioner: nodes, Replicas: 1})
		b.Apply(plan, err)
		require.Contains(b, plan.String(), "1. add 1 shards with 1 replicas each, from nodes that are unused or new\n  2. spread the slots evenly\n")
		require.Equal(b, map[string]int{b.Masters[0]: 4096, b.Masters[1]: 4096, b.Masters[2]: 4096, b.Spares[0]: 4096}, b.SlotCounts())
		require.Equal(b, b.Spares[0], observe(b, "").masters[b.Spares[1]])
	})
}
