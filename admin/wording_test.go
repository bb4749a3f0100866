//go:build integration

package admin_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"net"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/advice"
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

func TestAdviceOfAnErrorHasLinesToPaste(t *testing.T) {
	a, err := admin.New(admin.Options{Addrs: []string{"a:1", "b:2"}})
	require.NoError(t, err)
	defer a.Close()
	for message, want := range map[string][]string{
		"it has 3 stray keys: run Fix first; or run Fix":                                      {"ops fix -addrs a:1,b:2"},
		"run Fix with SetAsideConflicts to keep both":                                         {"ops fix -addrs a:1,b:2 -set-aside-conflicts"},
		advice.RestoreSlots("0-9,12") + ", and go on":                                         {"ops restore -addrs a:1,b:2 -slots 0-9,12 BACKUP"},
		advice.Replace(&net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 3}, false, false, false): {"ops health -addrs a:1,b:2"},
		`key "; run Fix;" is missing: run Restore again`:                                      nil,
		"run Fix with GiveUp for its slots, or run RemoveNode":                                nil,
	} {
		assert.Equal(t, want, a.Commands(message), message)
	}
}
