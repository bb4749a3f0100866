package admin_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
)

func TestOperatorsSeeNoGoIdentifiers(t *testing.T) {
	require.Equal(t, `run ops fix with -give-up (see -addrs): "a Fix \" Fix" in /backups/Import and Import/1`,
		admin.ForOperators(`run Fix with GiveUp (see Options.Addrs): "a Fix \" Fix" in /backups/Import and Import/1`))

	capitalized := regexp.MustCompile(`\b[A-Z][a-z]+\w*`)
	// Names of products, replies of servers, and words of messages that only a Go program can cause.
	allowed := []string{"Redis", "Valkey", "Lua", "Library", "Unknown", "Bad", "Admin", "Options", "Provisioner", "Metrics"}
	files, _ := filepath.Glob("*.go")
	inner, _ := filepath.Glob("internal/*/*.go")
	for _, name := range append(files, inner...) {
		if regexp.MustCompile(`_test\.go$|testbed|page|wording`).MatchString(name) {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		require.NoError(t, err)
		ast.Inspect(file, func(n ast.Node) bool {
			if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
				text, _ := strconv.Unquote(literal.Value)
				text = admin.ForOperators(strings.TrimPrefix(text, "admin.Options{"))
				assert.Subset(t, allowed, capitalized.FindAllString(text, -1), "%s: %s", name, text)
				assert.NotContains(t, text, "Options.", name)
				assert.NotContains(t, text, " docs/", "%s: a user of go install has no docs, so give a URL", name)
			}
			return true
		})
	}
}
