//go:build integration

package refnode

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/refnode/engine"
	"github.com/slotmesh/slotmesh/internal/refnode/view"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

func TestEvictionFollowsThePolicy(t *testing.T) {
	for policy, victim := range map[string]string{"allkeys-lru": "old", "allkeys-lfu": "rare", "volatile-ttl": "brief", "volatile-lru": "rare"} {
		inBubble(t, func(t *testing.T, s server, _ *Node) {
			p := s.dial(t)
			for _, command := range []string{"SET old v", "GET old", "SET rare v EX 900", "SET brief v EX 100", "GET brief"} {
				p.line(command)
				time.Sleep(time.Second)
			}
			used, _ := strconv.Atoi(regexp.MustCompile(`used_memory:(\d+)`).FindStringSubmatch(p.line("INFO memory"))[1])
			p.line(fmt.Sprint("CONFIG SET maxmemory-policy ", policy, " maxmemory ", used-1))
			require.Equal(t, ":0\r\n:2\r\n", p.do("EXISTS", victim)+p.line("DBSIZE"), policy)
			require.Contains(t, p.line("INFO stats"), "evicted_keys:1\r\n")
		})
	}
}

func TestTimeoutClosesOnlyIdleClients(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		idle, subscriber := s.dial(t), s.dial(t)
		blocked := sendBlocking(t, s, []string{"BLPOP", "k", "30"})[0]
		subscriber.line("SUBSCRIBE news")
		idle.line("CONFIG SET timeout 10")
		began := time.Now()
		idle.closed()
		require.Equal(t, 11*time.Second, time.Since(began))
		require.Equal(t, "*-1\r\n", blocked.receive())
		require.Contains(t, subscriber.line("PING"), "pong")
	})
}

func TestMaxClientsRefusesFurtherConnections(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		first := s.dial(t)
		first.line("CONFIG SET maxclients 1")
		second := s.dial(t)
		require.Equal(t, "-ERR max number of clients + cluster connections reached\r\n", second.receive())
		second.closed()
		require.Contains(t, first.line("INFO stats"), "rejected_connections:1\r\n")
	})
}

func TestSmallRequestsCannotExhaustMemory(t *testing.T) {
	s, _ := startNode(t, Config{})
	p := s.dial(t)
	p.do("SADD", "set", strings.Repeat("x", 1<<20))
	p.line("SETRANGE text 100000 x")
	for _, command := range []string{"SRANDMEMBER set -1000000", "LCS text text", "DEBUG POPULATE 9999999999", "INCRBYFLOAT n 1e999999999"} {
		require.Regexp(t, "^-ERR ", p.line(command), command)
	}
}

func TestLazyExpiryWaitsForAnAccess(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		p := s.dial(t)
		p.line("DEBUG SET-ACTIVE-EXPIRE 0")
		p.line("SET k v EX 1")
		time.Sleep(time.Minute)
		require.Equal(t, ":1\r\n$-1\r\n:0\r\n", p.line("DBSIZE")+p.line("GET k")+p.line("DBSIZE"))
	})
}

// missingCommands lists the Redis 7.0 commands that the node refuses, grouped by reason. The documentation has the
// same list.
var missingCommands = map[string]string{
	"the node has no disk":             "bgrewriteaof bgsave save",
	"the node cannot load C code":      "module|load module|loadex module|unload",
	"the reply is a text for people":   "latency|doctor latency|graph lolwut memory|doctor memory|malloc-stats",
	"it debugs the internals of Redis": "pfselftest script|debug",
}

func TestEveryCommandRunsOrHasAReason(t *testing.T) {
	want := strings.Fields(strings.Join(slices.Collect(maps.Values(missingCommands)), " "))
	for _, v := range dialect.Imitated() {
		var missing []string
		for spec := range command.For(v).All() {
			if len(spec.Subcommands) == 0 && handlers[spec.Name] == nil && !engine.Runs(spec.Name) {
				missing = append(missing, spec.Name)
			}
		}
		require.ElementsMatch(t, want, missing, v)
	}
}

func TestDataAndRepliesHaveCeilings(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, n *Node) {
		require.NoError(t, n.View(func(*view.View) { n.settings.maxData, n.keys.data.Limits.ReplyBytes = 1<<20, 1<<20 }))
		p := s.dial(t)
		p.line("SETRANGE k 400000 x")
		require.Contains(t, p.line("MGET k k k k"), "-ERR clustertest limits replies")
		p.line("RPUSH l a b c d e f")
		require.Contains(t, p.do("EVAL", "while true do redis.call('rpush','l',ARGV[1]) end", "0", strings.Repeat("x", 100_000)), "-OOM a node")
		require.Equal(t, ":13\r\n", p.line("LLEN l"))
		p.do("CONFIG", "SET", "client-output-buffer-limit", "normal 1kb 0 0")
		p.send("GET", "k")
		p.closed()
	})
}
