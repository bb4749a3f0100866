package plan

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// parseUse reads "get", "set" or "push", which depends on its data, and then one letter for each key, * for all keys, or - for none.
func parseUse(line string) Use {
	words := strings.Fields(line)
	return Use{Writes: words[0] != "get", Depends: words[0] == "push", AllKeys: words[1] == "*", Keys: strings.Split(strings.Trim(words[1], "*-"), "")}
}

func TestOutOfOrder(t *testing.T) {
	for pipeline, fails := range map[string]bool{ // about the command with the question mark
		"set a ?; set a refused": false,
		"set a ?; set a ran":     true,
		"set a ?; get a ran":     true,
		"get a ?; set a ran":     true,
		"get a ?; get a ran":     false,
		"set a ?; set b ran":     false,
		"set ab ?; set bc ran":   true,
		"set a ?; set a lost":    true,
		"set a ?; get a lost":    false,
		"set a ran; set a ?":     false,
		"set a lost; get a ?":    true,
		"get a lost; set a ?":    false,
		"set a lost ?":           false,
		"set * ?; get a ran":     true,
		"set * ?; get * ran":     true,
		"set * ?; set - ran":     false,
		"set - ?; set * ran":     false,
		"set a ?; get * ran":     true,
		"get * ?; get a ran":     false,
		"set * lost; set a ?":    true,

		"set a ran; set a lost repeats ?":                       false,
		"set a ran; push a lost repeats ?":                      true,
		"set a ran; push a lost repeats resumes ?":              false,
		"set b ran; push a lost repeats ?":                      false,
		"get a ran; push a lost repeats ?":                      false,
		"set a lost repeats; push a lost repeats ?":             false,
		"set a ran; push ab lost repeats; set a lost repeats ?": true,
		"set a ran; set b lost repeats ?; push ab lost repeats": true,

		"set a lost repeats ?; set a lost repeats":              false,
		"set a lost repeats; set a lost repeats ?":              false,
		"set a lost repeats; get a lost ?":                      false,
		"set a refused ?; set a lost repeats":                   true,
		"get a lost ?; set a lost repeats":                      true,
		"set a lost repeats ?; set a lost":                      true,
		"set a lost; set a lost repeats ?":                      true,
		"set a lost repeats; set a lost repeats ?; get a ran":   true,
		"set a lost; set b lost repeats ?; set ab lost repeats": true,
		"set a lost; set z lost repeats ?; set ab lost repeats": false,
		"set f lost repeats ?; set ef lost repeats; set de lost repeats; set cd lost repeats; set bc lost repeats; set ab lost repeats; set a lost": true,
	} {
		var cmds []Attempted
		for line := range strings.SplitSeq(pipeline, ";") {
			cmds = append(cmds, Attempted{Use: parseUse(line), Ran: strings.Contains(line, "ran"), Lost: strings.Contains(line, "lost"),
				Repeats: strings.Contains(line, "repeats"), Resumes: strings.Contains(line, "resumes")})
		}
		before, _, _ := strings.Cut(pipeline, "?")
		require.Equal(t, fails, OutOfOrder(cmds)[strings.Count(before, ";")], pipeline)
	}
}

func TestReplays(t *testing.T) {
	for pipeline, want := range map[string][]Group{
		"set a ran; push a lost":  {{0, 1}},
		"set a ran; set a lost":   nil,
		"set a lost; push a lost": nil,
		"set a ran; set z ran; push ab ran; push a ran; push b lost": {{0, 2, 3, 4}},
		"set a ran; set b ran; push b lost; push a lost":             {{0, 3}, {1, 2}},
		"set * ran; set b ran; push a lost":                          {{0, 1, 2}},
		"get a ran; set a ran; push a lost":                          {{1, 2}},
		"set a ran; get a ran; push a lost":                          nil,
		"set a ran once; push a lost":                                nil,
		"set a ran; push a lost; push a lost once":                   nil,
	} {
		var cmds []Attempted
		for line := range strings.SplitSeq(pipeline, ";") {
			ran, twice := strings.Contains(line, "ran"), !strings.Contains(line, "once")
			cmds = append(cmds, Attempted{Use: parseUse(line), Ran: ran, Lost: !ran, Repeats: !ran && twice, MayReplay: ran && twice})
		}
		got := Replays(cmds)
		require.ElementsMatch(t, want, got, pipeline)
		for _, i := range slices.Concat(got...) {
			require.False(t, OutOfOrder(cmds)[i], pipeline)
		}
	}
}

func TestDue(t *testing.T) {
	for pipeline, want := range map[string]string{
		"set a; set a":                       "send send",
		"set a; set b paused; set c":         "send wait wait",
		"set a paused; set b elsewhere":      "wait send",
		"set - paused; set -":                "wait send",
		"set a @x; set b @x":                 "send send",
		"set a @x; set b; set c @x":          "send wait wait",
		"set a @x; set b @y":                 "send wait+reroute",
		"set a; set b @x; set c":             "send send+reroute send",
		"set a paused; set b @x":             "wait wait+reroute",
		"set ab; set a":                      "send send",
		"set a migrating; set ab":            "send send",
		"set ab migrating; set c; get a":     "send send wait",
		"set ab migrating; get a; set c":     "send wait wait",
		"get ab migrating; get a; set a":     "send send wait",
		"set ab migrating; set ab; get ab":   "send send send",
		"get ab migrating; set ab; get a":    "send wait wait",
		"set ab migrating; set bc migrating": "send wait",
		"set ab migrating overdue; set a":    "send send",
		"set ab migrating; set a overdue":    "send wait",
	} {
		var cmds []Retry
		for line := range strings.SplitSeq(pipeline, ";") {
			c := Retry{Use: parseUse(line), Paused: strings.Contains(line, "paused"), Migrating: strings.Contains(line, "migrating"), Turns: maxTurns}
			_, c.Target, _ = strings.Cut(line, "@")
			switch {
			case len(c.Keys) == 0:
				c.Slot = AnySlot
			case strings.Contains(line, "elsewhere"):
				c.Slot = 1
			case strings.Contains(line, "overdue"):
				c.Turns++
			}
			cmds = append(cmds, c)
		}
		var got []string
		for _, c := range Due(cmds) {
			got = append(got, map[bool]string{true: "send", false: "wait"}[c.Send]+map[bool]string{true: "+reroute"}[c.Reroute])
		}
		require.Equal(t, want, strings.Join(got, " "), pipeline)
	}
}
