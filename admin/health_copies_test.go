//go:build integration

package admin_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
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

func TestHealthListsTheCopiesOfAllShardsOnceBetweenFindingsAndRemedies(t *testing.T) {
	shape{Masters: 6, Replicas: 1}.Embedded(t, func(b *bed) {
		b.Fill(testbed.Keys(200))
		require.Empty(b, b.AwaitHealth(testbed.IsSound).Copies)
		b.Kill(b.Masters[1:]...)
		h := b.AwaitHealth(func(h *admin.Health) bool {
			return testbed.Finds(h, "master-down") && !testbed.Finds(h, "master-unreachable")
		})
		require.Empty(b, rowOf(h, b.Masters[0])+rowOf(h, b.Replicas[0]))
		for i := 1; i < len(b.Masters); i++ {
			require.Contains(b, rowOf(h, b.Replicas[i]), "is running: ")
			require.Regexp(b, "may be running: .*dump.rdb", rowOf(h, b.Masters[i]))
		}
		diagnosis, remedies, _ := strings.Cut(h.String(), h.Copies)
		require.Regexp(b, `^status: critical\ncritical: master `, diagnosis)
		require.NotContains(b, diagnosis, "remedy")
		require.NotRegexp(b, "critical|warning", remedies)
		require.Regexp(b, `\n  remedy: \(1\) keep the copies that Health lists\n +\(2\) .*\n +\(3\) `, h.String())
		for _, f := range h.Findings {
			require.Equal(b, f.Code == "master-down", strings.HasPrefix(f.Remedy, pointer), "%s: %s", f.Code, f.Remedy)
			require.NotRegexp(b, "\n|send it SAVE", f.Remedy)
		}
		state := request(admin.Handler(b.Admin, admin.HandlerOptions{}), "GET", "state").Body.String()
		require.Regexp(b, `"copies":"first keep[^"]*run ops import.*ops health lists\\n\(2\)`, state)
	})
}

// without returns an Admin whose connections to some nodes time out.
func without(b *bed, addrs ...string) *admin.Admin {
	o := b.Options
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if slices.Contains(addrs, addr) {
			return nil, os.ErrDeadlineExceeded
		}
		return b.Options.Dialer(ctx, network, addr)
	}
	return b.NewAdmin(o)
}

func TestMasterThatOnlyHealthCannotReachIsListedOnlyBeforeAStepThatDestroysACopy(t *testing.T) {
	shape{Masters: 2, Replicas: 1}.Embedded(t, func(b *bed) {
		b.Fill(testbed.Keys(20))
		a := without(b, b.Masters[0])
		h := mustHealth(b, a)
		require.True(b, testbed.Finds(h, "master-unreachable"))
		require.NotContains(b, h.String(), "keep")

		b.Kill(b.Replicas[1])
		h = mustHealth(b, a)
		require.Contains(b, rowOf(h, b.Masters[0]), "BGSAVE instead", "SAVE would block it until the cluster replaces it")
		require.Contains(b, rowOf(h, b.Replicas[0]), "is running: ")
	})
}

func TestHealthInTheMinorityAdvisesNoTakeover(t *testing.T) {
	shape{Masters: 3, Replicas: 1}.Embedded(t, func(b *bed) {
		b.Fill(testbed.Keys(20))
		b.AwaitReplicas()
		here, there := []string{b.Masters[0], b.Replicas[1]}, []string{b.Masters[1], b.Masters[2], b.Replicas[0], b.Replicas[2]}
		for _, from := range here {
			for _, to := range there {
				require.NoError(b, b.Server(from).(*clustertest.Cluster).Cut(from, to))
			}
		}
		b.Admin = without(b, there...)
		h := b.AwaitHealth(func(h *admin.Health) bool {
			return testbed.Finds(h, "master-down") && !testbed.Finds(h, "master-unreachable")
		})
		require.Regexp(b, "^status: critical\ncritical: .*run Health on another machine", h.String())
		require.Equal(b, 1, strings.Count(h.String(), "remedy:"), h.String())
		require.NotEmpty(b, rowOf(h, b.Masters[0]), "it drops its last writes when the network works again")
		_, err := b.Admin.Fix(b.Context(), admin.FixOptions{})
		require.NotRegexp(b, "Takeover|SHUTDOWN SAVE,", fmt.Sprint(h, err))

		// If the hosts are down after all, the advice goes on.
		require.Contains(b, h.String(), "run ForceFailover for "+b.Replicas[1])
		_, err = b.Admin.ForceFailover(b.Context(), b.Replicas[1], admin.ForceOptions{})
		require.ErrorContains(b, err, "make sure on its host that the master has stopped")
		require.ErrorContains(b, err, "Takeover")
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
