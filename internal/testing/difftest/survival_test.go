//go:build integration

package difftest

import (
	"bytes"
	"flag"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

var surviveFlag = flag.Duration("survive", 0, "additional duration of TestNodesSurviveRandomRequests")

// turnMark splits the input of the function `survive` into parts. A new client sends each part.
const turnMark = "\x01\x01"

// survive checks that a master and its replica survive the input. Several clients send their parts of the input,
// one after the other. All connections are in memory.
//
// If a node panics, the test binary crashes. If a node deadlocks or leaks a goroutine, synctest fails the test.
func survive(t *testing.T, input []byte) {
	synctest.Test(t, func(t *testing.T) {
		versions := dialect.Imitated()
		c := clustertest.Start(t, clustertest.Config{
			Masters: 1, Replicas: 1, InMemory: true, Elect: len(input)%5 == 0, Seed: 1, Version: versions[len(input)%len(versions)].Name(),
			Parameters: map[string]string{"proto-max-bulk-len": "1mb", "busy-reply-threshold": "1", "notify-keyspace-events": "KEA"},
		})
		var clients sync.WaitGroup
		for i, turn := range bytes.Split(input, []byte(turnMark)) {
			if conn, err := c.Dial(t.Context(), c.Addrs()[i%5/4]); err == nil { // an earlier SHUTDOWN may have stopped the node
				converse(&clients, conn, turn)
			}
			time.Sleep(time.Millisecond)
		}
		began := time.Now()
		require.NoError(t, c.Close())
		require.Less(t, time.Since(began), time.Second)
		clients.Wait()
	})
}

func converse(clients *sync.WaitGroup, conn net.Conn, requests []byte) {
	clients.Go(func() { _, _ = conn.Write(requests) })
	clients.Go(func() {
		defer conn.Close()
		_, _ = io.Copy(io.Discard, conn)
	})
}

// edgeArgs are arguments at the limits of their types, and words that change the state of a node.
var edgeArgs = slices.Concat(invalidArgs, strings.Fields(`0 1 2 -0 inf -inf 1e308 2147483648 -9223372036854775807 4611686018427387904
	18446744073709551615-18446744073709551615 0-0 * $ > + - ( [ ~ # 180 85.05112878 on off default protocol reload object
	maxmemory maxmemory-policy allkeys-lru timeout set-active-expire slowlog-log-slower-than bcast`))

// A mutator makes requests that are almost valid.
type mutator struct {
	*generator
	templates []dataTemplate
	sources   []string
}

func newMutator(tb testing.TB, seed uint64) mutator {
	text, err := os.ReadFile("testdata/scripts.txt")
	require.NoError(tb, err)
	m := mutator{generator: newGenerator(seeded(seed)), templates: dataTemplates(tb), sources: []string{"while true do end"}}
	for source := range strings.SplitSeq(strings.ReplaceAll(strings.ReplaceAll(string(text), " ; ", "\n= "), "\n= ", "\nreturn "), "\n") {
		m.sources = append(m.sources, source)
	}
	return m
}

func (m mutator) input() (input []byte) {
	for _, c := range m.dataRound(m.templates) {
		if input = appendCommand(input, command{args: m.mutate(c.args)}); m.chance(12) {
			input = append(input, turnMark...)
		}
	}
	return input
}

func (m mutator) mutate(args []string) []string {
	for len(args) > 1 && m.chance(4) {
		i := 1 + m.src.IntN(len(args)-1)
		args = slices.Replace(args, i, i+m.src.IntN(2), []string{m.oneOf(edgeArgs)}[:min(m.src.IntN(4), 1)]...)
	}
	if m.chance(6) {
		rest := []string{m.oneOf(edgeArgs), m.oneOf(edgeArgs)}[:m.src.IntN(3)]
		args = slices.Concat(strings.Split(m.oneOf(commandNames), "|"), args[1:][:m.src.IntN(len(args))], rest)
	}
	switch m.src.IntN(16) {
	case 0:
		return append([]string{"EVAL", scripts["call"], "0"}, args...)
	case 1:
		source := strings.Replace(m.oneOf(m.sources), strconv.Itoa(m.src.IntN(4)), m.oneOf([]string{"nil", "{}", "-1", "0/0", "2^53", "''"}), 1)
		return []string{"EVAL", source, "2", m.key("k"), m.key("k"), m.value()}
	}
	return args
}

func TestNodesSurviveRandomRequests(t *testing.T) {
	m, rounds, longest := newMutator(t, testseed.First(t)), 0, time.Duration(0)
	for began := time.Now(); rounds < 20 || time.Since(began) < *surviveFlag; rounds++ {
		start := time.Now()
		survive(t, m.input())
		longest = max(longest, time.Since(start))
	}
	t.Logf("%d rounds; the longest took %v of real time, including Close", rounds, longest)
}

func FuzzRequests(f *testing.F) {
	m := newMutator(f, 1)
	f.Add(m.input())
	f.Add([]byte("MONITOR\n" + turnMark + "XREAD BLOCK 0 STREAMS k $\n" + turnMark + "EVAL 'while true do end' 0\n" + turnMark + "GET k\n"))
	for range 4 { // also add short inputs, which the fuzzer can mutate faster
		var input []byte
		for _, step := range m.serverRound(serverTemplates(f), []parameter{{"timeout", "0"}})[:20] {
			for _, c := range step.commands {
				input = appendCommand(input, c)
			}
		}
		f.Add(input)
	}
	f.Fuzz(survive)
}
