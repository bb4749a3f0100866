//go:build integration

package refnode

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

// config runs CONFIG GET and returns the parameters as a map.
func (p *rawConn) config(patterns ...string) map[string]string {
	p.t.Helper()
	lines := strings.Split(p.do(append([]string{"CONFIG", "GET"}, patterns...)...), "\r\n")
	require.Regexp(p.t, `^\*`, lines[0])
	found := map[string]string{}
	for i := 1; i+3 < len(lines); i += 4 {
		require.NotContains(p.t, found, lines[i+1], "each parameter once")
		found[lines[i+1]] = lines[i+3]
	}
	return found
}

func testConfigGetSeveral(t *testing.T, s server) {
	p := s.dial(t)
	p.do("CONFIG", "SET", "cluster-node-timeout", "15000")
	require.Equal(t, map[string]string{"cluster-node-timeout": "15000", "SAVE": "", "appendonly": "no"},
		p.config("cluster-node*", "SAVE", "append?nly", "save", "nosuch", "nosuch*"))
}

// The node must have the same default values as Redis, except for parameters that depend on
// the machine.
func testConfigDefaults(t *testing.T, redis server) {
	node, _ := startNode(t, Config{})
	got, want := node.dial(t).config("*"), redis.dial(t).config("*")
	for _, local := range []string{"port", "bind", "repl-ping-replica-period", "repl-ping-slave-period", "repl-diskless-sync-delay", "dir", "cluster-port", "logfile", "maxclients"} {
		require.Contains(t, want, local)
		delete(got, local)
	}
	for name, value := range got {
		require.Contains(t, want, name)
		assert.Equal(t, want[name], value, name)
	}
}

func TestConfigHidesPassword(t *testing.T) {
	s, _ := startNode(t, Config{Password: "sekret"})
	p := s.dial(t)
	require.Equal(t, "+OK\r\n", p.do("AUTH", "sekret"))
	require.Empty(t, p.config("requirepass", "masterauth"))
	require.NotContains(t, p.do("CONFIG", "GET", "*"), "sekret")
}

func TestConfigSetChangesTheView(t *testing.T) {
	s, n := startNode(t, Config{})
	require.Equal(t, "+OK\r\n", s.dial(t).do("CONFIG", "SET",
		"cluster-require-full-coverage", "no",
		"cluster-allow-reads-when-down", "yes",
		"cluster-allow-pubsubshard-when-down", "no",
		"cluster-allow-replica-migration", "no",
		"cluster-preferred-endpoint-type", "unknown-endpoint",
		"cluster-announce-hostname", "h.example"))
	require.NoError(t, n.View(func(v *view.View) {
		require.Equal(t, view.Settings{AllowReadsWhenDown: true, Endpoint: view.Unknown}, v.Settings())
		require.Equal(t, "h.example", v.Myself().Hostname)
	}))
}

func TestConfigSetIsAllOrNothing(t *testing.T) {
	s, n := startNode(t, Config{})
	p := s.dial(t)
	for _, bad := range [][]string{
		{"maxmemory", "lots"}, {"port", "1"}, {"nosuch", "x"}, {"cluster-enabled", "yes"}, {"CLUSTER-ALLOW-READS-WHEN-DOWN", "no"},
	} {
		require.Regexp(t, "^-ERR ", p.do("CONFIG", "SET", "cluster-allow-reads-when-down", "yes", bad[0], bad[1]))
		require.NoError(t, n.View(func(v *view.View) { require.Equal(t, view.DefaultSettings(), v.Settings()) }))
	}
}

// Redis accepts these values, but the node does not support them. The node must reply with an error, and must not
// silently ignore them.
func TestConfigSetRefusesUnsupportedValues(t *testing.T) {
	s, _ := startNode(t, Config{})
	p := s.dial(t)
	for name, value := range map[string]string{
		"port": "1", "tls-port": "1",
	} {
		before := p.config(name)
		reply := p.do("CONFIG", "SET", name, value)
		require.Equal(t, "-ERR CONFIG SET failed (possibly related to argument '"+name+"') - "+
			"clustertest supports only '"+before[name]+"'\r\n", reply)
		require.Equal(t, before, p.config(name))
		require.Equal(t, "+OK\r\n", p.do("CONFIG", "SET", name, before[name]))
	}
}

func TestConfigSetUnblocksClientsIfClusterGoesDown(t *testing.T) {
	s, n := startNode(t, Config{})
	p := s.dial(t)
	require.Equal(t, "+OK\r\n", p.do("CONFIG", "SET", "cluster-require-full-coverage", "no"))
	require.NoError(t, n.Change(func(v *view.View) { require.NoError(t, v.DelSlots(0)) }))
	require.Equal(t, "$-1\r\n", p.do("GET", "foo"))
	require.Equal(t, "+OK\r\n", p.do("CONFIG", "SET", "cluster-require-full-coverage", "yes"))
	require.Equal(t, "-CLUSTERDOWN The cluster is down\r\n", p.do("GET", "foo"))
	require.Equal(t, "+OK\r\n", p.do("CONFIG", "SET", "cluster-allow-reads-when-down", "yes"))
	require.Equal(t, "$-1\r\n", p.do("GET", "foo"))
	require.Equal(t, "-CLUSTERDOWN The cluster is down and only accepts read commands\r\n", p.do("SET", "foo", "1"))
}

func TestConfigRewriteIsAccepted(t *testing.T) {
	s, _ := startNode(t, Config{})
	require.Equal(t, "+OK\r\n", s.dial(t).do("CONFIG", "REWRITE"))
}
