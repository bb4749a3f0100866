//go:build integration

package conformance

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// A deployment has a master, one replica and two Sentinels.
type deployment struct {
	name, master, replica string
	sentinels             []string
	failOver              func() error
	kill                  func(addr string) error
}

func TestEmbeddedSentinels(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Config{Replicas: 1, Sentinels: 2})
	failOver := func() error { return c.Promote(t.Context(), c.Addrs()[1]) }
	testSentinels(t, deployment{"mymaster", c.Addrs()[0], c.Addrs()[1], c.Sentinels(), failOver, c.Kill})
}

func TestRealSentinels(t *testing.T) {
	t.Parallel()
	c := realcluster.Start(t, realcluster.Config{Replicas: 1, Sentinels: 2})
	failOver := func() error {
		_, _, err := c.SentinelFailover(testContext(t))
		return err
	}
	testSentinels(t, deployment{realcluster.MasterName, c.Addrs()[0], c.Addrs()[1], c.Sentinels(), failOver, c.Kill})
}

func testSentinels(t *testing.T, d deployment) {
	t.Run("Commands", func(t *testing.T) { testSentinelCommands(t, d) })
	t.Run("Instances", func(t *testing.T) { testSentinelInstances(t, d) })
	t.Run("Failover", func(t *testing.T) { testSentinelFailover(t, d) })
}

func testSentinelCommands(t *testing.T, d deployment) {
	w := dial(t, nil, d.sentinels[0])
	w.run(`
		PING -> +PONG
		GET k -> -ERR unknown command 'GET'...
		SELECT 1 -> -ERR unknown command 'SELECT'...
		CLUSTER SLOTS -> -ERR unknown command 'CLUSTER'...
		PUBLISH news x -> -ERR Only HELLO messages are accepted by Sentinel instances.
		CLIENT SETNAME app -> +OK
		SENTINEL GET-MASTER-ADDR-BY-NAME other -> *-1
		SENTINEL MASTER other -> -ERR No such master with that name
		SENTINEL REPLICAS other -> -ERR No such master with that name
		SENTINEL SENTINELS other -> -ERR No such master with that name
		SENTINEL MASTER -> -ERR wrong number of arguments for 'sentinel|master' command
		SENTINEL NOSUCH -> -ERR unknown subcommand 'NOSUCH'. Try SENTINEL HELP.
		SENTINEL MASTERS -> *1 *40 $4 name ...
		SENTINEL CKQUORUM ` + d.name + ` -> +OK 2 usable Sentinels. Quorum and failover authorization can be reached`)
	w.do("SENTINEL", "GET-MASTER-ADDR-BY-NAME", d.name).mustEqual(array(bulks(strings.Split(d.master, ":")...)...))
	w.do("ROLE").mustEqual(array(bulk("sentinel"), array(bulk(d.name))))
	require.Contains(t, w.do("HELLO").text, strings.Join(bulks("mode", "sentinel", "modules"), "\r\n"))
	info := w.do("INFO").value()
	require.Contains(t, info, "_mode:sentinel\r\n")
	require.Contains(t, info, fmt.Sprintf("master0:name=%s,status=ok,address=%s,slaves=1,sentinels=2\r\n", d.name, d.master))
	require.NotContains(t, info, "# Replication")
}

// instance returns the fields of the only instance in the reply to a subcommand of SENTINEL, and their names in order.
func (w *rawConn) instance(subcommand, name string) (fields map[string]string, names string) {
	lines := strings.Split(w.do("SENTINEL", subcommand, name).text, "\r\n")
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "*") || strings.HasPrefix(line, "$") })
	fields = map[string]string{}
	for pair := range slices.Chunk(lines, 2) {
		fields[pair[0]], names = pair[1], names+pair[0]+" "
	}
	return fields, strings.TrimSpace(names)
}

func testSentinelInstances(t *testing.T, d deployment) {
	const (
		common = "name ip port runid flags link-pending-commands link-refcount last-ping-sent last-ok-ping-reply last-ping-reply " +
			"down-after-milliseconds "
		server = common + "info-refresh role-reported role-reported-time "
	)
	w := dial(t, nil, d.sentinels[0])
	check := func(subcommand, addr, wantNames string, want map[string]string) {
		fields, names := w.instance(subcommand, d.name)
		require.Equal(t, wantNames, names)
		require.Equal(t, addr, net.JoinHostPort(fields["ip"], fields["port"]))
		require.Subset(t, fields, want)
		if subcommand != "SENTINELS" {
			require.Contains(t, dial(t, nil, addr).do("INFO", "server").value(), "run_id:"+fields["runid"]+"\r\n")
		}
	}
	check("MASTER", d.master, server+"config-epoch num-slaves num-other-sentinels quorum failover-timeout parallel-syncs", map[string]string{
		"name": d.name, "flags": "master", "config-epoch": "0", "num-slaves": "1", "num-other-sentinels": "1", "quorum": "2",
	})
	check("REPLICAS", d.replica, server+"master-link-down-time master-link-status master-host master-port slave-priority "+
		"slave-repl-offset replica-announced", map[string]string{
		"name": d.replica, "flags": "slave", "role-reported": "slave", "master-link-status": "ok", "master-link-down-time": "0",
	})
	id := dial(t, nil, d.sentinels[1]).do("SENTINEL", "MYID").value()
	check("SENTINELS", d.sentinels[1], common+"last-hello-message voted-leader voted-leader-epoch", map[string]string{
		"name": id, "runid": id, "flags": "sentinel",
	})
}

func testSentinelFailover(t *testing.T, d deployment) {
	ctx := testContext(t)
	options := func(db int) *redis.FailoverOptions {
		return &redis.FailoverOptions{MasterName: d.name, SentinelAddrs: slices.Clone(d.sentinels), DB: db}
	}
	clients := []redis.UniversalClient{
		redis.NewFailoverClient(options(1)),
		slotmesh.NewFailoverClient(options(2)),
		slotmesh.NewUniversalClient(&redis.UniversalOptions{MasterName: d.name, Addrs: d.sentinels, DB: 3}),
	}
	for _, client := range clients {
		defer client.Close()
		useSeveralSlots(t, client)
	}
	old, idle, events := dial(t, nil, d.master), dial(t, nil, d.replica), dial(t, nil, d.sentinels[0])
	old.ok("SET last write")
	old.run(`WAIT 1 0 -> :1`)
	idle.run(`PING -> +PONG`)
	events.run(`SUBSCRIBE +switch-master -> *3 ...`)
	spaced := strings.NewReplacer(":", " ").Replace

	require.NoError(t, d.failOver())
	events.receive().mustEqual(array(bulks("message", "+switch-master", d.name+" "+spaced(d.master+":"+d.replica))...))
	idle.expectClosed()
	w := dial(t, nil, d.sentinels[0])
	master, _ := w.instance("MASTER", d.name)
	require.Equal(t, d.replica, net.JoinHostPort(master["ip"], master["port"]))
	require.NotEqual(t, "0", master["config-epoch"])

	events.run(`SUBSCRIBE +sdown -> *3 ...`)
	require.NoError(t, d.kill(d.master))
	down := array(bulks("message", "+sdown", fmt.Sprintf("slave %s %s @ %s %s", d.master, spaced(d.master), d.name, spaced(d.replica)))...)
	for events.receive().text != down { // on a busy machine, a real Sentinel may also suspect another node
	}
	replica, _ := w.instance("REPLICAS", d.name)
	require.Equal(t, "s_down,slave,disconnected", replica["flags"])
	for _, client := range clients {
		clustertest.WaitFor(t, "a write on the new master", func() bool { return client.Set(ctx, "d", 1, 0).Err() == nil })
		require.Equal(t, []any{"2", "1"}, client.MGet(ctx, "b", "d").Val())
	}
}
