package doccheck

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

const guaranteesPage = "docs/reference/guarantees.md"

func TestNamedTestsExist(t *testing.T) {
	for _, problem := range repository(t).missingTests() {
		t.Error(problem)
	}
}

func TestEachGuaranteeNamesATest(t *testing.T) {
	for _, problem := range repository(t)[guaranteesPage].untestedGuarantees() {
		t.Errorf("%s: %s", guaranteesPage, problem)
	}
}

func TestMissingTestsAreFound(t *testing.T) {
	all := readTree(t, fstest.MapFS{
		"a_test.go": {Data: []byte("package a\nfunc TestRealOne(t *testing.T) {}\n// func TestGone(t *testing.T) {}\n")},
		"a.md":      {Data: []byte("Tests: `TestRealOne`, `TestOwn`, `TestReal`\n```go\nfunc TestOwn(t *testing.T) {}\n```\n")},
		"b.md":      {Data: []byte("`TestOwn`\n```\ngo test -run '^TestGone$'\n```\n")},
	})
	require.Equal(t, []string{
		"a.md:1: there is no TestReal",
		"b.md:1: there is no TestOwn",
		"b.md:3: there is no TestGone",
	}, all.missingTests())
}

func TestUntestedGuaranteesAreFound(t *testing.T) {
	const table = "| guarantee | test |\n|---|---|\n| a | `TestA` |\n"
	for text, want := range map[string][]string{
		"# Title\n## A\n" + table:               nil,
		"## A\n" + table + "| b | soon |\n":     {"this guarantee names no test: | b | soon |"},
		"## A\n" + table + "## B\n- A promise.": {`the section "B" has no table of guarantees`},
		"":                                      {"there are no guarantees"},
	} {
		require.Equal(t, want, parsePage(text).untestedGuarantees(), text)
	}
}

var (
	testName        = regexp.MustCompile(`\bTest[A-Z]\w*`)
	testDeclaration = regexp.MustCompile(`\nfunc (Test\w+)\(`)
	tableBody       = regexp.MustCompile(`\n\|[-:| ]+\n((?:\|.*\n?)+)`)
)

// missingTests reports the tests that a page names, but that neither a test file nor that page declares.
func (all tree) missingTests() (problems []string) {
	declared := make(map[string]bool)
	for _, name := range all.files("_test.go") {
		for _, m := range testDeclaration.FindAllStringSubmatch(all[name].text, -1) {
			declared[m[1]] = true
		}
	}
	for _, name := range all.files(".md") {
		text := all[name].text
		for i, line := range strings.Split(text, "\n") {
			for _, test := range testName.FindAllString(line, -1) {
				if !declared[test] && !strings.Contains(text, "\nfunc "+test+"(") {
					problems = append(problems, fmt.Sprintf("%s:%d: there is no %s", name, i+1, test))
				}
			}
		}
	}
	return problems
}

// untestedGuarantees reports the table rows that name no test. Each section needs a table, so that a section of prose cannot
// escape the check.
func (p page) untestedGuarantees() (problems []string) {
	sections := strings.Split("\n"+strings.Join(p.prose, "\n"), "\n## ")[1:]
	if len(sections) == 0 {
		return []string{"there are no guarantees"}
	}
	for _, section := range sections {
		tables := tableBody.FindAllStringSubmatch(section, -1)
		if len(tables) == 0 {
			title, _, _ := strings.Cut(section, "\n")
			problems = append(problems, fmt.Sprintf("the section %q has no table of guarantees", title))
		}
		for _, table := range tables {
			for row := range strings.Lines(table[1]) {
				if !testName.MatchString(row) {
					problems = append(problems, "this guarantee names no test: "+strings.TrimSpace(row))
				}
			}
		}
	}
	return problems
}
