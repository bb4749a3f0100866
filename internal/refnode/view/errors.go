package view

import (
	"fmt"
	"strings"
)

// An Error is the reason why a command is refused. It contains the text of the error reply
// without the code ERR.
type Error string

func (e Error) Error() string { return string(e) }

func errorf(format string, args ...any) error { return Error(fmt.Sprintf(format, args...)) }

func unknownNode(id string) error { return errorf("Unknown node %s", shown(id)) }

// shown returns an ID as Redis prints it: as a C string, which ends at the first zero byte.
func shown(id string) string {
	id, _, _ = strings.Cut(id, "\x00")
	return id
}
