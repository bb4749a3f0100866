package advice_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A new message with such a step belongs into this package, behind the way to keep the copy, and needs a trial here.
func TestNoOtherPackageAdvisesAStepThatCanDestroyACopy(t *testing.T) {
	risky := regexp.MustCompile(`\b((re)?start|upgrade|delete|reset) (it|its|them|that|these|the (node|master|replica))\b|bring back|` +
		`(give \w+|for) a full sync|run ForceFailover|(with|set|in) (Takeover|GiveUp|Replace|DeleteExtra|AllowEviction|FLUSHALL)|` +
		`send .*CLUSTER (REPLICATE|RESET)|appendonly no|masterauth|square brackets`)
	outer, _ := filepath.Glob("../../*.go")
	inner, _ := filepath.Glob("../*/*.go")
	require.NotEmpty(t, outer)
	for _, name := range append(outer, inner...) {
		if regexp.MustCompile(`_test\.go$|testbed|advice`).MatchString(name) {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		require.NoError(t, err)
		for n := range ast.Preorder(file) {
			if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
				assert.Empty(t, risky.FindString(literal.Value), "%s: %s", name, literal.Value)
			}
		}
	}
}
