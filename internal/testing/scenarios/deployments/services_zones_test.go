//go:build integration

package deployments_test

import (
	"log"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

func TestZoneIsFoundWhereOnlyInfoReportsIt(t *testing.T) {
	for name, hello := range map[string]string{"HELLO without zone": "*0\r\n", "no HELLO": "-ERR unknown command\r\n"} {
		t.Run(name, func(t *testing.T) {
			harness.Config{Masters: 1, Replicas: 2, Zones: []string{"a", "b", "c"}}.Embedded(t, func(c *harness.Cluster) {
				c.Faults.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "hello"}, Count: -1, Kind: clustertest.Answer, Reply: hello})
				near := c.CountRequests(clustertest.Selector{Addr: c.Addrs()[2], Command: "exists"})
				client := c.Connect(func(o *slotmesh.Options) { o.ReadFrom, o.Zone = slotmesh.PreferReplica, "c" })
				synctest.Wait()
				for range 100 {
					require.NoError(c.T, client.Exists(c.Context(), "key").Err())
				}
				require.Equal(c.T, 100, near.Hits())
			})
		})
	}
}

func TestPreferZoneStaysInTheZoneWhateverTheRole(t *testing.T) {
	harness.Config{Masters: 1, Replicas: 1}.Embedded(t, func(c *harness.Cluster) {
		zones := map[string]string{c.Addrs()[0]: "a", c.Addrs()[1]: "b"}
		connect := func(zone string) *slotmesh.Client {
			return c.Connect(func(o *slotmesh.Options) {
				o.ReadFrom, o.Zone, o.ZoneOf = slotmesh.PreferZone, zone, func(addr string) string { return zones[addr] }
			})
		}
		read := func(client *slotmesh.Client) {
			for range 10 {
				require.NoError(c.T, client.Exists(c.Context(), "key").Err())
			}
		}
		for addr, zone := range zones {
			near, client := c.CountRequests(clustertest.Selector{Addr: addr, Command: "exists"}), connect(zone)
			read(client)
			require.Equal(c.T, 10, near.Hits())
			require.Zero(c.T, client.Stats().CrossZone)
		}
		client := connect("b")
		require.NoError(c.T, client.Set(c.Context(), "key", 1, 0).Err())
		require.EqualValues(c.T, 1, client.Stats().CrossZone)
		require.NoError(c.T, c.Kill(c.Addrs()[1]))
		read(client)
		require.EqualValues(c.T, 11, client.Stats().CrossZone)
	})
}

// zoneWarnings collects the lines of a log that are about Options.Zone.
type zoneWarnings struct {
	mu    sync.Mutex
	lines []string
}

func (w *zoneWarnings) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, warning, ok := strings.Cut(string(line), "no node is in Options.Zone"); ok {
		w.lines = append(w.lines, strings.Trim(warning, "\" \n"))
	}
	return len(line), nil
}

func TestZoneThatNoNodeHasIsLoggedOnce(t *testing.T) {
	defer log.SetOutput(log.Writer()) // slog.SetDefault changes both
	defer log.SetFlags(log.Flags())
	defer slog.SetDefault(slog.Default())
	for name, test := range map[string]struct {
		zones []string
		down  bool // the second node
		want  []string
	}{
		"other zones":              {zones: []string{"c", "", "a", "c"}, want: []string{`zone=b nodes="[a c]`}},
		"one node is in the zone":  {zones: []string{"a", "b", "c", "c"}},
		"that node does not reply": {zones: []string{"a", "b", "c", "c"}, down: true},
		"no node has a zone":       {},
	} {
		var warnings zoneWarnings
		slog.SetDefault(slog.New(slog.NewTextHandler(&warnings, nil)))
		harness.Config{Masters: 2, Replicas: 1, Zones: test.zones}.Embedded(t, func(c *harness.Cluster) {
			if test.down {
				require.NoError(c.T, c.Kill(c.Addrs()[1]))
			}
			c.Connect(func(o *slotmesh.Options) { o.Zone, o.RefreshInterval = "b", time.Second })
			time.Sleep(10 * time.Second)
			warnings.mu.Lock()
			defer warnings.mu.Unlock()
			require.Equal(c.T, test.want, warnings.lines, name)
		})
	}
}
