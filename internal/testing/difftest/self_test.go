//go:build integration

package difftest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// This test checks the comparer itself: it must find no difference between two real clusters. Only then does a
// difference between a real and an embedded cluster prove a bug in the embedded cluster.
func TestRealClustersDoNotDiffer(t *testing.T) {
	a, b := realPair(t)
	compareRandomSteps(t, a, b, *stepsFlag, testseed.First(t))
}

// newReal resets two real clusters and returns a comparer for them.
func newReal(t *testing.T) *comparer {
	t.Helper()
	a, b := realPair(t)
	d, err := newComparer(a, b)
	require.NoError(t, err)
	t.Cleanup(d.close)
	require.NoError(t, d.reset())
	return d
}

// The full comparison must find a change that was made on only one side.
func TestFullComparisonFindsOneSidedChange(t *testing.T) {
	key := "{" + tags[0] + "}s0"
	for _, only := range []string{
		"SET " + key + " 2",
		"DEL " + key,
		"PEXPIRE " + key + " 10000000",
		"RENAME " + key + " {" + tags[0] + "}s1",
		"CLUSTER SETSLOT 100 MIGRATING <id2>",
		"CLUSTER SETSLOT 7000 IMPORTING <id2>",
		"CLUSTER SETSLOT 100 NODE <id2>",
		"CLUSTER DELSLOTS 7000",
	} {
		t.Run(only, func(t *testing.T) {
			d := newReal(t)
			at := connID{0, cleanConn}
			_, err := d.exchange(at, newCommand(exact, "SET "+key+" 1"))
			require.NoError(t, err)
			if strings.HasSuffix(only, "NODE <id2>") { // this command works only for a slot without keys
				_, err := d.exchange(at, newCommand(exact, "FLUSHALL"))
				require.NoError(t, err)
			}
			require.NoError(t, d.runStep(fullComparison{}))

			require.NoError(t, d.b.doAll(0, []command{newCommand(exact, only)}))
			err = d.runStep(fullComparison{})
			require.ErrorContains(t, err, "step 2: audit: node1/3")
			require.ErrorContains(t, err, "\nB: ")
			require.ErrorContains(t, err, "step 1: node3/3 CLUSTER INFO ->", "the error shows earlier commands")
		})
	}
}

// If only one side has an open transaction, the comparer must find a difference on this
// connection, but not on other connections.
func TestConnectionStateIsCompared(t *testing.T) {
	d := newReal(t)
	at := connID{0, 0}
	_, err := d.b.conn(at)
	require.NoError(t, err)
	require.NoError(t, d.b.send(at, d.b.request(nil, newCommand(exact, "MULTI"))))
	_, _, err = d.b.receive(at)
	require.NoError(t, err)

	_, err = d.exchange(connID{0, 1}, newCommand(exact, "PING"))
	require.NoError(t, err)
	_, err = d.exchange(at, newCommand(exact, "PING"))
	require.ErrorContains(t, err, `A: "+PONG\r\n"`)
	require.ErrorContains(t, err, `B: "+QUEUED\r\n"`)
}

// Each template must generate at least one command that the server accepts. Otherwise the template would test nothing.
func TestTemplatesAreValidCommands(t *testing.T) {
	d := newReal(t)
	g := newGenerator(seeded(1))
	for _, table := range [][]template{templates, fixedTemplates, topologyTemplates} {
		for _, s := range table {
			if !strings.Contains(s.text, "NOSUCH") {
				require.True(t, d.understands(t, g, s), s.text)
			}
		}
	}
}

// understands reports whether the server accepts at least one of the commands that the
// template generates.
func (d *comparer) understands(t *testing.T, g *generator, s template) bool {
	for range 100 {
		at := connID{0, 0}
		replies, err := d.exchange(at, g.fill(s)...)
		require.NoError(t, err)
		d.drop(at) // the template may have sent MULTI; a new connection keeps later commands out of that transaction
		text := string(replies[0])
		if !strings.Contains(text, "syntax error") && !strings.Contains(text, "unknown ") &&
			!strings.Contains(text, "wrong number of arguments") {
			return true
		}
	}
	return false
}

func TestMatchModes(t *testing.T) {
	const (
		node1 = "aaaa 127.0.0.1:1@2 myself,master - 0 0 1 connected 0-5"
		node2 = "bbbb 127.0.0.1:3@4 master - 0 1795160471145 2 connected 6-9"
		again = "bbbb 127.0.0.1:3@5 master - 17 1795160471146 3 disconnected 6-9"
		moved = "bbbb 127.0.0.1:3@4 master - 0 1795160471145 2 connected 6-8"
	)
	bulk := func(text string) string { return string(resp.AppendBulk(nil, text)) }
	for name, tt := range map[string]struct {
		view matchMode
		a, b string
		same bool
	}{
		"exact":                     {exact, "*2\r\n:1\r\n:2\r\n", "*2\r\n:2\r\n:1\r\n", false},
		"exact, other type":         {exact, "*1\r\n:1\r\n", "~1\r\n:1\r\n", false},
		"exact, other null":         {exact, "$-1\r\n", "*-1\r\n", false},
		"exact, null or empty":      {exact, "$-1\r\n", "$0\r\n\r\n", false},
		"sorted":                    {sorted, "~2\r\n+a\r\n+b\r\n", "~2\r\n+b\r\n+a\r\n", true},
		"sorted, other element":     {sorted, "*2\r\n+a\r\n+b\r\n", "*2\r\n+b\r\n+b\r\n", false},
		"sorted, other error":       {sorted, "-ERR a\r\n", "-ERR b\r\n", false},
		"pairs":                     {pairs, "*4\r\n+a\r\n:1\r\n+b\r\n:2\r\n", "*4\r\n+b\r\n:2\r\n+a\r\n:1\r\n", true},
		"pairs, torn":               {pairs, "*4\r\n+a\r\n:1\r\n+b\r\n:2\r\n", "*4\r\n+b\r\n:1\r\n+a\r\n:2\r\n", false},
		"pairs, nested":             {pairs, "*2\r\n*2\r\n+a\r\n:1\r\n*2\r\n+b\r\n:2\r\n", "*2\r\n*2\r\n+b\r\n:2\r\n*2\r\n+a\r\n:1\r\n", true},
		"scan":                      {scan, "*2\r\n+0\r\n*2\r\n+a\r\n+b\r\n", "*2\r\n+0\r\n*2\r\n+b\r\n+a\r\n", true},
		"scan, other cursor":        {scan, "*2\r\n+0\r\n*1\r\n+a\r\n", "*2\r\n+4\r\n*1\r\n+a\r\n", false},
		"scanned":                   {scanPairs, "*2\r\n+0\r\n*4\r\n+a\r\n:1\r\n+b\r\n:2\r\n", "*2\r\n+0\r\n*4\r\n+b\r\n:1\r\n+a\r\n:2\r\n", false},
		"kind":                      {kindOnly, "$1\r\na\r\n", "$2\r\nbb\r\n", true},
		"kind, null":                {kindOnly, "$1\r\na\r\n", "$-1\r\n", false},
		"kind, other length":        {kindOnly, "*1\r\n+a\r\n", "*2\r\n+a\r\n+b\r\n", false},
		"seconds":                   {seconds, ":100\r\n", ":130\r\n", true},
		"seconds, too far":          {seconds, ":100\r\n", ":131\r\n", false},
		"seconds, no key or expiry": {seconds, ":-1\r\n", ":-2\r\n", false},
		"seconds, none or little":   {seconds, ":-1\r\n", ":1\r\n", false},
		"seconds, an error":         {seconds, ":1\r\n", "-ERR\r\n", false},
		"millis":                    {millis, ":1000\r\n", ":31000\r\n", true},
		"nodes":                     {nodesText, bulk(node1 + "\n" + node2 + "\n"), bulk(again + "\n" + node1 + "\n"), true},
		"nodes, verbatim":           {nodesText, "=4\r\ntxt:\r\n", bulk(""), false},
		"nodes, other slots":        {nodesText, bulk(node1 + "\n" + node2 + "\n"), bulk(node1 + "\n" + moved + "\n"), false},
		"info":                      {infoText, bulk("cluster_state:ok\r\ncluster_stats_messages_sent:1\r\n"), bulk("cluster_state:ok\r\n"), true},
		"info, other state":         {infoText, bulk("cluster_state:ok\r\n"), bulk("cluster_state:fail\r\n"), false},
		"info, verbatim":            {infoText, "=20\r\ntxt:cluster_state:ok\r\n", "=22\r\ntxt:cluster_state:fail\r\n", false},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, tt.same, tt.view.same(parse([]byte(tt.a)), parse([]byte(tt.b))))
		})
	}
}

func TestRepliesOfTransactionAreComparedOneByOne(t *testing.T) {
	a := parse([]byte("*2\r\n*2\r\n+a\r\n+b\r\n*2\r\n+a\r\n+b\r\n"))
	b := parse([]byte("*2\r\n*2\r\n+b\r\n+a\r\n*2\r\n+a\r\n+b\r\n"))
	exec := newCommand(exact, "exec")
	d, members, list := new(comparer), newCommand(sorted, "SMEMBERS s"), newCommand(exact, "LRANGE l 0 -1")
	require.True(t, d.sameReply(exec, []command{members, list}, a, b))
	require.False(t, d.sameReply(exec, []command{list, members}, a, b))
	require.False(t, d.sameReply(exec, nil, a, b))
}

func TestNormalizeReplacesNodeSpecificValues(t *testing.T) {
	id := strings.Repeat("a", 40)
	s := &side{addrs: []string{"127.0.0.1:12182"}, ports: map[string]string{"12182": portName(0)}}
	s.ids[0] = id
	s.epochs[0] = 3
	s.makeNames()
	for raw, want := range map[string]string{
		"-MOVED 12182 127.0.0.1:12182\r\n":                    `-"MOVED 12182 <addr1>"`,
		"-ERR Unknown node " + id + "\r\n":                    `-"ERR Unknown node <id1>"`,
		"*2\r\n:12182\r\n*2\r\n$9\r\n127.0.0.1\r\n:12182\r\n": `*[:"12182" *[$"<host>" :"<port1>"]]`,
		"*2\r\n$4\r\nport\r\n:12182\r\n":                      `*[$"port" :"<port1>"]`,
		"+STILL 3\r\n":                                        `+"STILL <epoch+0>"`,
		"+BUMPED 4\r\n":                                       `+"BUMPED <epoch+1>"`,
		"$8\r\nBUMPED 4\r\n":                                  `$"BUMPED 4"`,
		"*2\r\n$2\r\nid\r\n:5\r\n":                            `*[$"id" :"<client>"]`,
	} {
		require.Equal(t, want, s.normalize(parse([]byte(raw)), 0).String())
	}
	request := s.request(nil, newCommand(exact, "MIGRATE <host1> <port1> <id1>"))
	require.Equal(t, "*4\r\n$7\r\nMIGRATE\r\n$9\r\n127.0.0.1\r\n$5\r\n12182\r\n$40\r\n"+id+"\r\n", string(request))
}

// If several entries match, the method `find` returns the first one.
func TestAcceptedDifferenceIsFound(t *testing.T) {
	table := acceptedDifferenceList{
		{"role", func(c command, a, b string) bool { return c.is("ROLE") && a != b }, "no replication"},
		{"all", func(command, string, string) bool { return true }, ""},
	}
	name, ok := table.find(newCommand(exact, "role"), "a", "b")
	require.True(t, ok)
	require.Equal(t, "role", name)
	_, ok = table[:1].find(newCommand(exact, "GET k"), "a", "b")
	require.False(t, ok)
	require.Equal(t, map[string]string{"role": "no replication"}, table.reasons(map[string]int{"role": 2}))
}

// Two sources with the same random numbers must give the same steps. Otherwise a run could not be repeated.
func TestSameSourceGivesSameSteps(t *testing.T) {
	draw := func(src source) []step {
		g := newGenerator(src)
		var steps []step
		for range 500 {
			steps = append(steps, g.next())
		}
		return steps
	}
	require.Equal(t, draw(seeded(7)), draw(seeded(7)))
	require.NotEqual(t, draw(seeded(7)), draw(seeded(8)))

	bytes := []byte(strings.Repeat("what a fuzzer says", 100))
	require.Equal(t, draw(&fuzzSource{bytes}), draw(&fuzzSource{bytes}))
}

func TestReplyClass(t *testing.T) {
	for raw, want := range map[string]string{
		"+OK\r\n":                               "OK",
		"+BUMPED 4\r\n":                         "BUMPED",
		"-MOVED 1 127.0.0.1:1\r\n":              "MOVED",
		"-ERR no such key\r\n":                  "ERR",
		"-NOAUTH\r\n":                           "NOAUTH",
		"-CLUSTERDOWN Hash slot not served\r\n": "CLUSTERDOWN Hash slot not served",
		"-CLUSTERDOWN The cluster is down and only accepts read commands\r\n": "CLUSTERDOWN The cluster is down and only accepts read commands",
		"-CLUSTERDOWN The cluster is down\r\n":                                "CLUSTERDOWN The cluster is down",
		":-1\r\n":                                                             "integer",
		"$-1\r\n":                                                             "null bulk",
		"*-1\r\n":                                                             "null array",
		"_\r\n":                                                               "null",
		"%0\r\n":                                                              "map",
	} {
		require.Equal(t, want, class([]byte(raw)))
	}
}
