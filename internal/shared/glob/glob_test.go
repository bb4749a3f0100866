package glob

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMatchPatterns(t *testing.T) {
	for _, tc := range []struct {
		pattern, name string
		matches       bool
	}{
		{"", "", true},
		{"", "a", false},
		{"a", "a", true},
		{"a", "A", false},
		{"a", "ab", false},
		{"*", "", true},
		{"*", "anything", true},
		{"a*c", "abbbc", true},
		{"a*c", "abbb", false},
		{"**a", "ba", true},
		{"a?c", "abc", true},
		{"a?c", "ac", false},
		{"[ab]c", "bc", true},
		{"[^ab]c", "bc", false},
		{"[^ab]c", "cc", true},
		{"[a-c]", "b", true},
		{"[c-a]", "b", true},
		{"[a-", "a", true}, // the "]" may be missing
		{`\*`, "*", true},
		{`\*`, "a", false},
		{`[\]]`, "]", true},
		{"h[ae]llo*", "hallo world", true},
	} {
		require.Equal(t, tc.matches, Match([]byte(tc.pattern), []byte(tc.name)), "%q %q", tc.pattern, tc.name)
	}
}

// With exponential backtracking, a client could block the server with a pattern
// like the one in this test.
func TestMatchDoesNotBacktrackExponentially(t *testing.T) {
	pattern := []byte(strings.Repeat("*[a-z]", 20) + "*!")
	name := bytes.Repeat([]byte("a"), 1000)
	require.False(t, Match(pattern, name))
	require.True(t, Match(pattern, append(name, '!')))
}

func TestSignMattersOnlyIfARangeEndsOutsideASCII(t *testing.T) {
	for _, tc := range []struct {
		pattern, name    string
		unsigned, signed bool
	}{
		{"[a-z]", "b", true, true},
		{"[a-z]", "\xc3", false, false},
		{"[\xa0-\xc3]", "\xb0", true, true},
		{"[a-\xc3]", "b", true, false},
		{"[a-\xc3]", "7", false, true},
		{"[^\xc3-a]", "7", true, false},
	} {
		require.Equal(t, tc.unsigned, Match([]byte(tc.pattern), []byte(tc.name)), "%q %q", tc.pattern, tc.name)
		require.Equal(t, tc.signed, MatchSigned([]byte(tc.pattern), []byte(tc.name)), "%q %q", tc.pattern, tc.name)
	}
}
