//go:build integration

package difftest

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

var commandsFlag = flag.Int("commands", 0, "number of random data commands, and of random server commands; the soak runs 1,000,000")

// commandCount returns the number of commands that a random test sends. By default, this is the parameter `short`. The
// flag -commands and the tag soak override it.
func commandCount(short int) int {
	if integration.Soak() {
		return max(*commandsFlag, 1_000_000)
	}
	return cmp.Or(*commandsFlag, short)
}

// A dataTemplate is a line of testdata/commands.txt.
type dataTemplate struct {
	template
	fixed bool
}

var modeNames = map[string]matchMode{
	"sorted": sorted, "pairs": pairs, "scan": scan, "scanPairs": scanPairs, "kindOnly": kindOnly,
	"seconds": seconds, "millis": millis, "timeless": timeless, "timeList": timeList,
}

func dataTemplates(tb testing.TB) (all []dataTemplate) {
	text, err := os.ReadFile("testdata/commands.txt")
	require.NoError(tb, err)
	for line := range strings.SplitSeq(string(text), "\n") {
		var d dataTemplate
		first, rest, _ := strings.Cut(line, " ")
		if mode, ok := modeNames[first]; ok {
			d.mode, line = mode, rest
		}
		if d.text, d.fixed = strings.CutPrefix(line, "fixed "); first != "" && first != "#" {
			all = append(all, d)
		}
	}
	return all
}

// A dataSide is one node that serves all slots.
type dataSide struct {
	t                *testing.T
	commands, events *conn
}

func newDataSide(t *testing.T, addr string) dataSide {
	s := dataSide{t, mustDial(t, addr), mustDial(t, addr)}
	s.do("CONFIG SET notify-keyspace-events EAn slowlog-log-slower-than -1")
	nodePair{t: t}.ask(s.events, "PSUBSCRIBE", "__key*")
	return s
}

func mustDial(t testing.TB, addr string) *conn {
	c, err := dial(addr)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func (s dataSide) do(line string) string {
	return nodePair{t: s.t}.ask(s.commands, strings.Fields(line)...)
}

// An observation holds the reply to a command, and the keyspace events that the command caused.
type observation struct {
	reply  value
	events []string
}

// run sends commands in one write. After each command, it publishes a marker message. The markers show which keyspace
// events belong to which command.
func (s dataSide) run(commands []command) []observation {
	var requests []byte
	marked, inMulti := make([]bool, len(commands)), false
	for i, c := range commands {
		requests, inMulti = appendCommand(requests, c), c.is("MULTI") || inMulti && !c.is("EXEC")
		if marked[i] = !inMulti; marked[i] {
			requests = append(requests, "PUBLISH __key end\r\n"...)
		}
	}
	require.NoError(s.t, s.events.send(nil)) // sends nothing, but renews the connection's deadline
	require.NoError(s.t, s.commands.send(requests))
	seen := make([]observation, len(commands))
	for i := range seen {
		if seen[i].reply = s.next(s.commands); marked[i] {
			s.next(s.commands)
			for m := s.next(s.events).elems; m[2].text != "__key"; m = s.next(s.events).elems {
				seen[i].events = append(seen[i].events, m[2].text+" "+m[3].text)
			}
		}
	}
	return seen
}

func (s dataSide) next(c *conn) value {
	raw, err := c.receive()
	if err != nil {
		s.t.Fatal(err)
	}
	return parse(raw)
}

// dataRound returns one round of random commands. The round starts by emptying the node, and ends by asking for a
// checksum of the data.
//
// Most commands of a round come from a short range of the template list. Neighbouring templates tend to use the same
// values, so the commands often affect each other.
func (g *generator) dataRound(all []dataTemplate) []command {
	const length, neighbours = 250, 22
	commands := g.fill(template{mode: kindOnly, text: "CONFIG SET stream-node-max-entries 3|100 " +
		"hash-max-listpack-entries 4|128 zset-max-listpack-entries 4|128 set-max-intset-entries 5|512 ; FLUSHALL ; HELLO 2|3"})
	for first := g.src.IntN(len(all)); len(commands) < length; {
		d := all[(first+g.src.IntN(neighbours))%len(all)]
		if g.chance(4) {
			d = all[g.src.IntN(len(all))]
		}
		filled := g.fill(d.template)
		if !d.fixed && g.chance(10) {
			g.makeInvalid(&filled[0])
		}
		commands = append(commands, filled...)
	}
	return append(commands, newCommand(exact, "DEBUG DIGEST"))
}

// The test compares the replies, keyspace events and data of a real server and an embedded node. At the end, the
// replica of the embedded node must have the same data too.
func TestDataCommandsReplyLikeRedis(t *testing.T) {
	t.Parallel()
	server := realcluster.Start(t, realcluster.Config{Masters: 1})
	cluster := clustertest.Start(t, clustertest.Config{Masters: 1, Replicas: 1, Version: imitatedVersion(t)})
	real, embedded, replica := newDataSide(t, server.Addrs()[0]), newDataSide(t, cluster.Addrs()[0]), dataSide{t: t, commands: mustDial(t, cluster.Addrs()[1])}
	g, all, total := newGenerator(seeded(testseed.First(t))), dataTemplates(t), commandCount(20_000)
	reported, accepted := map[string]bool{}, acceptedDifferences
	if imitatedVersion(t) != dialect.Imitated()[0].Name() {
		accepted = slices.Concat(accepted, acceptedInNewerVersions)
	}
	for sent := 0; sent < total; {
		commands := g.dataRound(all)
		sent += len(commands)
		// Send the round's CONFIG SET to the replica too, so that it stores values in the same encodings as the
		// master. Otherwise their data could differ, because some encodings store a score of -0 as 0.
		replica.do(commands[0].String())
		if name, text := accepted.firstDifference(commands, real.run(commands), embedded.run(commands)); text != "" && !reported[name] {
			reported[name] = true
			t.Error(text)
		}
		require.Equal(t, embedded.do("DEBUG DIGEST"), replica.do("DEBUG DIGEST"), "the data of the replica")
	}
}

// firstDifference describes the first command whose results differ between the real and the embedded node. The
// description also lists the most recent commands that used the same key.
func (t acceptedDifferenceList) firstDifference(commands []command, real, embedded []observation) (name, text string) {
	for i, c := range commands {
		a, b := embedded[i], real[i]
		if c.mode.same(a.reply, b.reply) && slices.Equal(a.events, b.events) {
			continue
		}
		if _, ok := t.find(c, c.mode.reduce(a.reply).String(), c.mode.reduce(b.reply).String()); ok {
			if !slices.Equal(a.events, b.events) {
				break // the two nodes now have different data, so the rest of the round cannot be compared
			}
			continue
		}
		key := c.args[max(0, slices.IndexFunc(c.args, func(arg string) bool { return strings.HasPrefix(arg, "{") }))]
		var writes []command
		for j, earlier := range commands[:i] {
			if slices.Contains(earlier.args, key) && real[j].events != nil {
				writes = append(writes, earlier)
			}
		}
		return strings.ToUpper(c.args[0]), fmt.Sprintf("%v\nreal:     %v %q\nembedded: %v %q\nafter: %q",
			c, b.reply, b.events, a.reply, a.events, writes[max(0, len(writes)-4):])
	}
	return "", ""
}

// imitatedVersion returns the clustertest.Config.Version that makes embedded nodes imitate the real server. It skips
// the test if they cannot imitate that server.
func imitatedVersion(t *testing.T) string {
	v := realcluster.ServerVersion(t)
	// The default version is compared strictly, so its patch must match too.
	imitates := func(i dialect.Version) bool { return i == v || i != dialect.Imitated()[0] && i.Name() == v.Name() }
	if !slices.ContainsFunc(dialect.Imitated(), imitates) || runtime.GOARCH != "amd64" { // other processors round floats differently
		t.Skipf("embedded nodes imitate %v on amd64, and the server is %v on %s", dialect.Imitated(), v, runtime.GOARCH)
	}
	return v.Name()
}
