//go:build integration

package difftest

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// A serverTemplate is a line of testdata/server_commands.txt.
type serverTemplate struct {
	text         string
	mask         mask
	fixed, admin bool
}

func serverTemplates(tb testing.TB) (all []serverTemplate) {
	text, err := os.ReadFile("testdata/server_commands.txt")
	require.NoError(tb, err)
	for line := range strings.SplitSeq(string(text), "\n") {
		first, rest, _ := strings.Cut(line, " ")
		s := serverTemplate{mask: masks[first]}
		if s.mask != nil {
			line = rest
		}
		line, s.admin = strings.CutPrefix(line, "admin ")
		if s.text, s.fixed = strings.CutPrefix(line, "fixed "); first != "" && first != "#" {
			all = append(all, s)
		}
	}
	return all
}

// A serverStep has the commands that one client sends in one write.
type serverStep struct {
	name     string // groups the steps for the report: the test reports at most one difference per name
	client   int
	commands []command
	mask     mask
}

const (
	resetConnection = "RESET ; HELLO 2|3"
	resetServer     = "ACL DELUSER ann bob ; FLUSHALL ; FUNCTION FLUSH ; SCRIPT FLUSH ; CONFIG SET slowlog-log-slower-than -1"
)

func (g *generator) serverStep(s serverTemplate) serverStep {
	step := serverStep{s.text, g.src.IntN(2), g.fill(template{text: s.text}), s.mask}
	if !s.fixed && !s.admin && g.chance(8) {
		c := &step.commands[0]
		g.makeInvalid(c)
		for i, arg := range c.args {
			c.args[i] = strings.ReplaceAll(arg, "\x00", "") // remove null bytes: Redis cuts a name off at a null byte, but an embedded node does not
		}
	}
	// Redis 7.0.15 can crash if a subscribed client changes its own ACL user. So RESET comes before ACL SETUSER: it
	// ends the subscriptions and switches to the default user.
	if s.admin || strings.HasPrefix(s.text, "ACL SETUSER") || g.chance(10) {
		step.commands = append(g.fill(template{text: resetConnection}), step.commands...)
	}
	return step
}

// serverRound returns one round of random steps. The first step resets the node.
//
// Most steps come from a few templates that are next to each other in the list `all`. Such templates are usually
// related, so their commands affect each other.
func (g *generator) serverRound(all []serverTemplate, parameters []parameter) []serverStep {
	const length, neighbours = 100, 16
	steps := []serverStep{g.serverStep(serverTemplate{text: resetServer, admin: true})}
	for first := g.src.IntN(len(all)); len(steps) < length; {
		switch {
		case g.chance(15):
			steps = append(steps, g.parameterStep(parameters[g.src.IntN(len(parameters))]))
		case g.chance(4):
			steps = append(steps, g.serverStep(all[g.src.IntN(len(all))]))
		default:
			steps = append(steps, g.serverStep(all[(first+g.src.IntN(neighbours))%len(all)]))
		}
	}
	return steps
}

func TestServerCommandsReplyLikeRedis(t *testing.T) {
	t.Parallel()
	requireDefaultVersion(t)
	real := newServerSide(t, realcluster.Start(t, realcluster.Config{Masters: 1}).Addrs()[0])
	embedded := newServerSide(t, clustertest.Start(t, clustertest.Config{Masters: 1, Elect: true}).Addrs()[0])
	g, all, parameters := newGenerator(seeded(testseed.First(t))), serverTemplates(t), parametersOf(real)
	reported := map[string]bool{}
	for sent := 0; sent < commandCount(8000); {
		steps := g.serverRound(all, parameters)
		for i, step := range steps {
			connectBoth(real, embedded, i == 0)
			sent += len(step.commands)
			want, got := real.run(step), embedded.run(step)
			if want == got {
				continue
			}
			if !reported[step.name] {
				t.Errorf("%v\n%s\nafter: %v", step, showDifference(want, got), steps[max(0, i-10):i])
			}
			reported[step.name] = true
			break // the two nodes may now be in different states, so the rest of the round cannot be compared
		}
	}
}

func (s serverStep) String() string { return fmt.Sprintf("client %d: %q", s.client, s.commands) }

// showDifference returns the parts of two texts around their first difference.
func showDifference(real, embedded string) string {
	const before, after = 80, 160
	at := 0
	for at < min(len(real), len(embedded)) && real[at] == embedded[at] {
		at++
	}
	part := func(text string) string {
		return strings.ReplaceAll(text[max(0, at-before):min(len(text), at+after)], "\n", " ")
	}
	return "real:     " + part(real) + "\nembedded: " + part(embedded)
}

// A parameter is a configuration parameter of the real server, with its initial value.
type parameter struct{ name, initial string }

var excludedParameters = exclusions{
	{"bind bind-source-addr port replica-read-only slave-read-only", "a node cannot change them"},
	{"dir logfile pidfile", "each process has its own files"},
	{"requirepass masterauth", "a node hides passwords in CONFIG GET"},
	{"appendonly oom-score-adj maxclients activedefrag", "the result depends on the operating system or the build"},
	{"maxmemory maxmemory-clients latency-monitor-threshold", "with small values, later replies depend on memory or on time"},
}

// parametersOf returns the configuration parameters of the real server, sorted by name. It leaves out
// excludedParameters, and the TLS parameters, which only some builds of Redis have.
func parametersOf(real *serverSide) (all []parameter) {
	real.do(0, "CONFIG SET slowlog-log-slower-than -1")
	for pair := range slices.Chunk(real.do(0, "CONFIG GET *").elems, 2) {
		if name := pair[0].text; !excludedParameters.contain(name) && !strings.HasPrefix(name, "tls-") {
			all = append(all, parameter{name, pair[1].text})
		}
	}
	slices.SortFunc(all, func(a, b parameter) int { return cmp.Compare(a.name, b.name) })
	return all
}

var parameterValues = strings.Split("|yes|NO|x|0|1|-1|100|1000|65536|2147483648|9223372036854775807|1.5|2mb|1G|1 2|1 2 3|"+
	"KEA|Eg$|allkeys-lru|always|hostname|nosave now|save nosave|{x}|{port}|1 2 3000|pubsub 1mb 1mb 10", "|")

// parameterStep returns a step that sets a parameter to a random value, reads it, and restores it. The commands run in
// a transaction, so that the server's periodic tasks never use the random value.
func (g *generator) parameterStep(p parameter) serverStep {
	set := func(text string) command { return command{args: []string{"CONFIG", "SET", p.name, text}} }
	commands := append(g.fill(template{text: resetConnection + " ; MULTI"}),
		set(p.initial), set(g.oneOf(parameterValues)), newCommand(exact, "CONFIG GET "+p.name), set(p.initial), newCommand(exact, "EXEC"))
	return serverStep{name: p.name, client: g.src.IntN(2), commands: commands}
}
