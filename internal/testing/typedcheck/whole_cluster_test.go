//go:build integration

package typedcheck

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// A clusterRow is a test case for a method without keys. slotmesh and go-redis each call the method, starting from
// the same cluster state.
type clusterRow struct {
	method string
	args   []any
	argsOf func(s *servers) []any // if set, returns the arguments instead of `args`; for arguments that depend on the servers

	setup  func(s *servers)                          // runs before the call
	show   func(s *servers, cmd redis.Cmder) any     // summarizes the reply for comparison; if nil, the reply's value is used
	effect func(s *servers, node *redis.Client) bool // reports whether the call has changed the node

	// ours is the expected result of slotmesh, in the form "<reply>" or "<reply> on <nodes>". <nodes>
	// lists the nodes that the call has changed: see clusterRow.effect.
	ours string
	// theirs is the expected result of go-redis, or "" if it is the same as for slotmesh. If the result depends on which
	// node go-redis picks, list all possible results, separated by " | ".
	theirs string
	reason string // why the clients differ
}

var clusterRows = slices.Concat(keyspaceRows, scriptRows, pubSubRows, adminRows, logRows, topologyRows, untypedRows, refusedRows)

// The test compares slotmesh with a go-redis ClusterClient that uses the default routing options.
func TestWholeCluster(t *testing.T) {
	t.Parallel()
	cluster := startServers(t)
	for _, protocol := range []int{2, 3} {
		for _, row := range clusterRows {
			if protocol == 2 && row.method != "Do" && !integration.Soak() {
				continue // to save time, test only Do with RESP2; typed methods return the same result with both protocols
			}
			t.Run(fmt.Sprintf("RESP%d/%s", protocol, row.method), func(t *testing.T) {
				// Create new clients for each test case. A slotmesh client remembers the scripts that it has loaded,
				// which could affect a later case.
				d := newComparer(t, cluster.Cluster, protocol)
				require.NoError(t, d.goRedis.Ping(t.Context()).Err())
				t.Run("go-redis", func(t *testing.T) {
					assert.Contains(t, strings.Split(cmp.Or(row.theirs, row.ours), " | "), row.run(cluster.reset(t), d.goRedis))
				})
				t.Run("slotmesh", func(t *testing.T) { assert.Equal(t, row.ours, row.run(cluster.reset(t), d.slotmesh)) })
			})
		}
	}
}

// run calls the method under test. It returns the reply and the nodes that the call has changed, as a text in the
// format of r.ours.
func (r clusterRow) run(s *servers, client commander) string {
	if r.argsOf != nil {
		r.args = r.argsOf(s)
	}
	if r.setup != nil {
		r.setup(s)
	}
	s.awaitReplication()
	if r.effect == nil {
		return r.describe(s, call(s.t, client, r.method, r.args))
	}
	require.Equal(s.t, "no node", s.where(r.effect), "the effect exists before the call")
	reply := r.describe(s, call(s.t, client, r.method, r.args))
	s.awaitReplication()
	return reply + " on " + s.where(r.effect)
}

func (r clusterRow) describe(s *servers, cmd redis.Cmder) string {
	values, err := result(cmd)
	switch {
	case errors.Is(err, slotmesh.ErrUnsupported):
		return "ErrUnsupported"
	case err == redis.Nil:
		return "nil"
	case err != nil:
		s.t.Log(err)
		if reply, ok := errors.AsType[redis.Error](err); ok {
			return strings.Fields(reply.Error())[0] // keep only the error code, because the message depends on the server version
		}
		return "error of the client"
	case r.show != nil:
		return fmt.Sprint(r.show(s, cmd))
	}
	return fmt.Sprint(values[0])
}

func TestEveryDifferenceHasAReason(t *testing.T) {
	for _, r := range clusterRows {
		assert.NotEmpty(t, r.ours, r.method)
		assert.NotEqual(t, r.ours, r.theirs, r.method)
		assert.Equal(t, r.theirs != "", r.reason != "", "%s must have a reason if, and only if, the clients differ", r.method)
	}
}
