package doccheck

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A page is a Markdown file. For a Go file, only text is set.
type page struct {
	text   string
	prose  []string // all lines; those of fenced blocks are empty
	blocks []block  // the Go blocks
}

type block struct {
	line int // number of the first line of the code
	code string
}

func parsePage(text string) (p page) {
	p.text = text
	var fence string // the marks that opened the current block
	var isGo bool
	for line := range strings.Lines(text) {
		trimmed, prose := strings.TrimSpace(line), ""
		switch {
		case fence == "" && (strings.HasPrefix(trimmed, "```") || strings.HasPrefix(trimmed, "~~~")):
			language := strings.TrimLeft(trimmed, "`~")
			fence = strings.TrimSuffix(trimmed, language)
			if isGo = strings.TrimSpace(language) == "go"; isGo {
				p.blocks = append(p.blocks, block{line: len(p.prose) + 2})
			}
		case fence == "":
			prose = strings.TrimRight(line, "\r\n")
		case trimmed == fence:
			fence = ""
		case isGo:
			p.blocks[len(p.blocks)-1].code += line
		}
		p.prose = append(p.prose, prose)
	}
	return p
}

// A tree has the files and folders of a repository by their path. Only Markdown and Go files are read.
type tree map[string]page

func readTree(t *testing.T, files fs.FS) tree {
	t.Helper()
	all := make(tree)
	require.NoError(t, fs.WalkDir(files, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == ".git" || d.Name() == "node_modules") {
			return fs.SkipDir
		}
		var text []byte
		switch path.Ext(name) {
		case ".md":
			text, err = fs.ReadFile(files, name)
			all[name] = parsePage(string(text))
		case ".go":
			text, err = fs.ReadFile(files, name)
			all[name] = page{text: string(text)}
		default:
			all[name] = page{}
		}
		return err
	}))
	return all
}

// files returns the sorted paths that end with suffix.
func (all tree) files(suffix string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return !strings.HasSuffix(name, suffix) })
}

func repository(t *testing.T) tree {
	t.Helper()
	all := readTree(t, os.DirFS("../../.."))
	require.NotEmpty(t, all["README.md"].blocks)
	return all
}
