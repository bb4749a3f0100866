//go:build integration

package deployments_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/command"
)

// notSent has the strings that spell a command, although the client does not send it on its own. The keys are files.
var notSent = map[string][]string{
	"goredis_methods.go": {"shutdown"}, // the result of Client.Shutdown
	"goredis_monitor.go": {"monitor"},  // recognizes the caller's MONITOR
	"batch/batch.go":     {"msetex"},   // the name of a function in errors
	"batch/msetex.go":    {"msetex"},   // the name of the caller's command in errors
	"batch/options.go":   {"keys"},     // the name of a limit
	"batch/plan.go":      {"wait"},     // a word in a message
}

// TestSourceBuildsOnlyListedCommands also covers the paths that no scenario reaches. It regards every string that spells a
// command as a request, unless the code only compares with it. It cannot see calls of the typed methods of go-redis.
func TestSourceBuildsOnlyListedCommands(t *testing.T) {
	table, files := readTable(t), token.NewFileSet()
	found := make(map[string]bool)
	for _, path := range clientFiles(t) {
		file, err := parser.ParseFile(files, root+path, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		visitStrings(file, func(at token.Pos, text, next string) {
			name := commandIn(text, next)
			found[name] = true
			if _, listed := table[name]; name != "" && !listed && !slices.Contains(notSent[path], name) {
				t.Errorf("%s:%d builds %s, but %s. If it is no request, add it to notSent", path, files.Position(at).Line, name, notListed)
			}
			for _, call := range luaCall.FindAllStringSubmatch(text, -1) {
				if !slices.Contains(table["eval"], "+"+strings.ToLower(call[1])) {
					t.Errorf("a script at %s:%d calls %s, but the row of EVAL in %s lacks it", path, files.Position(at).Line, call[1], ownCommands)
				}
			}
		})
	}
	require.Subset(t, found, []string{"asking", "cluster|slots", "client|tracking", "dbsize"}, "the search must find each way to build a command")
}

var (
	luaCall     = regexp.MustCompile(`redis\.p?call\(['"](\w+)`)
	wireRequest = regexp.MustCompile(`^\*\d+\r\n\$\d+\r\n(\S+)\r\n(?:\$\d+\r\n(\S+))?`)
)

// commandIn returns the command that a string spells, or "". `next` is the following argument, if that is a string.
func commandIn(text, next string) string {
	if words := wireRequest.FindStringSubmatch(text); words != nil {
		text, next = words[1], words[2]
	}
	name := strings.ToLower(text)
	switch _, known := command.Lookup(name); {
	case !known, hasSubcommands(name) && next == "": // a subcommand in a variable is left to the tests that run the client
		return ""
	case hasSubcommands(name):
		return name + "|" + strings.ToLower(next)
	}
	return name
}

// visitStrings calls visit for each string literal, except for imports, cases, operands of == and !=, and subcommands.
func visitStrings(file *ast.File, visit func(at token.Pos, text, next string)) {
	textOf := func(n ast.Node) (text string) {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, _ = strconv.Unquote(literal.Value)
		}
		return text
	}
	next, skip := make(map[ast.Node]string), make(map[ast.Node]bool)
	ast.Inspect(file, func(n ast.Node) bool {
		var list []ast.Expr
		switch n := n.(type) {
		case *ast.ImportSpec:
			return false
		case *ast.CaseClause:
			for _, value := range n.List {
				skip[value] = true
			}
		case *ast.BinaryExpr:
			if n.Op == token.EQL || n.Op == token.NEQ {
				skip[n.X], skip[n.Y] = true, true
			}
		case *ast.CallExpr:
			list = n.Args
		case *ast.CompositeLit:
			list = n.Elts
		case *ast.BasicLit:
			if !skip[n] {
				visit(n.Pos(), textOf(n), next[n])
			}
		}
		for i := 1; i < len(list); i++ {
			next[list[i-1]], skip[list[i]] = textOf(list[i]), hasSubcommands(strings.ToLower(textOf(list[i-1])))
		}
		return true
	})
}

// clientFiles returns the source files of the client, relative to the root of the module. It leaves out package command,
// which describes all commands and sends none.
func clientFiles(t *testing.T) (paths []string) {
	all, err := filepath.Glob(root + "*.go")
	require.NoError(t, err)
	for _, dir := range []string{"batch", "routing", "slotmap", "internal/client"} {
		require.NoError(t, filepath.WalkDir(root+dir, func(path string, _ fs.DirEntry, err error) error {
			all = append(all, path)
			return err
		}))
	}
	for _, path := range all {
		path = strings.TrimPrefix(filepath.ToSlash(path), root)
		if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") && !strings.HasPrefix(path, "internal/client/command/") {
			paths = append(paths, path)
		}
	}
	return paths
}
