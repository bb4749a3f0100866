//go:build integration

package difftest

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A nodePair has two connections: one to the first node of an embedded cluster, and one to the first node of a
// real cluster. Both nodes serve the keys with the hash tag {b}.
type nodePair struct {
	t              *testing.T
	embedded, real *conn
}

func dialPair(t *testing.T, embedded deployment, proto string) nodePair {
	open := func(d deployment) *conn {
		c, err := dial(d.Addrs()[0])
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	p := nodePair{t, open(embedded), open(thirdReal(t))}
	p.ask(p.embedded, "HELLO", proto)
	p.ask(p.real, "HELLO", proto)
	return p
}

// startReset starts an embedded cluster and returns it. It resets this cluster and the real cluster (thirdReal), so
// that both have the same slot owners and no data.
func startReset(t *testing.T) deployment {
	embedded := startEmbedded(t)
	d, err := newComparer(embedded, thirdReal(t))
	require.NoError(t, err)
	defer d.close()
	require.NoError(t, d.bumpEpochs())
	require.NoError(t, d.reset())
	return embedded
}

func inBothProtocols(t *testing.T, test func(p nodePair)) {
	for _, proto := range []string{"2", "3"} {
		t.Run("RESP"+proto, func(t *testing.T) { test(dialPair(t, startReset(t), proto)) })
	}
}

func encodeRequest(args ...string) []byte {
	request := resp.AppendArray(nil, len(args))
	for _, arg := range args {
		request = resp.AppendBulk(request, arg)
	}
	return request
}

func (p nodePair) ask(c *conn, args ...string) string {
	require.NoError(p.t, c.send(encodeRequest(args...)))
	reply, err := c.receive()
	require.NoError(p.t, err, args)
	return string(reply)
}

// same checks that both nodes reply with the same bytes.
func (p nodePair) same(args ...string) {
	p.t.Helper()
	want, got := p.ask(p.real, args...), p.ask(p.embedded, args...)
	assert.NotContains(p.t, want, "Error compiling", args)
	if got != want {
		p.t.Errorf("%s\nreal:     %q\nembedded: %q", strings.Replace(strings.Join(args, " "), showValues, "", 1), want, got)
	}
}

func (p nodePair) sameScript(source string) {
	p.t.Helper()
	p.same("EVAL", source, "2", "{b}1", "{b}2", "first", "")
}

// showValues defines a function that describes values exactly: with their types, all digits, and
// the order of their keys.
const showValues = `local function show(...) local out='' for i=1,select('#',...) do local v=select(i,...) ` +
	`if type(v)=='table' then out=out..'{' for k,x in pairs(v) do out=out..show(k,x) end out=out..'}' ` +
	`elseif type(v)=='number' then out=out..v..string.format('(%.17g) ',v) ` +
	`else out=out..type(v)..':'..tostring(v)..' ' end end return out end `

// sameValues compares the values of a Lua expression on both nodes. It first stops Lua's garbage collector, because
// the collector can change the order of a table's keys. This happens if a key is deleted and then set again.
func (p nodePair) sameValues(expression string) {
	p.t.Helper()
	p.sameScript(showValues + "collectgarbage('stop') return show(" + expression + ")")
}

func TestScriptsReplyLikeRedis(t *testing.T) {
	text, err := os.ReadFile("testdata/scripts.txt")
	require.NoError(t, err)
	inBothProtocols(t, func(p nodePair) {
		for line := range strings.SplitSeq(string(text), "\n") {
			if list, ok := strings.CutPrefix(line, "= "); ok {
				for expression := range strings.SplitSeq(list, " ; ") {
					p.sameValues(expression)
				}
			} else if !strings.HasPrefix(line, "# ") {
				p.sameScript(strings.ReplaceAll(line, "↵", "\n"))
			}
			p.same("DEL", "{b}1", "{b}2")
		}
	})
}
