//go:build integration

package advice_test

import (
	"cmp"
	"context"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
)

// These are the recipes of docs/operating that change data, and that the other tests of this package do not follow.
func TestHeavy_RecipesOfTheManualKeepTheKeys(t *testing.T) {
	runTrials(t, map[string]trial{
		"add, fail over and remove": {shape: testbed.Shape{Masters: 2, Spares: 2}, run: ordinaryChanges},
		"full masters":              {shape: testbed.Shape{Masters: 2, Spares: 1}, run: relieveFullMasters},
		"stray keys":                {shape: single, run: formerMasterWithStrayKeys},
		"disk without room":         {shape: oneShard, run: masterThatCannotSave},
		"appendonly no and yes":     {shape: testbed.Shape{Masters: 1, Replicas: 1, Config: []string{"appendonly yes"}}, run: switchAppendOnlyOffAndOn},
		"append-only files":         {shape: testbed.Shape{Masters: 2, Config: []string{"appendonly yes"}}, run: restoreAppendOnlyFiles},
		"lost keys from a backup":   {shape: single, run: lostKeysFromABackup},
		"import in three steps":     {shape: single, run: moveAnApplication},
		"unfinished restore":        {shape: single, run: unfinishedRestore},
		"lost volume":               {shape: testbed.Shape{Masters: 3, Spares: 1}, run: masterLosesItsVolume(false)},
		"lost volume, early start":  {shape: testbed.Shape{Masters: 3, Spares: 1}, run: masterLosesItsVolume(true)},
		"restart of a lone master":  {shape: single, run: restartWithShutdownSave},
		"appendonly yes":            {shape: testbed.Shape{Masters: 1, Replicas: 1, Config: []string{"appendonly no"}}, run: switchAppendOnlyOn},
		"higher maxmemory":          {shape: testbed.Shape{Masters: 1, Config: []string{"maxmemory 8mb", "maxmemory-policy volatile-lru"}}, run: raiseMaxMemory},
		"order of the copies":       {shape: oneShard, run: newestCopyFirst(func(o *operator) string { return o.section("admin.md#get-lost-keys-back") })},
		"order in the list":         {shape: oneShard, run: newestCopyFirst(func(o *operator) string { return o.Health().Copies })},
	})
}

// section returns the text to which a link in docs/operating/admin.md leads.
func (o *operator) section(link string) string {
	name, anchor, _ := strings.Cut(link, "#")
	page, err := os.ReadFile("../../../docs/operating/" + cmp.Or(name, "admin.md"))
	require.NoError(o, err)
	match := regexp.MustCompile(`(?si)\n#+ ` + strings.ReplaceAll(anchor, "-", " ") + `\n(.*?)\n#`).FindSubmatch(page)
	require.NotNil(o, match, link)
	return string(match[1])
}

// The cluster has run with snapshots only. Its operator follows the link in the advice about a master that returns too early.
func switchAppendOnlyOn(o *operator) {
	check := o.Fill(saved)
	o.AwaitReplicas()
	require.NoError(o, errors.Join(o.save(o.Masters[0]), o.save(o.Replicas[0])))
	link := regexp.MustCompile("`appendonly yes`]\\((.*?)\\)").FindStringSubmatch(o.section("#a-master-is-dead"))
	atAll := func(do func(addr string) error) func() error {
		return func() error { return errors.Join(do(o.Masters[0]), do(o.Replicas[0])) }
	}
	_, err := o.take(o.section(link[1]),
		on(`ops call -yes config set appendonly yes`, atAll(func(addr string) error { return o.send(addr, "CONFIG", "SET", "appendonly", "yes") })),
		on(`aof_rewrite_in_progress:0`, atAll(func(addr string) error { o.awaitFiles(addr); return nil })),
		on(`configuration`, atAll(func(addr string) error { return o.edit(addr, "redis.conf", `\z`, "appendonly yes\n") })))
	require.NoError(o, errors.Join(err, o.start(o.Masters[0])))
	o.AwaitHealth(testbed.IsSound)
	require.Equal(o, "1", o.Info(o.Masters[0])["aof_enabled"])
	check()
}

// The master is full, and has no key that it may evict. After the remedy, it gets such keys, and restarts.
func raiseMaxMemory(o *operator) {
	master, keys := o.Masters[0], testbed.KeysIn(1, 100)
	o.Do(master, "SETRANGE", late[0], 1<<20, 1)
	o.Do(master, "CONFIG", "SET", "maxmemory", 1)
	_, err := o.take(o.remedy("memory"),
		on(`CONFIG SET`, func() error { return o.send(master, "CONFIG", "SET", "maxmemory", "1gb") }),
		on(`in the configuration`, func() error { return o.edit(master, "redis.conf", `\z`, "maxmemory 1gb\n") }))
	require.NoError(o, err)
	for _, key := range keys {
		o.Do(master, "SET", key, strings.Repeat("x", 100_000), "EX", 86400)
	}
	o.shutDown(master)
	require.NoError(o, o.start(master))
	o.AwaitHealth(func(h *admin.Health) bool { return h.Status != admin.Critical })
	require.EqualValues(o, len(keys), o.Client().Exists(o.Context(), keys...).Val())
}

// The snapshot of a replica has older values than its memory. Without other advice, the operator begins with the first copy.
func newestCopyFirst(text func(*operator) string) func(*operator) {
	return func(o *operator) {
		replica := o.Replicas[0]
		for _, key := range saved {
			o.Do(o.Masters[0], "SET", key, "older")
		}
		o.AwaitReplicas()
		require.NoError(o, o.save(replica))
		o.strandReplica()
		o.remedy("replica-link")
		steps := text(o)
		require.NoError(o, errors.Join(o.keepListed(), o.setLogin(replica, testbed.Password)))
		o.AwaitReplicas()
		o.AwaitHealth(testbed.IsSound)
		if regexp.MustCompile("newest data.{0,60} after `?SAVE").MatchString(steps) {
			slices.Reverse(o.copies)
		}
		for _, dir := range o.copies {
			server, addr := o.serve(dir)
			o.importFrom(addr)
			require.NoError(o, server.Close())
		}
		o.RequireKeys(saved)
	}
}

// An ordinary change must also get no advice to keep a copy.
func ordinaryChanges(o *operator) {
	master, replica, check := o.Spares[0], o.Spares[1], o.Fill(slices.Concat(saved, late))
	calmly := func(plan *admin.Plan, err error) {
		o.Helper()
		o.Apply(plan, err)
		require.NotRegexp(o, "copy the data|the copies|SAVE|Backup", plan.String())
	}
	calmly(o.Admin.AddNode(o.Context(), master, ""))
	calmly(o.Admin.AddNode(o.Context(), replica, master))
	calmly(o.Admin.Reshard(o.Context(), master, slot(0), admin.MoveOptions{}))
	calmly(o.Admin.Failover(o.Context(), replica))
	o.AwaitReplicas()
	calmly(o.Admin.Fix(o.Context(), admin.FixOptions{}))
	calmly(o.Admin.RemoveNode(o.Context(), o.Spares, admin.MoveOptions{}))
	check()
}

func relieveFullMasters(o *operator) {
	check := o.Fill(testbed.Keys(50))
	for _, addr := range o.Masters {
		o.Do(addr, "CONFIG", "SET", "maxmemory", 1)
	}
	require.Contains(o, o.remedy("memory"), "Rebalance")
	require.NoError(o, o.add(o.Spares[0], ""))
	o.Apply(o.Admin.Rebalance(o.Context(), admin.RebalanceOptions{Weights: map[string]float64{o.Spares[0]: 0.05}}))
	require.Contains(o, o.SlotCounts(), o.Spares[0])
	check()
}

func formerMasterWithStrayKeys(o *operator) {
	master, former, key := o.Masters[0], o.Spares[0], saved[0]
	require.NoError(o, o.add(former, ""))
	o.Fill(saved)
	o.Open(0, master, former, key)
	for _, addr := range o.nodes {
		o.Do(addr, "CLUSTER", "SETSLOT", 0, "STABLE")
	}
	require.Contains(o, o.remedy("stray-keys"), "SetAsideStrays")
	notes := o.Apply(o.Admin.Fix(o.Context(), admin.FixOptions{SetAsideStrays: true}))
	require.NoError(o, o.add(former, master))
	require.Equal(o, []any{nil, key}, o.Do(master, "MGET", key, notes[0].Key))
}

func masterThatCannotSave(o *operator) {
	master, replica, check := o.Masters[0], o.Replicas[0], o.Fill(saved)
	o.AwaitReplicas()
	o.awaitFiles(master)
	makeRoom := o.FailSaves(master)
	require.ErrorContains(o, o.send(master, "SET", late[0], 1), "MISCONF")
	o.Do(master, "CONFIG", "SET", "stop-writes-on-bgsave-error", "no")
	checkLate := o.Fill(late)
	o.Do(master, "CONFIG", "SET", "stop-writes-on-bgsave-error", "yes")
	makeRoom()
	checkUnsaved := o.Fill(unsaved)

	o.FailSaves(master)
	require.NoError(o, o.backUp())
	o.Apply(o.Admin.Failover(o.Context(), replica))
	o.Options.Addrs = o.Replicas // the old master can exit
	check()
	checkLate()
	checkUnsaved()
}

func switchAppendOnlyOffAndOn(o *operator) {
	master := o.Masters[0]
	o.Fill(saved)
	o.Do(master, "CONFIG", "SET", "appendonly", "no")
	o.Fill(late)
	o.Do(master, "CONFIG", "SET", "appendonly", "yes")
	o.awaitFiles(master)
	require.Equal(o, "ok", o.Info(master)["aof_last_bgrewrite_status"])
	require.NoError(o, o.start(master))
	o.AwaitHealth(testbed.IsSound)
	o.RequireKeys(slices.Concat(saved, late))
}

// Slots have moved, atomically where the servers can, and clients have since changed their keys.
func restoreAppendOnlyFiles(o *operator) {
	from, to := o.Masters[0], o.Masters[1]
	o.Fill(slices.Concat(saved, late))
	o.Apply(o.Admin.Reshard(o.Context(), to, slot(0), admin.MoveOptions{Atomic: true}))
	o.Do(to, "DEL", saved[0])
	o.Do(to, "SET", saved[1], "newer")
	o.AwaitHealth(func(*admin.Health) bool { return o.Info(from).Keys() == int64(len(late)) })
	want := o.served()

	empty := newOperator(o.T, testbed.Shape{Masters: 1, Config: o.Shape.Config})
	var files []string
	for _, addr := range o.Masters {
		o.shutDown(addr)
		require.NoError(o, os.Remove(o.Path(addr, "dump.rdb")))
		text := empty.refusal(empty.Admin.Restore(o.Context(), o.Path(addr, ""), admin.CopyOptions{}))
		require.Contains(o, text, "--appendonly yes --cluster-enabled yes")
		server, at := o.serve(o.Path(addr, ""), "appendonly yes", "cluster-enabled yes")
		files = append(files, o.download(at))
		require.NoError(o, server.Close())
	}
	empty.Apply(empty.Admin.RestoreFiles(o.Context(), files, admin.CopyOptions{}))
	require.Equal(o, want, empty.served())
}

func lostKeysFromABackup(o *operator) {
	backup, master := o.backupOfSaved(), o.Masters[0]
	o.Do(master, "SET", saved[0], "newer")
	require.Contains(o, o.refusal(o.Admin.Restore(o.Context(), backup, admin.CopyOptions{})), "run Restore with Slots")
	plan, err := o.Admin.RestoreWith(o.Context(), []string{backup}, admin.RestoreOptions{Slots: slot(0)})
	require.NoError(o, err)
	plan.Accept("deleted-keys") // FLUSHALL has deleted them
	require.ErrorAs(o, plan.Run(o.Context(), nil), new(*admin.DifferenceError))
	o.RequireKeys(saved[1:])
	require.Equal(o, "newer", o.Do(master, "GET", saved[0]))
}

func moveAnApplication(o *operator) {
	server, addr := o.serve(o.TempDir())
	send := func(args ...any) {
		_, err := server.Do(o.Context(), addr, args...)
		require.NoError(o, err)
	}
	require.Contains(o, o.refusal(o.Admin.Import(o.Context(), source(addr), admin.ImportOptions{})), "no key to copy")

	send("MSET", "kept", 1, "changed", 1, "deleted", 1)
	plan, err := o.Admin.Import(o.Context(), source(addr), admin.ImportOptions{})
	o.Apply(plan, err)
	require.Empty(o, plan.Warnings)
	send("SET", "changed", 2)
	send("DEL", "deleted")
	require.NoError(o, o.backUp())
	o.Apply(o.Admin.Import(o.Context(), source(addr), admin.ImportOptions{Replace: true, DeleteExtra: true}))
	require.Equal(o, o.valuesAt(server, addr), o.served())
}

// The node returns at its address with a new ID. If it does so early, its replica copies it.
func masterLosesItsVolume(early bool) func(*operator) {
	return func(o *operator) {
		master, replica, check := o.Masters[0], o.Spares[0], o.Fill(saved)
		require.NoError(o, errors.Join(o.add(replica, master), o.backUp()))
		id := o.ID(master)
		o.AwaitVoters()
		o.takeStock()
		o.Do(replica, "CONFIG", "SET", "cluster-replica-no-failover", "yes") // Valkey can elect it before it syncs
		o.Kill(master)
		o.wipe(master)
		require.NoError(o, os.Remove(o.Path(master, "nodes.conf")))
		if early {
			require.NoError(o, o.start(master))
			o.AwaitHealth(func(*admin.Health) bool { return o.Info(replica).Keys() == 0 && o.Info(replica).Synced() })
		}
		run := o.Try
		if early {
			run = o.despite("foreign-keys")
		}
		require.NoError(o, run(o.Admin.ForceFailover(o.Context(), replica, admin.ForceOptions{})))
		require.NoError(o, errors.Join(o.start(master), o.add(master, replica)))
		o.Await(func() error { // there is no plan until the cluster has noticed that the ID is gone
			_, err := o.Admin.RemoveNode(o.Context(), []string{id}, admin.MoveOptions{})
			return err
		})
		require.NoError(o, o.remove(id))
		o.heal()
		require.Equal(o, early, len(o.requireRecoverable()) > 0)
		check()
	}
}

func restartWithShutdownSave(o *operator) {
	master, check := o.Masters[0], o.Fill(saved)
	require.Error(o, o.send(master, "SHUTDOWN", "SAVE"), "the server ends without a reply")
	require.NoError(o, o.start(master))
	o.heal()
	check()
}

// The advice needs no copy, because a restore overwrites no key.
func unfinishedRestore(o *operator) {
	backup := o.backupOfSaved()
	ctx, interrupt := context.WithCancel(o.Context())
	defer interrupt()
	plan, err := o.Admin.Restore(ctx, backup, admin.CopyOptions{})
	require.NoError(o, err)
	require.Error(o, plan.Run(ctx, func(p admin.Progress) {
		if p.Done > 0 {
			interrupt()
		}
	}))
	o.Do(o.Masters[0], "SET", saved[0], "a client's value")
	o.follow(o.remedy("unfinished-restore"), "",
		on(`run Restore again`, func() error {
			require.ErrorAs(o, o.Try(o.Admin.Restore(o.Context(), backup, admin.CopyOptions{})), new(*admin.DifferenceError))
			return nil
		}))
	require.False(o, testbed.Finds(o.Health(), "unfinished-restore"))
	o.RequireKeys(saved[1:])
	require.Equal(o, "a client's value", o.Do(o.Masters[0], "GET", saved[0]))
}
