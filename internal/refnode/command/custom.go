package command

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// With returns a table that has the command with the given name, which must be in lower case. If t has that command,
// With returns t. Otherwise the new command takes any arguments, and the first `keys` of them are keys.
func (t *Table) With(name string, keys int, readOnly bool) (*Table, error) {
	switch known := t.named([]byte(name)); {
	case known != nil && len(known.Subcommands) > 0:
		return nil, errors.New(`it has subcommands: name one, such as "config get"`)
	case known != nil:
		return t, nil
	case name == "" || len(name) > maxName || strings.Contains(name, "|"):
		return nil, fmt.Errorf("the name of a new command must be one word of at most %d bytes", maxName)
	}
	s, use := Spec{Name: name, Arity: -1 - keys, Flags: Write | DenyOOM, Categories: "write slow"}, RW|Access|Update
	if readOnly {
		s.Flags, s.Categories, use = ReadOnly, "read slow", RO|Access
	}
	if keys > 0 {
		s.First, s.Last, s.Step, s.KeySpecs = 1, keys, 1, []KeySpec{{Flags: use, Index: 1, Last: keys - 1, Step: 1}}
	}
	return newTable(t.version, withSpec(slices.Clone(t.specs), s)), nil
}
