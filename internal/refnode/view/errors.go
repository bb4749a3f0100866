package view

import (
	"fmt"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
)

// An Error is the reason why a command is refused. It contains the text of the error reply
// without the code ERR.
type Error string

func (e Error) Error() string { return string(e) }

func errorf(format string, args ...any) error { return Error(fmt.Sprintf(format, args...)) }

func unknownNode(id string) error { return errorf("Unknown node %s", cstring.Of(id)) }
