package deployments_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// userLine matches a user in ACL SETUSER, in a configuration file, or in clustertest.Config.Users. Its groups are the name,
// and the rules after the password.
var userLine = regexp.MustCompile(`(\w+)(?:": "| )on >(?:\$\(.*?\)|\S+) ([^"\x60\n]+)`)

// usersIn returns the rules of each user that a file of the repository shows.
func usersIn(t *testing.T, file string) map[string]string {
	text, err := os.ReadFile(root + file)
	require.NoError(t, err)
	users := make(map[string]string)
	for _, match := range userLine.FindAllStringSubmatch(string(text), -1) {
		require.NotContains(t, users, match[1], "%s shows this user twice", file)
		users[match[1]] = match[2]
	}
	require.Contains(t, users, "app", file)
	return users
}

func createUser(t *testing.T, c *realcluster.Cluster, name, rules string) {
	args := []any{"acl", "setuser", name, "reset", "on", ">" + password}
	for rule := range strings.FieldsSeq(rules) {
		args = append(args, rule)
	}
	for _, addr := range c.Addrs() {
		_, err := c.Do(within(t), addr, args...)
		require.NoError(t, err)
	}
}

// Key patterns do not limit a command without keys, and the category @write has several that delete all data.
func TestRecommendedUsersCannotEmptyAServer(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(7, 0), realcluster.Valkey(7, 2))
	t.Parallel()
	c := realcluster.Start(t, realcluster.Config{Standalone: true})
	for _, file := range []string{ownCommands, "docs/guide/testing.md", "docs/operating/deploy.md", "examples/deploy/kubernetes/make-secret"} {
		for name, rules := range usersIn(t, file) {
			if name == "ops" { // it must empty a node that leaves the cluster
				continue
			}
			createUser(t, c, name, rules)
			_, err := c.Do(within(t), c.Addrs()[0], "set", "foreign", 1)
			require.NoError(t, err)
			user := redis.NewClient(&redis.Options{Addr: c.Addrs()[0], Username: name, Password: password})
			for _, args := range [][]any{{"flushall"}, {"flushdb"}, {"swapdb", 0, 1}} {
				assert.ErrorContains(t, user.Do(within(t), args...).Err(), "NOPERM", "%v by %s of %s", args, name, file)
			}
			assert.Error(t, user.Eval(within(t), "return redis.call('flushall')", nil).Err(), "a script of %s of %s", name, file)
			require.NoError(t, user.Close())
			left, err := c.Do(within(t), c.Addrs()[0], "exists", "foreign")
			require.NoError(t, err)
			assert.EqualValues(t, 1, left, "after %s of %s", name, file)
		}
	}
}

func TestRecommendedUserCanUseOnlyItsOwnKeys(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(7, 0), realcluster.Valkey(7, 2))
	t.Parallel()
	c := realcluster.Start(t, realcluster.Config{})
	createUser(t, c, "app", usersIn(t, ownCommands)["app"])
	ctx, client := within(t), harness.Connect(t, slotmesh.Options{Addrs: c.Addrs(), Username: "app", Password: password})

	require.NoError(t, client.Ready(ctx))
	require.NoError(t, client.MSet(ctx, "app:1", 1, "app:2", 2).Err())
	_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.IncrBy(ctx, "app:1", 2).Err() })
	require.NoError(t, err)
	require.Equal(t, []any{"3", "2"}, client.MGet(ctx, "app:1", "app:2").Val())
	var keys []string
	for key, err := range client.ScanAll(ctx, "app:*") {
		require.NoError(t, err)
		keys = append(keys, key)
	}
	require.ElementsMatch(t, []string{"app:1", "app:2"}, keys)

	require.ErrorContains(t, client.Del(ctx, "foreign").Err(), "NOPERM")
	require.ErrorContains(t, client.FunctionFlush(ctx).Err(), "NOPERM", "all applications share the functions")
}
