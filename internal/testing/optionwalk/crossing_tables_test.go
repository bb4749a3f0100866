//go:build integration

package optionwalk

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const projectRoot = "../../.."

func TestEachFieldIsCrossedOrHasAReason(t *testing.T) {
	var crossed, known []string
	for _, o := range crossedOptions {
		for _, v := range o.values {
			for _, a := range v.assignments() {
				crossed = append(crossed, a.field)
			}
		}
	}
	for _, paths := range fields {
		for _, path := range paths {
			if outermost, _, _ := strings.Cut(path, "."); slices.Contains(namesIn(notCrossed), outermost) {
				path = outermost
			}
			known = append(known, path)
		}
	}
	requireRowOrReason(t, known, crossed, notCrossed, "crossing_options_test.go")
}

func TestEachWayOfReadingIsCrossed(t *testing.T) {
	for from := crossedOptions[0].readFrom(); from.Valid(); from++ {
		assert.True(t, slices.ContainsFunc(crossedOptions, func(o *option) bool { return o.readFrom() == from }), "ReadFrom %d needs a row in crossedOptions", from)
	}
}

func TestEachKindOfCallIsCrossedOrHasAReason(t *testing.T) {
	var crossed []string
	for _, c := range crossedCalls {
		crossed = append(crossed, strings.Fields(c.covers)...)
	}
	requireRowOrReason(t, slices.Concat(callsIn(t, ".", ""), callsIn(t, "batch", "batch.")), crossed, notCrossedCalls, "crossing_calls_test.go")
}

func namesIn(reasons map[string]string) []string {
	return strings.Fields(strings.Join(slices.Collect(maps.Values(reasons)), " "))
}

func requireRowOrReason(t *testing.T, known, crossed []string, reasons map[string]string, file string) {
	excused := namesIn(reasons)
	slices.Sort(known)
	for _, name := range slices.Compact(known) {
		assert.True(t, slices.Contains(crossed, name) != slices.Contains(excused, name), "%s needs either a row or a reason in %s", name, file)
	}
	for _, name := range slices.Concat(crossed, excused) {
		assert.True(t, slices.Contains(known, name), "%s names %s, which does not exist", file, name)
	}
}

// callsIn returns the exported functions and methods of a package that take a context or return an auto-pipeliner, and its strategies.
func callsIn(t *testing.T, dir, prefix string) (names []string) {
	paths, err := filepath.Glob(filepath.Join(projectRoot, dir, "*.go"))
	require.NoError(t, err)
	for _, path := range slices.DeleteFunc(paths, func(path string) bool { return strings.HasSuffix(path, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, decl := range file.Decls {
			for _, name := range callsOf(decl) {
				names = append(names, prefix+name)
			}
		}
	}
	return names
}

func callsOf(decl ast.Decl) (names []string) {
	switch decl := decl.(type) {
	case *ast.FuncDecl:
		name := decl.Name.Name
		if decl.Recv != nil {
			name = identifiersIn(decl.Recv.List[0].Type)[0] + "." + name
		}
		signature := identifiersIn(decl.Type)
		if decl.Name.IsExported() && ast.IsExported(name) && (slices.Contains(signature, "Context") || slices.Contains(signature, "AutoPipeliner")) {
			return []string{name}
		}
	case *ast.GenDecl:
		if decl.Tok == token.CONST && slices.Contains(identifiersIn(decl), "Strategy") {
			for _, spec := range decl.Specs {
				names = append(names, spec.(*ast.ValueSpec).Names[0].Name)
			}
		}
	}
	return names
}

func identifiersIn(node ast.Node) (names []string) {
	for n := range ast.Preorder(node) {
		if id, ok := n.(*ast.Ident); ok {
			names = append(names, id.Name)
		}
	}
	return names
}

func TestManualDescribesEachAcceptedLoss(t *testing.T) {
	for _, loss := range acceptedLosses {
		page, err := os.ReadFile(filepath.Join(projectRoot, "docs", loss.page))
		require.NoError(t, err)
		assert.True(t, strings.Contains(strings.Join(strings.Fields(string(page)), " "), loss.sentence), "%s no longer says: %s", loss.page, loss.sentence)
	}
}
