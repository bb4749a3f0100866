//go:build integration

package admin_test

import (
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

var quoted = regexp.MustCompile("`([^`]*)`")

// documentedRules returns the ACL rules that the deployment guide lists for an operation. The rules in the last column
// of its table exist only on some servers.
func documentedRules(t *testing.T, operation string) (rules, ifKnown []string) {
	for line := range strings.Lines(string(readFile(t, "../docs/operating/deploy.md"))) {
		cells := strings.Split(strings.ReplaceAll(line, `\|`, "\x00"), "|")
		if len(cells) != 5 || !slices.Contains(strings.Split(strings.Trim(strings.ReplaceAll(cells[1], "`", ""), " "), ", "), operation) {
			continue
		}
		for i, list := range []*[]string{&rules, &ifKnown} {
			for _, match := range quoted.FindAllStringSubmatch(cells[2+i], -1) {
				*list = append(*list, strings.Fields(strings.ReplaceAll(match[1], "\x00", "|"))...)
			}
		}
		for _, included := range regexp.MustCompile(`\*([a-z ]+)\*`).FindAllStringSubmatch(quoted.ReplaceAllString(cells[2], ""), -1) {
			more, moreIfKnown := documentedRules(t, "*"+included[1]+"*")
			rules, ifKnown = append(rules, more...), append(ifKnown, moreIfKnown...)
		}
	}
	require.NotEmpty(t, rules, operation)
	return rules, ifKnown
}

func isRedis62(b *bed) bool {
	return b.IsReal && !realcluster.ServerVersion(b.T).AtLeast(realcluster.Redis(7, 0), realcluster.Valkey(7, 2))
}

// grant gives the user "limited" the documented rules of an operation, and no others.
func grant(b *bed, operation string, addrs ...string) {
	rules, ifKnown := documentedRules(b.T, operation)
	if isRedis62(b) {
		rules = slices.DeleteFunc(rules, func(rule string) bool { return strings.HasPrefix(rule, "+function") })
	}
	for _, addr := range addrs {
		b.Do(addr, "ACL", "SETUSER", "limited", "reset", "resetchannels", "on", ">"+testbed.Password)
		for _, rule := range rules {
			b.Do(addr, "ACL", "SETUSER", "limited", rule)
		}
		for _, rule := range ifKnown {
			_, _ = b.Server(addr).Do(b.Context(), addr, "ACL", "SETUSER", "limited", rule)
		}
	}
}

// limitedTo returns an Admin that has only the rules of an operation, on all spare nodes, until the next call.
func limitedTo(b *bed, operation, seed string) *admin.Admin {
	grant(b, operation, b.Spares...)
	o := b.Options
	o.Username, o.Addrs = "limited", []string{seed}
	return b.NewAdmin(o)
}

func TestHeavy_DocumentedPermissionsAreEnough(t *testing.T) {
	t.Parallel()
	b := shape{Spares: 4}.Real(t)
	ctx, nodes := t.Context(), b.Spares
	first, second, replica, other := nodes[0], nodes[1], nodes[2], nodes[3]
	b.Apply(limitedTo(b, "create", first).Create(ctx, nodes[:1], 0))
	b.Apply(b.Admin.Create(ctx, []string{other}, 0))
	b.Options.Addrs, b.Masters = nodes[:1], nodes[:1]
	b.Admin = b.NewAdmin(b.Options)
	check := b.Fill(testbed.KeysIn(4, 3))
	fillTypes(b)

	b.Apply(limitedTo(b, "add", first).AddNode(ctx, second, ""))
	b.Apply(limitedTo(b, "add", first).AddNode(ctx, replica, first))
	b.Apply(limitedTo(b, "reshard", first).Reshard(ctx, second, firstSlots(1), keyByKey))
	b.Apply(limitedTo(b, "rebalance", first).Rebalance(ctx, admin.RebalanceOptions{Weights: map[string]float64{first: hashtag.Slots - 2, second: 2}}))
	b.Open(3, first, second, testbed.Key(3, 0))
	b.Migrate(first, second, testbed.Key(3, 1), "COPY")
	stable(b, 3, first, second)
	h, err := limitedTo(b, "health", first).Health(ctx)
	require.NoError(t, err)
	require.True(t, testbed.Finds(h, "stray-keys") && !testbed.Finds(h, "unreachable"), h.String())
	fix, err := limitedTo(b, "fix", first).Fix(ctx, admin.FixOptions{})
	require.NoError(t, err)
	if isRedis62(b) {
		fix.Accept("stale-keys") // its INFO does not show whether the node has loaded keys from a file
	}
	b.Apply(fix, nil)
	servePage(b, first, second)
	caller := limitedTo(b, "call", first)
	b.Do(first, "ACL", "SETUSER", "limited", "+echo")
	results, err := caller.Call(ctx, []string{"ECHO", "hello"}, admin.CallOptions{})
	require.NoError(t, err)
	require.Len(t, results, 3)
	for _, r := range results {
		require.Equal(t, r.Addr == first, r.Reply == "hello", r.Error)
	}
	m, err := limitedTo(b, "metrics", first).Metrics(ctx)
	require.NoError(t, err)
	require.Positive(t, m.Total.Counters.CommandSeconds)
	masters, err := limitedTo(b, "info", first).Info(ctx)
	require.NoError(t, err)
	require.Len(t, masters, 2)
	skew, err := limitedTo(b, "skew", first).Skew(ctx, admin.SkewOptions{})
	require.NoError(t, err)
	require.Positive(t, skew.BigKeys[0].Bytes)
	dir := t.TempDir()
	b.Apply(limitedTo(b, "backup", first).Backup(ctx, dir, admin.BackupOptions{}))
	b.Apply(limitedTo(b, "failover", first).Failover(ctx, replica))
	require.Empty(t, b.Apply(limitedTo(b, "remove", first).RemoveNode(ctx, []string{second}, atomically)))
	check()

	b.Options.Addrs, b.Masters = []string{other}, []string{other}
	b.Apply(limitedTo(b, "restore", other).Restore(ctx, dir, admin.CopyOptions{}))
	requireTypes(b)
	b.Do(other, "HSET", "large", "a", "different")
	b.Do(other, "SET", "extra", 1)
	a := limitedTo(b, "import", other)
	grant(b, "the source of import", first, replica)
	source := slotmesh.Options{Addrs: []string{replica}, Username: "limited", Password: testbed.Password}
	b.Apply(a.Import(ctx, source, admin.ImportOptions{Replace: true, DeleteExtra: true}))
	requireTypes(b)
}

// servePage opens a slot, finds it on the status page, and repairs it there.
func servePage(b *bed, owner, other string) {
	body := func(page http.Handler, method, name string) string {
		response := request(page, method, name)
		require.Equal(b, http.StatusOK, response.Code, response.Body)
		require.NotContains(b, response.Body.String(), "NOPERM")
		return response.Body.String()
	}
	b.Open(3, owner, other, testbed.Key(3, 0))
	page := admin.Handler(limitedTo(b, "serve", owner), admin.HandlerOptions{})
	require.Contains(b, body(page, "GET", "state"), "open-slot")
	require.Contains(b, body(page, "POST", "skew"), "large")

	page = admin.Handler(limitedTo(b, "serve -allow-changes", owner), admin.HandlerOptions{AllowChanges: true})
	var plan struct{ ID string }
	require.NoError(b, json.Unmarshal([]byte(body(page, "POST", "plan?operation=fix")), &plan))
	body(page, "POST", "run?id="+plan.ID)
	require.NotContains(b, body(page, "GET", "state"), "open-slot")
	require.Contains(b, body(page, "POST", "plan?operation=rebalance"), "slots")
}

func TestHeavy_DocumentedPermissionsOfScaleAreEnough(t *testing.T) {
	t.Parallel()
	b := shape{Spares: 3}.Real(t)
	b.Options.Addrs, b.Masters = b.Spares[:1], b.Spares[:1]
	b.Admin = b.NewAdmin(b.Options)
	b.Apply(b.Admin.Create(t.Context(), b.Masters, 0))
	check := b.Fill(testbed.Keys(20))
	scaler, nodes := limitedTo(b, "scale", b.Masters[0]), &spareNodes{free: slices.Clone(b.Spares[1:])}
	_, err := scaler.Metrics(t.Context()) // a Policy decides by them
	require.NoError(t, err)
	for _, shards := range []int{2, 1} {
		b.Apply(scaler.Scale(t.Context(), shards, admin.ScaleOptions{Provisioner: nodes, Replicas: 1}))
		require.Len(t, b.SlotCounts(), shards)
	}
	require.Empty(t, nodes.supplied)
	check()
}

func TestImportDoesWithoutCommandsThatItDoesNotNeed(t *testing.T) {
	t.Parallel()
	shape{Masters: 1}.Embedded(t, func(b *bed) {
		source, keys := b.Another(shape{Masters: 1}), testbed.Keys(3)
		source.Fill(keys)
		source.Do(source.Masters[0], "ACL", "SETUSER", "default", "-info", "-function", "-memory", "-config")
		b.Do(b.Masters[0], "ACL", "SETUSER", "default", "-function", "-config", "-cluster|myid")
		plan, err := b.Admin.Import(b.Context(), source.ClientOptions(), admin.ImportOptions{})
		b.Apply(plan, err)
		require.Contains(b, plan.String(), "neither copies nor compares its functions")
		b.RequireKeys(keys)
	})
}
