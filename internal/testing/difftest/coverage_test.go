//go:build integration

package difftest

import (
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	commandtable "github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

// An exclusion names commands or parameters that the random tests leave out.
type exclusion struct{ names, reason string }

type exclusions []exclusion

func (all exclusions) contain(name string) bool {
	return slices.ContainsFunc(all, func(e exclusion) bool { return slices.Contains(strings.Fields(e.names), name) })
}

var excludedCommands = exclusions{
	{"save bgsave bgrewriteaof config|rewrite", "a node has no disk"},
	{"module|load module|loadex module|unload", "a node cannot load C code"},
	{"command|docs latency|doctor latency|graph memory|doctor memory|malloc-stats lolwut", "the reply is a text for people"},
	{"latency|help memory|help module|help object|help slowlog|help xgroup|help xinfo|help", "a node lists only the names of the subcommands"},
	{"script|debug pfselftest", "they debug the internals of Redis"},
	{"sync psync", "the reply is a stream with an RDB file; package mixedcluster tests replication with real servers"},
}

// generatedCommands returns the commands and subcommands that the random tests send to embedded nodes.
func generatedCommands(t *testing.T) map[string]bool {
	g, sent := newGenerator(seeded(1)), map[string]bool{}
	add := func(tmpl template, omits bool) {
		for range 60 {
			for _, c := range g.fill(tmpl) {
				if !omits || !isOmitted(c) {
					sent[strings.ToLower(c.args[0])] = true
					sent[strings.ToLower(strings.Join(c.args[:min(2, len(c.args))], "|"))] = true
				}
			}
		}
	}
	for _, tmpl := range slices.Concat(templates, fixedTemplates, topologyTemplates) {
		add(tmpl, true)
	}
	for _, d := range dataTemplates(t) {
		add(d.template, false)
	}
	for _, s := range serverTemplates(t) {
		add(template{text: s.text}, false)
	}
	return sent
}

func TestEveryCommandOfRedisIsGeneratedOrExcluded(t *testing.T) {
	requireDefaultVersion(t)
	real := dataSide{t: t, commands: mustDial(t, thirdReal(t).Addrs()[0])}
	sent, listed := generatedCommands(t), parse([]byte(real.do("COMMAND LIST"))).elems
	require.Len(t, listed, len(commandNames))
	for _, name := range listed {
		assert.NotEqual(t, sent[name.text], excludedCommands.contain(name.text), "%s needs either a template or an exclusion", name.text)
	}
}

func TestEveryDataCommandOfNewerVersionsIsGenerated(t *testing.T) {
	sent := generatedCommands(t)
	for _, v := range dialect.Imitated() {
		for spec := range commandtable.For(v).All() {
			assert.True(t, sent[spec.Name] || !spec.Keyed(), spec.Name)
		}
	}
}

// requireDefaultVersion skips the test unless it runs on Linux, and the real server has the version that embedded
// nodes imitate by default.
func requireDefaultVersion(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("embedded nodes imitate redis-server on Linux; run this test there")
	}
	if want := dialect.Imitated()[0]; imitatedVersion(t) != want.Name() {
		t.Skipf("the server commands of embedded nodes are those of %v; select such a server with SLOTMESH_SERVER", want)
	}
}
