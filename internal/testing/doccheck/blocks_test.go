package doccheck

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGoBlocksCompile(t *testing.T) {
	c, all := newChecker(t), repository(t)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		for _, b := range all[name].blocks {
			for _, err := range c.check(name, b) {
				t.Error(err)
			}
		}
	}
}

func TestFaultsInBlocksAreFound(t *testing.T) {
	c := newChecker(t)
	for code, want := range map[string]string{
		`client.Fetch(ctx)`:                          "page.md:7: client.Fetch undefined",
		"...\nclient.Get(\"key\")":                   "page.md:8: not enough arguments",
		`handle(slotmesh.Options{Address: "a"})`:     "unknown field Address",
		`v, err := client.Get(ctx, "k").Val()`:       "assignment mismatch",
		`return client.Fetch(ctx)`:                   "client.Fetch undefined",
		`slotmesch.New(ctx)`:                         "undefined: slotmesch",
		`o := Options{}`:                             "undefined: Options",
		`func f() error { return 1 }`:                "cannot use 1",
		`f := func() error { return 1 }`:             "cannot use 1",
		`if err != nil {`:                            "expected",
		"package main\nfunc main() { _ = client }":   "undefined: client",
		"package main\nimport \"os\"\nfunc main(){}": "not used",
	} {
		errs := c.check("page.md", block{7, code})
		require.NotEmpty(t, errs, code)
		require.ErrorContains(t, errs[0], want, code)
	}
}

// A checker type-checks blocks. It reads the compiled packages from the build cache, and builds no block.
type checker struct {
	files    *token.FileSet
	assumed  *ast.File
	program  *ast.File         // the last block that was a whole file, and no test
	paths    map[string]string // import paths by package name
	importer types.Importer
}

func newChecker(t *testing.T) *checker {
	t.Helper()
	c := &checker{files: token.NewFileSet(), paths: make(map[string]string)}
	var err error
	c.assumed, err = parser.ParseFile(c.files, "assumed.go", nil, 0)
	require.NoError(t, err)
	var assumed []string
	for _, spec := range c.assumed.Imports {
		assumed = append(assumed, strings.Trim(spec.Path.Value, `"`))
	}

	for path, name := range goList(t, "{{.Name}}", "std") {
		other := c.paths[name]
		if !strings.Contains(path, "internal") && !strings.HasPrefix(path, "vendor/") && (other == "" || path > other) {
			c.paths[name] = path // of several packages named rand, this is math/rand/v2
		}
	}
	for path, name := range goList(t, "{{.Name}}", assumed...) {
		c.paths[name] = path
	}
	compiled := goList(t, "{{.Export}}", append([]string{"-export", "-deps"}, assumed...)...)
	c.importer = importer.ForCompiler(c.files, "gc", func(path string) (io.ReadCloser, error) {
		if compiled[path] == "" {
			maps.Copy(compiled, goList(t, "{{.Export}}", "-export", path))
		}
		return os.Open(compiled[path])
	})
	return c
}

// goList returns a field of packages by their import path.
func goList(t *testing.T, field string, args ...string) map[string]string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"list", "-f", "{{.ImportPath}} " + field}, args...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	require.NoError(t, err, "if a block needs another module, import it in assumed.go and run make tidy")
	fields := make(map[string]string)
	for line := range strings.Lines(string(out)) {
		path, value, _ := strings.Cut(strings.TrimRight(line, "\r\n"), " ")
		fields[path] = value
	}
	return fields
}

var omission = regexp.MustCompile(`(?m)^[ \t]*\.\.\.[ \t]*$`)

// check returns the compile errors of a block on the named page.
func (c *checker) check(page string, b block) (errs []error) {
	code := fmt.Sprintf("\n//line %s:%d\n%s\n", page, b.line, omission.ReplaceAllString(b.code, ""))
	config := types.Config{Importer: c.importer, Error: func(err error) { errs = append(errs, err) }}

	if _, err := parser.ParseFile(c.files, "", code, parser.PackageClauseOnly); err == nil {
		file, err := parser.ParseFile(c.files, "", code, 0)
		if err != nil {
			return []error{err}
		}
		files := []*ast.File{file}
		if !strings.Contains(b.code, "\nfunc Test") {
			c.program = file
		} else if c.program != nil && c.files.Position(c.program.Pos()).Filename == page {
			files = append(files, c.program) // a test file belongs to the program before it on its page
		}
		_, _ = config.Check("block", c.files, files, nil)
		return errs
	}

	// A block that is no list of declarations becomes the body of a function.
	const header = "package doccheck;"
	file, err := parser.ParseFile(c.files, "", header+code, 0)
	if err != nil {
		if file, err = parser.ParseFile(c.files, "", header+"func _() {"+code+"}", 0); err != nil {
			return []error{err}
		}
		discardResults(file.Decls[0].(*ast.FuncDecl).Body)
	}
	qualifiers := c.addImports(file)
	_, _ = config.Check("block", c.files, []*ast.File{c.assumed, file}, nil)
	return slices.DeleteFunc(errs, func(err error) bool {
		text := err.(types.Error).Msg
		name, undefined := strings.CutPrefix(text, "undefined: ")
		readersOwn := undefined && token.IsIdentifier(name) && !token.IsExported(name) && !qualifiers[name]
		return readersOwn || strings.Contains(text, "and not used")
	})
}

// discardResults turns each "return x" of a function body into a call that takes any arguments.
func discardResults(body *ast.BlockStmt) {
	ast.Inspect(body, func(n ast.Node) bool {
		var list []ast.Stmt
		switch n := n.(type) {
		case *ast.FuncLit:
			return false
		case *ast.BlockStmt:
			list = n.List
		case *ast.CaseClause:
			list = n.Body
		case *ast.CommClause:
			list = n.Body
		}
		for i, stmt := range list {
			if r, ok := stmt.(*ast.ReturnStmt); ok {
				list[i] = &ast.ExprStmt{X: &ast.CallExpr{Fun: &ast.Ident{NamePos: r.Pos(), Name: "returned"}, Args: r.Results}}
			}
		}
		return true
	})
}

// addImports imports the packages that file uses. It returns all names that stand before a dot.
func (c *checker) addImports(file *ast.File) map[string]bool {
	qualifiers := make(map[string]bool)
	imports := &ast.GenDecl{Tok: token.IMPORT}
	for n := range ast.Preorder(file) {
		if selector, ok := n.(*ast.SelectorExpr); ok {
			if x, ok := selector.X.(*ast.Ident); ok && !qualifiers[x.Name] {
				qualifiers[x.Name] = true
				if path := c.paths[x.Name]; path != "" && len(file.Imports) == 0 {
					imports.Specs = append(imports.Specs, &ast.ImportSpec{Path: &ast.BasicLit{ValuePos: x.Pos(), Kind: token.STRING, Value: strconv.Quote(path)}})
				}
			}
		}
	}
	file.Decls = slices.Insert(file.Decls, 0, ast.Decl(imports))
	return qualifiers
}
