package main

import (
	"errors"
	"flag"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// A byteCount is a flag such as 4096 or 10mb.
type byteCount int64

func (b *byteCount) String() string { return strconv.FormatInt(int64(*b), 10) }

func (b *byteCount) Set(text string) error {
	if n, err := strconv.ParseInt(text, 0, 64); err == nil {
		*b = byteCount(n)
		return nil
	}
	n, err := parseAmount(text)
	if err != nil || !(n >= 1 && n < math.MaxInt64) { // less than one byte would become 0, which means no limit
		return errors.New("want a number of bytes, such as 4096, 500kb or 10mb")
	}
	*b = byteCount(n)
	return nil
}

var amount = regexp.MustCompile(`^(.*?) ?(?:([kmgt])(i?b)?|b)?(?:/s)?$`)

// parseAmount reads a number with the units of redis.conf: 1k is 1000, and 1kb is 1024.
func parseAmount(text string) (float64, error) {
	match := amount.FindStringSubmatch(strings.ToLower(text))
	if match == nil {
		return 0, strconv.ErrSyntax
	}
	n, err := strconv.ParseFloat(match[1], 64)
	if match[2] != "" {
		base := 1000.0
		if match[3] != "" {
			base = 1024
		}
		n *= math.Pow(base, float64(1+strings.Index("kmgt", match[2])))
	}
	return n, err
}

// A duration is a flag such as 90s or 7d.
type duration time.Duration

func (d *duration) String() string { return time.Duration(*d).String() }

var days = regexp.MustCompile(`[\d.]+[dw]`)

func (d *duration) Set(text string) error {
	parsed, err := time.ParseDuration(days.ReplaceAllStringFunc(text, func(part string) string {
		n, err := strconv.ParseFloat(part[:len(part)-1], 64)
		if err != nil {
			return part
		}
		return strconv.FormatFloat(n*map[byte]float64{'d': 24, 'w': 7 * 24}[part[len(part)-1]], 'f', -1, 64) + "h"
	}))
	if err != nil {
		return errors.New("want a number with a unit, such as 500ms, 90s, 12h or 7d")
	}
	*d = duration(parsed)
	return nil
}

const repeatable = "; may be repeated"

// pairs declares a flag of the form name=value that may be repeated.
func pairs(flags *flag.FlagSet, name, usage string) map[string]string {
	values := map[string]string{}
	flags.Func(name, usage+repeatable, func(text string) error {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			return errors.New("the = is missing")
		}
		if old, ok := values[name]; ok && old != value {
			return errors.New("this name has another value already")
		}
		values[name] = value
		return nil
	})
	return values
}

// alias declares another name for a flag.
func alias(flags *flag.FlagSet, name, same string) {
	flags.Var(flags.Lookup(same).Value, name, aliasUsage+same)
}

const aliasUsage = "the same as -"

// mainName returns the name of a flag, or that of the flag for which it is an alias.
func mainName(f *flag.Flag) string {
	if same, ok := strings.CutPrefix(f.Usage, aliasUsage); ok {
		return same
	}
	return f.Name
}

// closest returns the candidate that a mistyped word most likely means, or "".
func closest(word string, candidates []string) (best string) {
	limit := min(3, 1+len(word)/2)
	for _, candidate := range candidates {
		if d := distance(strings.ToLower(word), candidate); d < limit {
			best, limit = candidate, d
		}
	}
	return best
}

// distance returns how many characters must be inserted, deleted or replaced to turn a into b.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0]++
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
