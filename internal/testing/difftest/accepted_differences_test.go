//go:build integration

package difftest

import (
	"regexp"
	"slices"
	"strings"
)

// acceptedDifference is a known difference between real and embedded nodes that is not an error.
type acceptedDifference struct {
	name string

	// match reports whether `a` and `b`, the two replies to c, differ in this accepted way. It receives the replies
	// after they were normalized and formatted with value.String.
	match func(c command, a, b string) bool

	reason string
}

type acceptedDifferenceList []acceptedDifference

// notCompiled matches the error of a script that does not compile. The error may also be an
// element of a reply to EXEC.
var notCompiled = regexp.MustCompile(`-"ERR Error compiling script \(new function\): (\\.|[^"\\])*"`)

// acceptedDifferences lists the ways in which two replies may differ without failing the test. The test uses this list
// only for replies that are not equal.
var acceptedDifferences = acceptedDifferenceList{
	{
		name: "a script that does not compile",
		match: func(_ command, a, b string) bool {
			return notCompiled.MatchString(a) && notCompiled.ReplaceAllString(a, "") == notCompiled.ReplaceAllString(b, "")
		},
		reason: "the compilers have different error texts",
	},
	{
		name: "PFADD on a damaged HyperLogLog",
		match: func(c command, a, b string) bool {
			return c.is("PFADD") && strings.HasPrefix(a, `-"INVALIDOBJ`) && b == `:"1"`
		},
		reason: "if the last opcode is incomplete, Redis reads past the end of the string, and a node returns an error",
	},
	{
		name: "LPOS with the lowest rank",
		match: func(c command, a, b string) bool {
			isEmpty := slices.Contains([]string{"$-1", `_""`, "*[]"}, a)
			return c.is("LPOS") && strings.Contains(c.String(), " RANK -9223372036854775808") && isEmpty &&
				(b[0] != '-' || strings.Contains(b, "out of range"))
		},
		reason: "a node finds nothing; in Redis 7.0 the rank overflows, and later versions refuse it",
	},
	{
		name: "a lexical range of different scores",
		match: func(c command, a, b string) bool {
			isLexical := slices.ContainsFunc([]string{"ZLEXCOUNT", "ZRANGEBYLEX", "ZREVRANGEBYLEX", "ZREMRANGEBYLEX"}, c.is) ||
				(c.is("ZRANGE") || c.is("ZRANGESTORE")) && slices.Contains(c.args, "BYLEX")
			return isLexical && !strings.Contains(c.String(), "}lex") && a[0] != '-' && b[0] != '-'
		},
		reason: "Redis leaves the result unspecified; it happens if an invalid command gets another key than lex",
	},
}

// find returns the name of the first entry that matches the difference between
// the replies `a` and `b`.
func (t acceptedDifferenceList) find(c command, a, b string) (name string, ok bool) {
	for _, d := range t {
		if d.match(c, a, b) {
			return d.name, true
		}
	}
	return "", false
}

// reasons returns the reason for each accepted difference that occurred, by name. The argument `met` counts how often
// each difference occurred.
func (t acceptedDifferenceList) reasons(met map[string]int) map[string]string {
	reasons := map[string]string{}
	for _, d := range t {
		if met[d.name] > 0 {
			reasons[d.name] = d.reason
		}
	}
	return reasons
}

var groupProgress = regexp.MustCompile(`"entries-read" \S+ \$"lag" [^ \]]+`)

// acceptedInNewerVersions lists more accepted differences, for embedded nodes that imitate a version after Redis 7.0.
// In the match functions, `b` is the reply of the real server.
var acceptedInNewerVersions = acceptedDifferenceList{
	{
		name: "encodings, and the order of hashes and sets",
		match: func(c command, _, _ string) bool {
			return c.begins("OBJECT ENCODING") || slices.Contains(c.args, scripts["ordered"])
		},
		reason: "newer servers choose an encoding by the size of the request, and sort fields by expiry time",
	},
	{
		name:   "a negative offset in a range",
		match:  func(c command, a, _ string) bool { return a == "*[]" && strings.Contains(c.String(), " LIMIT -") },
		reason: "some servers return members, but only for the encoding skiplist",
	},
	{
		name: "the lag of a group",
		match: func(_ command, a, b string) bool {
			return groupProgress.ReplaceAllString(a, "") == groupProgress.ReplaceAllString(b, "")
		},
		reason: "after XDEL, XTRIM or a wrong ENTRIESREAD, each version estimates it in another way",
	},
	{
		name: "wrong uses of XREAD",
		match: func(c command, a, b string) bool {
			return c.is("XREAD") && (strings.Contains(b, "last element ID is 0-0") || strings.Contains(a, "Unbalanced") && strings.Contains(b, "Unbalanced"))
		},
		reason: "some versions have a different error for the ID +",
	},
	{
		name: "an odd number of streams and IDs",
		match: func(_ command, a, b string) bool {
			return strings.Contains(a, "Unbalanced") && strings.Contains(b, "CROSSSLOT")
		},
		reason: "Redis 8.8 checks the slots first",
	},
	{
		name: "faults of Valkey 9.1.0",
		match: func(c command, a, b string) bool {
			return c.is("MSETEX") && strings.Contains(a, "CROSSSLOT") || c.is("XREAD") && slices.Contains(c.args, "+") && (b == "*-1" || b == `_""`)
		},
		reason: "its MSETEX accepts keys in several slots, and its XREAD finds no last entry in some streams",
	},
	{
		name: "the digits of scores in ZSCAN",
		match: func(c command, a, b string) bool {
			return c.is("ZSCAN") && strings.Count(a, "$") == strings.Count(b, "$")
		},
		reason: "the servers still write 17 digits for the encoding skiplist",
	},
	{
		name: "unusual numbers",
		match: func(c command, _, b string) bool {
			return (c.is("LSET") || c.is("LREM")) && strings.Contains(c.String(), "922337203685477580") ||
				c.is("GETEX") && b[0] == '-' || strings.Contains(b, "scores can't be converted")
		},
		reason: "LSET cuts its index to 32 bits, and LREM refuses the lowest count; Valkey 9 checks the time of GETEX before the key, and cannot sort an empty string",
	},
}
