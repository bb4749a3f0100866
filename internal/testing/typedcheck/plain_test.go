//go:build integration

package typedcheck

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// TestWithoutCluster compares each constructor for a plain server or Sentinel with its namesake in go-redis. Each of them
// gets a quarter of the examples, or all in the soak.
func TestWithoutCluster(t *testing.T) {
	t.Parallel()
	type constructors func(o *redis.UniversalOptions) (theirs, ours redis.UniversalClient)
	universal := func(o *redis.UniversalOptions) (theirs, ours redis.UniversalClient) {
		return redis.NewUniversalClient(o), slotmesh.NewUniversalClient(o)
	}
	setups := []struct {
		name                string
		sentinels, protocol int
		connect             constructors
	}{
		{"NewClient", 0, 2, func(o *redis.UniversalOptions) (theirs, ours redis.UniversalClient) {
			return redis.NewClient(o.Simple()), slotmesh.NewClient(o.Simple())
		}},
		{"NewFailoverClient", 1, 3, func(o *redis.UniversalOptions) (theirs, ours redis.UniversalClient) {
			return redis.NewFailoverClient(o.Failover()), slotmesh.NewFailoverClient(o.Failover())
		}},
		{"NewUniversalClient", 0, 3, universal},
		{"NewUniversalClient with Sentinel", 1, 2, universal},
	}
	for n, setup := range setups {
		t.Run(setup.name, func(t *testing.T) {
			t.Parallel()
			server := realcluster.Start(t, realcluster.Config{
				Standalone: true, Sentinels: setup.sentinels, ConfigLines: []string{"hz 500", "dynamic-hz no"},
			})
			loadScripts(t, server)
			o := &redis.UniversalOptions{Addrs: server.Addrs()[:1], Protocol: setup.protocol, ReadTimeout: 30 * time.Second}
			if setup.sentinels > 0 {
				o.Addrs, o.MasterName = server.Sentinels(), realcluster.MasterName
			}
			theirs, ours := setup.connect(o)
			d := comparer{goRedis: theirs, slotmesh: ours, setup: redis.NewUniversalClient(o), noSlots: true}
			if !integration.Soak() {
				d.skips = func(method string) bool { return int(hashtag.Slot(method))%len(setups) != n }
			}
			t.Cleanup(func() { _, _, _ = theirs.Close(), ours.Close(), d.setup.Close() })
			t.Run("commands", d.commands)
			t.Run("unknown commands", func(t *testing.T) { d.unknownCommands(t, server) })
			t.Run("wrong arguments", d.wrongArguments)
			t.Run("MULTI by hand", d.multiByHand)
			t.Run("iterators", d.iterators)
		})
	}
}

// wrongArguments sends raw commands with too few arguments. Without slots, it also sends senseless ones.
func (d comparer) wrongArguments(t *testing.T) {
	known, err := d.goRedis.Command(t.Context()).Result()
	require.NoError(t, err)
	commands := [][]any{{"JSON.GET"}, {"BF.ADD"}, {"TS.GET"}, {"HEXPIRE"}, {"no.such.command"}}
	for name, info := range known {
		refused := strings.Fields("auth select watch subscribe psubscribe ssubscribe sunsubscribe psync")
		if slices.Contains(refused, name) || strings.Contains(name, "|") || name == "migrate" || d.skips != nil && d.skips(name) {
			continue // MIGRATE would reach beyond the server
		}
		if name == "eval" && d.noSlots {
			commands = append(commands, []any{name, "return 1", 2, a}, []any{name, "return 1", -1})
		}
		if info.Arity > 1 || info.Arity < -1 {
			commands = append(commands, []any{name})
		}
		if d.noSlots && (info.FirstKeyPos > 0 || slices.Contains(info.Flags, "movablekeys")) {
			commands = append(commands, []any{name, a}, []any{name, a, b, c}, []any{name, a, b, c, a})
		}
	}
	require.Greater(t, len(commands), 100)
	for i, words := range commands {
		for _, w := range sendModes {
			if w == alone || d.noSlots && words[0] != "wait" { // go-redis's ClusterClient cannot route them; WAIT leaves its transaction
				d.compare(t, testCase{ofDo, example{method: "Do", args: words}, noData, w, prefixOf(fmt.Sprint(t.Name(), i), noData, w)})
			}
		}
	}
}

// multiByHand compares the replies to MULTI and EXEC that are queued with Do.
func (d comparer) multiByHand(t *testing.T) {
	for i, pipeline := range [][]string{
		{"multi", "incr n", "get missing", "exec"},
		{"incr n", "multi", "incr n", "incr m", "exec", "get n"},
		{"multi", "incr n", "exec", "wait 0 1", "multi", "incr n", "exec", "multi", "incr n", "exec"},
		{"multi", "exec"},
		{"incr n", "multi", "incr n", "discard", "get n"},
		{"multi", "incr n", "discard", "multi", "incr n", "exec"},
		{"multi", "incr n", "lpop n", "exec"},
		{"multi", "incr n", "get", "exec", "get n"},
	} {
		run := func(client redis.UniversalClient) (results []string) {
			require.NoError(t, d.setup.Del(t.Context(), "n", "m").Err())
			p := client.Pipeline()
			for _, command := range pipeline {
				p.Do(t.Context(), wordsOf(command)...)
			}
			cmds, err := p.Exec(t.Context())
			if i < 6 { // the others have a command that fails, which only slotmesh reports first
				require.NoError(t, err)
			}
			queued := false // go-redis gives these commands the reply QUEUED, and slotmesh their results
			for _, cmd := range cmds {
				if queued = queued && cmd.Name() != "exec" && cmd.Name() != "discard"; !queued && cmd.Name() != "wait" {
					results = append(results, fmt.Sprint(cmd.Name(), cmd.(*redis.Cmd).Val(), cmd.Err()))
				}
				queued = queued || cmd.Name() == "multi"
			}
			return results
		}
		require.Equal(t, run(d.goRedis), run(d.slotmesh), pipeline)
	}
}
