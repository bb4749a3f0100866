package refnode

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/decimal"
)

// Each validator in this file checks the special format of one or two parameters.

func memoryOrPercent(value string) (kept, problem string) {
	if kept, problem = memory(0)(value); problem == "" {
		return kept, ""
	}
	digits, isPercent := strings.CutSuffix(value, "%")
	switch n, ok := decimal.Parse(digits); {
	case !isPercent || !ok || n < 0:
		return "", "argument must be a memory or percent value"
	case n > 100:
		return "", "percentage argument must be less or equal to 100"
	case n == 0:
		return digits, ""
	}
	return value, ""
}

// clamped returns a validator for numbers. The validator first calls `check`, and then limits the number to the range
// from `least` to `most`.
func clamped(check validator, least, most int64) validator {
	return func(value string) (kept, problem string) {
		if kept, problem = check(value); problem != "" {
			return "", problem
		}
		n, _ := decimal.Parse(kept)
		return strconv.FormatInt(min(max(n, least), most), 10), ""
	}
}

// savePoints validates the parameter "save", such as "3600 1 300 100". Each pair is a number of seconds and a number
// of changes.
func savePoints(value string) (kept, problem string) {
	words := strings.Fields(value)
	for i, word := range words {
		if n, ok := decimal.Parse(word); !ok || n < 0 || (n == 0 && i%2 == 0) || len(words)%2 != 0 {
			return "", "Invalid save parameters"
		}
	}
	return strings.Join(words, " "), ""
}

func shutdownFlags(value string) (kept, problem string) {
	flags, words := []string{"default", "save", "nosave", "now", "force"}, strings.Split(strings.ToLower(value), " ")
	for _, word := range words {
		if _, problem = oneOf(flags...)(word); problem != "" {
			return "", problem
		}
	}
	if slices.Contains(words, "save") && slices.Contains(words, "nosave") {
		return "", "shutdown options SAVE and NOSAVE can't be used simultaneously"
	}
	given := slices.DeleteFunc(flags[1:], func(flag string) bool { return !slices.Contains(words, flag) })
	return cmp.Or(strings.Join(given, " "), "default"), ""
}

func oomScores(value string) (kept, problem string) {
	words := strings.Fields(value)
	if len(words) != 3 {
		return "", "wrong number of arguments"
	}
	for _, word := range words {
		if _, problem = integer(-2000, 2000)(word); problem != "" {
			return "", "Invalid oom-score-adj-values, elements must be between -2000 and 2000."
		}
	}
	return value, ""
}

var titleVariables = regexp.MustCompile(`\{\{|\{(title|listen-addr|server-mode|port|tls-port|unixsocket|config-file)\}`)

func titleTemplate(value string) (kept, problem string) {
	if strings.TrimSpace(value) == "" || strings.Contains(titleVariables.ReplaceAllString(value, ""), "{") {
		return "", "template format is invalid or contains unknown variables"
	}
	return value, ""
}
