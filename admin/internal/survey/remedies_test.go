package survey

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin/internal/advice"
)

const linkDown = "master_link_down_since_seconds"

// shardWith returns a cluster of one master, and of a replica with ten keys for each Info. The clocks of the replicas show 1,000 s,
// and they have last heard from the master at 900.5 s.
func shardWith(t *testing.T, masterFlags string, replicas ...Info) (c *Cluster, master *Node) {
	var nodes []*Node
	for i, change := range replicas {
		id := string(rune('r' + i))
		view, self, err := ParseView("m 127.0.0.1:1@2 " + masterFlags + " - 0 900500 1 connected 0-16383\n" + id + " 127.0.0.1:3@4 myself,slave m 0 0 1 connected")
		require.NoError(t, err)
		info := Info{"server_time_usec": "1000000000", "uptime_in_seconds": "500", "db0": "keys=10"}
		maps.Copy(info, change)
		nodes, master = append(nodes, &Node{Entry: self, Addr: id, View: view, Info: info}), &Node{Entry: view["m"], View: view}
	}
	return NewCluster(append(nodes, master)), master
}

func TestAdviceAboutADeadMasterBeginsWithTheBetterCopy(t *testing.T) {
	const (
		promote   = "SAVE.* ForceFailover with Takeover for r .* only then start the master"
		start     = "SAVE.* start the master, .* ForceFailover with Takeover for r "
		elsewhere = "SAVE.* start the master at another address"
	)
	for name, row := range map[string]struct {
		flags    string
		replicas []Info
		want     string
	}{
		"the link ended with the master":  {"master,fail", []Info{{linkDown: "100"}}, promote},
		"the server has rounded":          {"master,fail", []Info{{linkDown: "101"}}, promote},
		"the master outlived the link":    {"master,fail", []Info{{linkDown: "102"}}, start},
		"the master hangs":                {"master,fail", []Info{{"master_link_status": "up"}}, promote},
		"the replica has restarted":       {"master,fail", []Info{{linkDown: "-1"}}, start},
		"drops, and append-only files":    {"master,fail", []Info{{linkDown: "100", errorsField: "1", "aof_enabled": "1"}}, start},
		"drops, and only snapshots":       {"master,fail", []Info{{linkDown: "100", errorsField: "1"}}, promote},
		"no drops, and append-only files": {"master,fail", []Info{{linkDown: "100", "aof_enabled": "1"}}, promote},
		"the replica is empty":            {"master,fail", []Info{{linkDown: "100", "db0": "keys=0"}}, `^\(1\) if the master hangs.* copy the master's data files, and start`},
		"the replica follows a stranger":  {"master,noaddr", []Info{{"master_link_status": "up"}}, elsewhere},
		"the stranger has refused it":     {"master,noaddr", []Info{{linkDown: "100"}}, promote},
		"the cluster has not noticed":     {"master", []Info{{linkDown: "100"}}, "do not start it"},
		"the second replica is further":   {"master,fail", []Info{{linkDown: "100"}, {linkDown: "100", "slave_repl_offset": "9"}}, "each of r .* and s .* Takeover for s "},
		"the further replica was cut off": {"master,fail", []Info{{linkDown: "100"}, {linkDown: "200", "slave_repl_offset": "9"}}, promote},
	} {
		c, master := shardWith(t, row.flags, row.replicas...)
		master.Err = errors.New("no answer")
		assert.Regexp(t, row.want, c.AdviseSilent(master), name)
	}
}

func TestDeadTargetOfAMoveDoesNotStartWithItsOpenSlots(t *testing.T) {
	c, master := shardWith(t, "master,fail", Info{linkDown: "100"})
	master.Err = errors.New("no answer")
	require.NotContains(t, c.AdviseSilent(master), "square brackets")

	source := &Node{Entry: &Entry{ID: "s", Flags: []string{"master"}, Migrating: map[uint16]string{0: master.ID}}}
	require.Regexp(t, "ForceFailover.* copy its data files.* square brackets.* start the node", NewCluster(append(c.Nodes, source)).AdviseSilent(master))
}

func TestOnlyAReplicaThatCannotConnectIsToldToKeepItsKeys(t *testing.T) {
	advise := func(ofReplica, ofMaster Info) string {
		c, master := shardWith(t, "master", ofReplica)
		master.Info = Info{"uptime_in_seconds": "3", "db0": "keys=10", "master_replid": "new"}
		maps.Copy(master.Info, ofMaster)
		return c.AdviseLink(c.ByID["r"])
	}
	for _, stuck := range []Info{{linkDown: "3"}, {linkDown: "-1"}, {"master_link_status": "up", "master_last_io_seconds_ago": "3"}} {
		assert.Regexp(t, "SAVE.* masterauth", advise(stuck, nil), "%v", stuck)
	}
	for _, ordinary := range [][2]Info{
		{{linkDown: "2"}, nil},
		{{linkDown: "-1", "uptime_in_seconds": "2"}, nil},
		{{linkDown: "100"}, {"uptime_in_seconds": "2"}},
		{{"master_link_status": "up", "master_last_io_seconds_ago": "3", "master_replid": "new"}, nil},
		{{linkDown: "100", "db0": "keys=10,expires=2"}, {"connected_slaves": "1", "db0": "keys=8,expires=0"}},
		{{linkDown: "1"}, {"connected_slaves": "1", "db0": "keys=9"}}, // the master has not restarted
		{{linkDown: "100"}, {"connected_slaves": "1"}},
	} {
		assert.NotRegexp(t, "SAVE|masterauth", advise(ordinary[0], ordinary[1]), "%v", ordinary)
	}
	for _, keys := range [][2]string{{"keys=10", "keys=9"}, {"keys=10,expires=10", "keys=0"}} {
		assert.Regexp(t, "at once .*SAVE", advise(Info{linkDown: "2", "db0": keys[0]}, Info{"connected_slaves": "1", "db0": keys[1]}), "%v", keys)
	}
	assert.Regexp(t, "^if the master has crashed.*SAVE", advise(Info{linkDown: "100"}, Info{"loading": "1"}))
	empty := advise(Info{linkDown: "1", "db0": "keys=0"}, nil)
	assert.True(t, strings.HasSuffix(empty, advice.CheckLogin) && !strings.Contains(empty, "SAVE"), empty)
}

func TestReplicaOfADeadMasterGetsNoFullSync(t *testing.T) {
	c, master := shardWith(t, "master,fail", Info{linkDown: "100"})
	master.Err = errors.New("no answer")
	replica := c.ByID["r"]
	for _, text := range []string{c.AdviseLink(replica), (&Gap{Replica: replica, Master: master}).Remedy()} {
		assert.Regexp(t, "^follow the remedy for its master", text)
	}
}

func TestOnlyAFailedMasterThatClaimsTheSlotsOfAnotherIsCutOff(t *testing.T) {
	cutOff := func(flags, slots, loading string) []*Node {
		lines := "old 127.0.0.1:1@2 %s - 0 0 1 connected 0-9\nnew 127.0.0.1:3@4 %s - 0 0 2 connected " + slots
		own, old, err1 := ParseView(fmt.Sprintf(lines, "myself,master", "master"))
		view, successor, err2 := ParseView(fmt.Sprintf(lines, flags, "myself,master"))
		require.NoError(t, errors.Join(err1, err2))
		return NewCluster([]*Node{{Entry: old, View: own, Info: Info{"db0": "keys=1", "loading": loading}}, {Entry: successor, View: view}}).CutOff()
	}
	assert.Len(t, cutOff("master,fail", "0-9", "0"), 1)
	assert.Empty(t, cutOff("master", "0-9", "0"), "a planned failover")
	assert.Empty(t, cutOff("master,fail", "10-19", "0"), "it has not been replaced")
	assert.Empty(t, cutOff("master,fail", "0-9", "1"), "it returns after a failover")
}

func TestOnlyANodeThatMayBeRunningIsToldToSave(t *testing.T) {
	for _, err := range []error{os.ErrDeadlineExceeded, syscall.EHOSTUNREACH, syscall.ENETUNREACH} {
		assert.Contains(t, (&Node{Err: err}).AdviseStart(), "SAVE", err)
	}
	assert.NotContains(t, (&Node{Err: syscall.ECONNREFUSED}).AdviseStart(), "SAVE")
}

func TestOnlyAReplicaWithOtherDataIsNotIncluded(t *testing.T) {
	replica := func(change Info) *Node {
		n := &Node{Info: Info{"master_replid": "a", "slave_repl_offset": "5", "db0": "keys=5"}}
		maps.Copy(n.Info, change)
		return n
	}
	assert.True(t, replica(nil).Includes(replica(Info{"slave_repl_offset": "4"})))
	for _, other := range []Info{{"master_replid": "b"}, {"slave_repl_offset": "6"}, {"db0": "keys=6"}} {
		assert.False(t, replica(nil).Includes(replica(other)), "%v", other)
	}
}

func TestReplicaThatWaitsForAnOrdinarySyncHasNoOnlyCopy(t *testing.T) {
	mayOutlive := func(ofMaster Info) bool {
		c, master := shardWith(t, "master", Info{linkDown: "100"})
		master.Info = Info{"uptime_in_seconds": "50", "connected_slaves": "1", "db0": "keys=10"}
		maps.Copy(master.Info, ofMaster)
		return c.MayOutlive(c.ByID["r"])
	}
	assert.False(t, mayOutlive(nil))
	assert.True(t, mayOutlive(Info{"connected_slaves": "0"}))
	assert.True(t, mayOutlive(Info{"db0": "keys=9"}))
}
