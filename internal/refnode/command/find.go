package command

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

// Find returns the command or subcommand of a request, and checks the number of arguments. If the number is wrong,
// Find returns both the command and an error.
//
// The slice args is the whole request, starting with the command name. It must not be empty. Names may be in upper
// or lower case. Find keeps no reference to args, and allocates memory only for errors.
//
// An error has the same text as in Redis, without the prefix "ERR ". The text may contain any bytes that the
// client has sent. Use resp.AppendError to put it into a reply safely.
func (t *Table) Find(args [][]byte) (*Spec, error) {
	s := t.lookup(args)
	switch {
	case s == nil:
		return nil, t.unknown(args)
	case !s.acceptsArgs(len(args)):
		return s, requestErrorf("wrong number of arguments for '%s' command", s.Name)
	}
	return s, nil
}

// A requestError is the text with which Redis reports an error in a request.
type requestError string

func (r requestError) Error() string { return string(r) }

func requestErrorf(format string, args ...any) error {
	return requestError(fmt.Sprintf(format, args...))
}

// acceptsArgs reports whether a request may have n arguments.
func (s *Spec) acceptsArgs(n int) bool {
	return n == s.Arity || (n >= -s.Arity && s.Arity < 0)
}

// unknown returns the error for an unknown command or subcommand.
func (t *Table) unknown(args [][]byte) error {
	if t.lookup(args[:1]) != nil {
		container := strings.ToUpper(string(args[0]))
		return requestErrorf("unknown subcommand '%s'. Try %s HELP.", truncate(args[1], maxShown), container)
	}
	if len(args) == 1 && t.version.Has(dialect.ShortUnknown) && !ofModule.Match(args[0]) {
		return requestErrorf("unknown command '%s'", truncate(args[0], maxShown))
	}
	var list []byte
	for _, arg := range args[1:] {
		if len(list) >= maxShown {
			break
		}
		list = fmt.Appendf(list, "'%s' ", truncate(arg, maxShown-len(list)))
	}
	if ofModule.Match(args[0]) { // keep the server's text in front, because programs use it to detect a missing module
		list = append(list, "(modules are not supported by clustertest)"...)
	}
	return requestErrorf("unknown command '%s', with args beginning with: %s", truncate(args[0], maxShown), list)
}

// ofModule matches the commands of the modules that come with Redis 8 and Valkey.
var ofModule = regexp.MustCompile(`(?i)^((json|ft|ts|bf|cf|cms|topk|tdigest)\.|` +
	`v(add|card|dim|emb|getattr|info|ismember|links|randmember|range|rem|setattr|sim)$)`)

// maxShown limits how many bytes of a request are quoted in an error message. It applies separately to the command
// name and to the list of arguments. The list can exceed the limit by a few bytes, because of its quotation marks.
const maxShown = 128

// truncate limits arg to the given number of bytes, for use in an error message. It also cuts arg at the first
// zero byte, because Redis treats arg as a C string.
func truncate(arg []byte, most int) string {
	return cstring.Of(string(arg[:min(len(arg), most)]))
}

// lookup returns the command or subcommand of a request, or nil. For a request such as CLUSTER without a subcommand,
// it returns the Spec of CLUSTER itself.
func (t *Table) lookup(args [][]byte) *Spec {
	var scratch [maxName]byte
	name, ok := appendLower(scratch[:0], args[0])
	if !ok {
		return nil
	}
	s := t.commands[string(name)]
	if s == nil || len(s.Subcommands) == 0 || len(args) == 1 {
		return s
	}
	if name, ok = appendLower(append(name, '|'), args[1]); !ok {
		return nil
	}
	return t.subcommands[string(name)]
}

// named returns the command or subcommand with the given name, such as "cluster|slots".
func (t *Table) named(name []byte) *Spec {
	var scratch [maxName]byte
	name, ok := appendLower(scratch[:0], name)
	if !ok {
		return nil
	}
	if s := t.commands[string(name)]; s != nil {
		return s
	}
	return t.subcommands[string(name)]
}

// appendLower appends the name to dst in lower case. It returns false if the name does not fit into the capacity
// of dst. A name that long cannot be a command name.
func appendLower(dst, name []byte) (lower []byte, ok bool) {
	if len(name) > cap(dst)-len(dst) {
		return dst, false
	}
	start := len(dst)
	dst = append(dst, name...)
	for i, c := range dst[start:] {
		dst[start+i] = lowerByte(c)
	}
	return dst, true
}

func lowerByte(c byte) byte {
	if c >= 'A' && c <= 'Z' {
		c += 'a' - 'A'
	}
	return c
}

// equalFold reports whether arg equals the given word, ignoring case. The word must be in lower case.
func equalFold(arg []byte, word string) bool {
	if len(arg) != len(word) {
		return false
	}
	for i, c := range arg {
		if lowerByte(c) != word[i] {
			return false
		}
	}
	return true
}
