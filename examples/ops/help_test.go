package main

import (
	"flag"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func help(t *testing.T, words ...string) string {
	var out strings.Builder
	require.Equal(t, exitOK, run(t.Context(), words, &out, &out))
	return out.String()
}

func TestHelpBeginsWithExamplesAndLeavesConnectingToOnePage(t *testing.T) {
	connect := help(t, "help", "connect")
	for _, c := range slices.Concat(commands, synonyms) {
		text := help(t, c.name, "-h")
		assert.Regexp(t, `^(  ops .*\n){2,3}\nusage: ops `+c.name, text)
		var s session
		s.declare("")
		c.prepare(&s)
		s.flags.VisitAll(func(f *flag.Flag) {
			listed := regexp.MustCompile(`(?m)(^  |; also )-` + f.Name + `(\s|;)`)
			if useless := (isPlaceFlag(f.Name) && !c.locates()) || (f.Name == "accept" && c.name == "prune"); !useless {
				assert.NotEqual(t, listed.MatchString(connect), listed.MatchString(text), "-%s of %s must be on one page", f.Name, c.name)
			}
		})
	}
}

func TestExamplesOfTheHelpParse(t *testing.T) {
	for _, c := range commands {
		for _, example := range manuals[c.name].examples {
			var out strings.Builder
			s := session{stdout: &out, stderr: &out}
			s.declare("")
			c.prepare(&s)
			args, err := s.parse(c, strings.Fields(example))
			assert.NoError(t, err, "%s %s: %s", c.name, example, &out)
			assert.GreaterOrEqual(t, len(args), c.fewestArgs(), "%s %s", c.name, example)
		}
	}
}

func TestHelpNamesEachDangerOfPackageAdmin(t *testing.T) {
	doc, err := os.ReadFile("../../admin/doc.go")
	require.NoError(t, err)
	section := regexp.MustCompile(`(?s)# Dangers.*?# How`).Find(doc)
	var documented, offered []string
	for _, match := range regexp.MustCompile(`"([a-z-]+)"`).FindAllSubmatch(section, -1) {
		documented = append(documented, string(match[1]))
	}
	for _, m := range manuals {
		offered = append(offered, strings.Fields(m.dangers)...)
	}
	slices.Sort(offered)
	require.ElementsMatch(t, documented, slices.Compact(offered))
	require.ElementsMatch(t, documented, slices.Collect(maps.Keys(dangers)))
	require.Contains(t, help(t, "restore", "-h"), "\n  deleted-keys ")
}
