//go:build integration

package clustertest_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// runTool runs a program, which must succeed, and returns its output.
func runTool(t *testing.T, input, name string, args ...string) string {
	t.Helper()
	out, err := tryTool(t, input, name, args...)
	require.NoError(t, err, "%s %s\n%s", name, strings.Join(args, " "), out)
	return out
}

func tryTool(t *testing.T, input, name string, args ...string) (out string, err error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), realcluster.Tool(t, name), args...)
	cmd.Stdin = strings.NewReader(input)
	var text bytes.Buffer
	cmd.Stdout, cmd.Stderr = &text, &text
	err = cmd.Run()
	return text.String(), err
}

// redisCLI runs redis-cli in cluster mode and returns the replies without the notes about
// redirections.
func redisCLI(t *testing.T, input, addr string, args ...string) string {
	t.Helper()
	host, port, err := net.SplitHostPort(addr)
	require.NoError(t, err)
	out := runTool(t, input, "redis-cli", append([]string{"-c", "-h", host, "-p", port}, args...)...)
	return redirected.ReplaceAllString(out, "")
}

var redirected = regexp.MustCompile(`(?m)^-> Redirected to slot .*\n`)

// requireClusterCheckOK runs redis-cli --cluster check against each node. It retries a failed check, because the node
// may not have received the latest changes yet.
func requireClusterCheckOK(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	for _, addr := range c.Addrs() {
		var out string
		eventually(t, func() bool {
			var err error
			out, err = tryTool(t, "", "redis-cli", "--cluster", "check", addr)
			return err == nil
		})
		require.Contains(t, out, "[OK] All nodes agree about slots configuration.")
		require.Contains(t, out, "[OK] All 16384 slots covered.")
		require.NotContains(t, out, "[ERR]")
		require.NotContains(t, out, "[WARNING]")
		require.Contains(t, out, fmt.Sprintf("in %d masters.", len(c.Masters())))
	}
}

func TestRedisCLIReachesAllMasters(t *testing.T) {
	realcluster.Tool(t, "redis-cli")
	c := clustertest.Start(t, clustertest.Config{Replicas: 1})
	requireClusterCheckOK(t, c)
	for i, addr := range c.Addrs() {
		key := keyOf(i%3, "k")
		require.Equal(t, "OK\n", redisCLI(t, "", addr, "SET", key, "v"))
		require.Equal(t, "v\n", redisCLI(t, "", c.Addrs()[(i+1)%6], "GET", key))
	}

	var input, want strings.Builder
	for i := range 100 {
		fmt.Fprintf(&input, "SET cli:%d \"value %d\"\nINCR cli:n\nGET cli:%d\n", i, i, i)
		fmt.Fprintf(&want, "OK\n%d\nvalue %d\n", i+1, i)
	}
	require.Equal(t, want.String(), redisCLI(t, input.String(), c.Masters()[0]))
	requireClusterCheckOK(t, c)
}

// The input mixes RESP requests and inline commands.
func TestRedisCLIPipeWritesAll(t *testing.T) {
	realcluster.Tool(t, "redis-cli")
	c := clustertest.Start(t, clustertest.Config{})
	var input strings.Builder
	for i := range 5000 {
		if i%2 == 0 {
			input.WriteString(encodeRequest("SET", keyOf(1, strconv.Itoa(i)), strings.Repeat("v", i)))
		} else {
			fmt.Fprintf(&input, "SET %s v\r\n", keyOf(1, strconv.Itoa(i)))
		}
	}
	_, port, err := net.SplitHostPort(c.Masters()[1])
	require.NoError(t, err)
	out := runTool(t, input.String(), "redis-cli", "-p", port, "--pipe")
	require.Contains(t, out, "errors: 0, replies: 5000")
	w := dial(t, c, c.Masters()[1])
	w.expect(":5000", "DBSIZE")
	w.expect(":4998", "STRLEN "+keyOf(1, "4998"))
}

// A migratedKey is a key that must survive the migration: the command that writes it, the
// command that reads it, and the expected reply.
type migratedKey struct{ write, read, want string }

// The map migratedKeys contains one key of each type that can be migrated. The test replaces
// {} with the key's name.
var migratedKeys = map[string]migratedKey{
	"string":       {"SET {} v", "GET {}", "$1 v"},
	"int":          {"SET {} -1234567", "INCRBY {} 0", ":-1234567"},
	"large string": {"SETRANGE {} 299999 x", "STRLEN {}", ":300000"},
	"list":         {"RPUSH {} a 1 c", "LRANGE {} 0 -1", "*3 $1 a $1 1 $1 c"},
	"hash":         {"HSET {} f v", "HGETALL {}", "*2 $1 f $1 v"},
	"set":          {"SADD {} member", "SMEMBERS {}", "*1 $6 member"},
	"int set":      {"SADD {} 1 2 300000", "SCARD {}", ":3"},
	"sorted set":   {"ZADD {} 1.5 a -inf b 3 c", "ZRANGE {} 0 -1 WITHSCORES", "*6 $1 b $4 -inf $1 a $3 1.5 $1 c $1 3"},
}

// In this test, half of the migrated keys have an expiry time.
func TestHeavy_RedisCLIReshardMovesEveryType(t *testing.T) {
	realcluster.Tool(t, "redis-cli")
	for _, replicas := range []int{0, 1} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			c := clustertest.Start(t, clustertest.Config{Replicas: replicas})
			from, to := dial(t, c, c.Masters()[0]), dial(t, c, c.Masters()[1])
			const slots, expiry = 100, int64(4102444800) // the expiry time is in the year 2100
			for slot := range uint16(slots) {
				key := "{" + hashtag.ForSlot(slot) + "}"
				for name, k := range migratedKeys {
					key := key + strings.ReplaceAll(name, " ", "-")
					require.NotContains(t, from.do(strings.ReplaceAll(k.write, "{}", key)), "-ERR")
					if slot%2 == 0 {
						from.expect(":1", fmt.Sprintf("EXPIREAT %s %d", key, expiry))
					}
				}
			}
			out := runTool(t, "", "redis-cli", "--cluster", "reshard", c.Masters()[2], "--cluster-yes", "--cluster-slots",
				strconv.Itoa(slots), "--cluster-from", nodeID(from), "--cluster-to", nodeID(to))
			require.NotContains(t, out, "ERR")
			requireClusterCheckOK(t, c)
			from.expect(":0", "DBSIZE")
			nodes := []*rawConn{to}
			if replicas > 0 {
				nodes = append(nodes, dial(t, c, c.Addrs()[4]))
				nodes[1].expectOK("READONLY")
			}
			for _, node := range nodes {
				node.expect(fmt.Sprint(":", slots*len(migratedKeys)), "DBSIZE")
			}
			for slot := range uint16(slots) {
				for name, k := range migratedKeys {
					key := "{" + hashtag.ForSlot(slot) + "}" + strings.ReplaceAll(name, " ", "-")
					to.expect(k.want, strings.ReplaceAll(k.read, "{}", key))
					for _, node := range nodes {
						// The expiry times need not be exactly equal. MIGRATE sends the remaining TTL, so the duration
						// of the transfer is added to the key's expiry time.
						require.InDelta(t, []int64{expiry, -1}[slot%2], integerReply(node, "EXPIRETIME "+key), 5, key)
					}
				}
			}
		})
	}
}

// integerReply returns the integer reply to a request.
func integerReply(w *rawConn, request string) int {
	w.t.Helper()
	n, err := strconv.Atoi(strings.TrimPrefix(w.do(request), ":"))
	require.NoError(w.t, err)
	return n
}

func nodeID(w *rawConn) string { return strings.Fields(w.do("CLUSTER MYID"))[1] }

func TestHeavy_RedisCLIClusterCommands(t *testing.T) {
	realcluster.Tool(t, "redis-cli")
	c := clustertest.Start(t, clustertest.Config{Replicas: 1})
	addr := c.Masters()[0]
	redisCLI(t, "SET a 1\nSET b 2\nSET c 3\n", addr)

	out := runTool(t, "", "redis-cli", "--cluster", "info", addr)
	require.Contains(t, out, "[OK] 3 keys in 3 masters.")
	for i, master := range c.Masters() {
		require.Contains(t, out, fmt.Sprintf("%s (", master))
		require.Contains(t, out, fmt.Sprintf("%d slots | 1 slaves.", []int{5461, 5462, 5461}[i]))
	}
	out = runTool(t, "", "redis-cli", "--cluster", "call", addr, "PING")
	require.Equal(t, 6, strings.Count(out, ": PONG"), out)

	for slot := range uint16(200) { // makes the distribution uneven, so that rebalance has something to do
		require.NoError(t, c.Migrate(t.Context(), slot, c.Masters()[1]))
	}
	out = runTool(t, "", "redis-cli", "--cluster", "rebalance", addr, "--cluster-threshold", "1")
	require.NotContains(t, out, "ERR")
	requireClusterCheckOK(t, c)
	out = runTool(t, "", "redis-cli", "--cluster", "info", addr)
	require.Len(t, regexp.MustCompile(`\b546[012] slots`).FindAllString(out, -1), 3, out)
	require.Equal(t, "1\n2\n3\n", redisCLI(t, "GET a\nGET b\nGET c\n", addr))
}

// runRedisBenchmark runs redis-benchmark in cluster mode.
func runRedisBenchmark(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	host, port, err := net.SplitHostPort(c.Masters()[0])
	require.NoError(t, err)
	out := runTool(t, "", "redis-benchmark", "-h", host, "-p", port, "--cluster",
		"-t", "get,set,incr,lpush,mset", "-n", "20000", "-c", "8", "-P", "4", "-q")
	for _, test := range []string{"SET", "GET", "INCR", "LPUSH", "MSET (10 keys)"} {
		require.Regexp(t, `(?m)^\r?.*`+regexp.QuoteMeta(test)+`: [0-9.]+ requests per second`, out)
	}
}

func TestHeavy_RedisBenchmarkRuns(t *testing.T) {
	realcluster.Tool(t, "redis-benchmark")
	c := clustertest.Start(t, clustertest.Config{})
	runRedisBenchmark(t, c)
	requireClusterCheckOK(t, c)
}

func TestHeavy_RedisBenchmarkRunsWhileSlotsMove(t *testing.T) {
	realcluster.Tool(t, "redis-benchmark")
	c := clustertest.Start(t, clustertest.Config{})
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	var moveErr error
	moves := 0
	group.Go(func() {
		for i := 0; i < 2000 && ctx.Err() == nil && moveErr == nil; i++ {
			moveErr = c.Migrate(t.Context(), uint16(i*7919%hashtag.Slots), c.Masters()[i%3])
			moves++
		}
	})
	runRedisBenchmark(t, c)
	cancel()
	group.Wait()
	require.NoError(t, moveErr)
	require.Positive(t, moves)
	requireClusterCheckOK(t, c)
}
