//go:build integration

package difftest

import (
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// command is a command that is sent to both sides, that is, to both of the compared clusters. The field `mode`
// determines how the replies are compared. The arguments may contain placeholders such as <id1>, which each side
// replaces with its own values.
type command struct {
	args   []string
	mode   matchMode
	inline bool // sent as an inline request
}

func newCommand(view matchMode, text string) command {
	return command{args: strings.Fields(text), mode: view}
}

func (c command) is(name string) bool { return strings.EqualFold(c.args[0], name) }

func (c command) String() string {
	quoted := make([]string, len(c.args))
	for i, arg := range c.args {
		quoted[i] = arg
		if !plain(arg) {
			quoted[i] = strconv.Quote(arg)
		}
	}
	text := strings.Join(quoted, " ")
	if c.inline {
		text += "  (inline)"
	}
	return text
}

// plain reports whether arg can be sent without quotes in an inline request.
func plain(arg string) bool {
	for i := range len(arg) {
		if arg[i] <= ' ' || arg[i] > '~' || arg[i] == '"' || arg[i] == '\'' {
			return false
		}
	}
	return arg != ""
}

// request appends the encoded command to dst. It first replaces placeholders such as <id1> with the real
// values of the deployment s.
func (s *side) request(dst []byte, c command) []byte {
	args := make([]string, len(c.args))
	for i, arg := range c.args {
		args[i] = arg
		if strings.Contains(arg, "<") {
			args[i] = s.requests.Replace(arg)
		}
	}
	c.args = args
	return appendCommand(dst, c)
}

func appendCommand(dst []byte, c command) []byte {
	if c.inline {
		dst = append(dst, strings.Join(c.args, " ")...)
		return append(dst, "\r\n"...)
	}
	dst = resp.AppendArray(dst, len(c.args))
	for _, arg := range c.args {
		dst = resp.AppendBulk(dst, arg)
	}
	return dst
}
