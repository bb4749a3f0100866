package admin_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/clustertest"
)

const pointer = "(1) keep the copies that Health lists; (2) "

// rowOf returns the line of a node in the list of copies, or "".
func rowOf(h *admin.Health, addr string) string {
	for line := range strings.Lines(h.Copies) {
		if strings.HasPrefix(line, "  "+addr+" ") {
			return line
		}
	}
	return ""
}

func TestHealthListsTheCopiesOfAllShardsOnceBeforeItsFindings(t *testing.T) {
	shape{Masters: 6, Replicas: 1}.Embedded(t, func(b *bed) {
		b.Fill(testbed.Keys(200))
		require.Empty(b, b.AwaitHealth(func(h *admin.Health) bool { return h.Status == admin.OK }).Copies)
		b.Kill(b.Masters[1:]...)
		h := b.AwaitHealth(func(h *admin.Health) bool {
			return testbed.Finds(h, "master-down") && !testbed.Finds(h, "master-unreachable")
		})
		require.Empty(b, rowOf(h, b.Masters[0])+rowOf(h, b.Replicas[0]))
		for i := 1; i < len(b.Masters); i++ {
			require.Contains(b, rowOf(h, b.Replicas[i]), "is running: ")
			require.Regexp(b, "may be running: .*dump.rdb", rowOf(h, b.Masters[i]))
		}
		require.True(b, strings.HasPrefix(h.String(), "status: critical\n"+h.Copies+"\ncritical: "), h.String())
		require.Regexp(b, `\n  remedy: \(1\) keep the copies that Health lists\n +\(2\) .*\n +\(3\) `, h.String())
		for _, f := range h.Findings {
			require.Equal(b, f.Code == "master-down", strings.HasPrefix(f.Remedy, pointer), "%s: %s", f.Code, f.Remedy)
			require.NotRegexp(b, "\n|send it SAVE", f.Remedy)
		}
		state := request(admin.Handler(b.Admin, admin.HandlerOptions{}), "GET", "state").Body.String()
		require.Regexp(b, `"copies":"first keep[^"]*run ops import.*ops health lists\\n\(2\)`, state)
	})
}

// SAVE would block the master until the cluster replaces it.
func TestMasterThatOnlyHealthCannotReachGetsBackgroundSave(t *testing.T) {
	shape{Masters: 2, Replicas: 1}.Embedded(t, func(b *bed) {
		b.Fill(testbed.Keys(20))
		o := b.Options
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == b.Masters[0] {
				return nil, os.ErrDeadlineExceeded
			}
			return b.Options.Dialer(ctx, network, addr)
		}
		h := mustHealth(b, b.NewAdmin(o))
		require.Contains(b, rowOf(h, b.Masters[0]), "BGSAVE instead")
		require.Contains(b, rowOf(h, b.Replicas[0]), "is running: ")
		require.NotContains(b, h.String(), "keep the copies", "no remedy destroys anything yet")
	})
}

func TestFailedMasterThatStillHasItsSlotsGetsBackgroundSave(t *testing.T) {
	shape{Masters: 3}.Embedded(t, func(b *bed) {
		master := b.Masters[0]
		for _, other := range b.Masters[1:] {
			require.NoError(b, b.Server(master).(*clustertest.Cluster).Cut(master, other))
		}
		h := b.AwaitHealth(func(h *admin.Health) bool { return strings.Contains(h.String(), "marked as FAIL") })
		require.Regexp(b, "is running, .*BGSAVE instead", rowOf(h, master))
	})
}

func TestListNamesTheFilesOfAReplicaWithOtherData(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 1, Replicas: 1, Config: []string{"dbfilename other.rdb", "appendonly yes"}}.Real(t)
	replica := b.Replicas[0]
	b.Fill(testbed.Keys(3))
	b.EmptyReplica(replica)
	h := b.AwaitHealth(func(h *admin.Health) bool { return testbed.Finds(h, "replica-data") })
	require.Regexp(t, `its master started \d+s ago: /\S+/other.rdb and /\S+/appendonly`, rowOf(h, replica))
	require.NotContains(t, h.String(), testbed.Password)

	for _, addr := range b.Options.Addrs {
		b.Do(addr, "ACL", "SETUSER", "monitor", "on", ">"+testbed.Password, "~*", "+@all", "-config", "-acl")
	}
	o := b.Options
	o.Username = "monitor"
	require.Contains(t, rowOf(mustHealth(b, b.NewAdmin(o)), replica), "by default dump.rdb")
	require.NotContains(t, fmt.Sprint(b.Do(replica, "ACL", "LOG")), "config")
}
