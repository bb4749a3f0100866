//go:build integration

package advice_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// A state is what has happened to one shard.
type state struct {
	master   string // dead, wiped (dead, and its data files are gone), restarted or emptied
	replica  string // current, behind, restarted, down or foreign
	settings string
	majority bool // the cluster can elect a replica
}

// statesOfCI has each kind of master and of replica, and gets each advice. The soak crosses all.
var statesOfCI = []state{
	{"dead", "current", "defaults", false},
	{"dead", "current", "deploy.md", true},
	{"dead", "behind", "deploy.md", false},
	{"dead", "restarted", "defaults", true},
	{"dead", "foreign", "deploy.md", false},
	{"dead", "down", "defaults", true},
	{"wiped", "restarted", "deploy.md", false},
	{"restarted", "current", "defaults", true},
	{"emptied", "behind", "no persistence", false},
	{"emptied", "down", "deploy.md", true},
}

func TestHeavy_OperatorWhoFollowsHealthCanRecoverEachKey(t *testing.T) {
	t.Parallel()
	configs := settings(t)
	configs["no persistence"] = nil
	for _, master := range []string{"dead", "wiped", "restarted", "emptied"} {
		for _, replica := range []string{"current", "behind", "restarted", "down", "foreign"} {
			for name, config := range configs {
				for _, majority := range []bool{true, false} {
					if s := (state{master, replica, name, majority}); integration.Soak() || slices.Contains(statesOfCI, s) {
						t.Run(fmt.Sprintf("master %s,replica %s,%s,majority %t", master, replica, name, majority), func(t *testing.T) {
							t.Parallel()
							s.run(t, config)
						})
					}
				}
			}
		}
	}
}

// The keys of the first shard, in the order in which they are written.
var (
	saved   = keysOf(0) // are in a snapshot of the master
	unsaved = keysOf(1) // have reached the replica, but no snapshot
	late    = keysOf(2) // are in a later snapshot, and have not reached the replica
)

func keysOf(slot int) []string { return testbed.KeysIn(slot+1, 3)[3*slot:] }

func (s state) run(t *testing.T, config []string) {
	shape := testbed.Shape{Masters: 2, Spares: 2, Config: config}
	if s.majority {
		shape.Masters = 3
	}
	o := newOperator(t, shape)
	s.stage(o, o.Masters[0], o.Spares[0])
	o.heal()
	rescued := o.requireRecoverable()

	// Where the better copy is known, the advice also has the order that needs no import.
	switch {
	case s.replica == "current" && s.masterIsDown():
		require.Empty(t, rescued)
	case s.master == "dead" && !s.majority:
		for _, key := range late {
			require.NotContains(t, rescued, key)
		}
	}
}

func (s state) masterIsDown() bool { return s.master == "dead" || s.master == "wiped" }

func (s state) stage(o *operator, master, replica string) {
	o.Apply(o.Admin.AddNode(o.Context(), replica, master))
	o.AwaitVoters() // an open handshake would bring a stranger into the cluster
	o.Fill(saved)
	require.NoError(o, o.save(master))
	o.Fill(unsaved)
	o.AwaitReplicas()
	o.awaitFiles(replica)

	switch s.replica {
	case "behind":
		o.cutOff(replica)
		o.awaitPongAfterLinkLoss(replica, master)
	case "restarted", "down":
		o.shutDown(replica)
	}
	if s.replica != "current" && s.replica != "foreign" {
		o.diverge(master)
	}
	id := o.ID(master)
	o.Kill(master)
	seeds := append(slices.Clone(o.Masters[1:]), replica)
	if s.replica == "foreign" {
		o.takeAddress(id, replica, o.Spares[1])
	}
	if !s.masterIsDown() {
		// A replica that can connect syncs before anybody can give advice.
		require.NoError(o, o.setLogin(replica, "wrong"))
		o.moveNode(id, master)
		seeds = append(seeds, master)
	}
	o.Options.Addrs = seeds
	o.Admin = o.NewAdmin(o.Options)

	if s.master == "wiped" || s.master == "emptied" {
		o.wipe(o.home[id])
	}
	if !s.masterIsDown() {
		require.NoError(o, o.start(master))
	}
	if s.replica == "restarted" {
		require.NoError(o, o.start(replica))
	}
	if !s.majority && !s.masterIsDown() {
		o.Kill(o.Masters[1])
	}
	if !s.majority || s.masterIsDown() || s.replica == "foreign" { // Valkey marks a master without an address as failed
		o.noticeFailuresSoon()
	}
}

// cutOff ends the link of a replica, and keeps it from logging in again.
func (o *operator) cutOff(replica string) {
	require.NoError(o, o.setLogin(replica, "wrong"))
	o.Do(replica, "CLIENT", "KILL", "TYPE", "master")
}

// awaitPongAfterLinkLoss waits until the replica knows that its master has outlived their link.
func (o *operator) awaitPongAfterLinkLoss(replica, master string) {
	lost := o.Info(replica).Int("server_time_usec") / 1e3
	o.Await(func() error {
		view, _, err := survey.ParseView(fmt.Sprint(o.Do(replica, "CLUSTER", "NODES")))
		if err == nil && view[o.ID(master)].LastPong < lost+3000 {
			return errors.New("no pong")
		}
		return err
	})
}

// diverge gives a master and a replica that is cut off keys that the other lacks, so that a sync in either direction loses some.
func (o *operator) diverge(master string) {
	for i := range late {
		o.Do(master, "DEL", unsaved[i])
		o.Do(master, "SET", late[i], late[i])
	}
	require.NoError(o, o.save(master))
}

// takeAddress starts the new node `stranger` as a cluster of its own at the address of a dead master, and waits until the
// replica has synced with it. The files of the master get the stranger's address.
func (o *operator) takeAddress(masterID, replica, stranger string) {
	addr, key := o.home[masterID], keysOf(3)[0]
	o.Do(stranger, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	o.Await(func() error { return o.send(stranger, "SET", key, key) })
	require.NoError(o, o.save(stranger))
	o.Do(stranger, "CLUSTER", "SAVECONFIG")
	o.Do(replica, "CONFIG", "SET", "cluster-replica-no-failover", "yes") // Valkey can elect it before it syncs
	o.moveNode(masterID, stranger)
	require.NoError(o, o.start(addr))
	o.Await(func() error {
		if keys := o.Do(replica, "KEYS", "*").([]any); len(keys) != 1 {
			return fmt.Errorf("the replica has %v", keys)
		}
		return nil
	})
}

// moveNode stops the node with the given ID and the server at addr, and swaps their files. It does nothing if both are the same.
func (o *operator) moveNode(id, addr string) {
	old, parked := o.home[id], o.TempDir()
	if old == addr {
		return
	}
	o.Kill(old, addr)
	for _, name := range []string{"nodes.conf", "dump.rdb", "appendonlydir"} {
		for _, move := range [][2]string{{o.Path(old, name), parked + "/" + name}, {o.Path(addr, name), o.Path(old, name)}, {parked + "/" + name, o.Path(addr, name)}} {
			if err := os.Rename(move[0], move[1]); !errors.Is(err, os.ErrNotExist) {
				require.NoError(o, err)
			}
		}
	}
	o.home[id] = addr
	o.nodes = append(slices.DeleteFunc(o.nodes, func(node string) bool { return node == old || node == addr }), addr)
}

// wipe deletes the data files of a node that has stopped.
func (o *operator) wipe(addr string) {
	require.NoError(o, errors.Join(os.RemoveAll(o.Path(addr, "dump.rdb")), os.RemoveAll(o.Path(addr, "appendonlydir"))))
}

// noticeFailuresSoon shortens the node timeout, which is long so that a busy machine starts no failover while a test sets its stage.
func (o *operator) noticeFailuresSoon() {
	for _, addr := range o.running() {
		o.Do(addr, "CONFIG", "SET", "cluster-node-timeout", 2000)
	}
	for _, addr := range o.nodes {
		require.NoError(o, o.edit(addr, "redis.conf", `cluster-node-timeout .*`, "cluster-node-timeout 2000"))
	}
}

// awaitFailure waits until the cluster has noticed that a master is down.
func (o *operator) awaitFailure() {
	o.noticeFailuresSoon()
	o.AwaitHealth(func(h *admin.Health) bool { return testbed.Finds(h, "master-down") })
}
