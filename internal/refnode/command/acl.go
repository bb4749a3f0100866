package command

import (
	"iter"
	"slices"
	"strings"
)

// UsedKeys returns the keys of a request, for the permission check. Channels are not included. Call it on the Spec
// that Find returned for the request.
//
// If the request is malformed, the result can differ from that of [Spec.Keys].
func (s *Spec) UsedKeys(args [][]byte) []Key {
	return slices.DeleteFunc(s.listKeys(args), func(k Key) bool { return k.flags.has(NotKey) })
}

// A KeyUse says how a command uses the value of a key. It determines which permissions the user needs.
type KeyUse int

const (
	Reads KeyUse = 1 << iota
	Writes
)

// Use returns what the command does with the value of the key. It returns 0 if the command only
// uses the name or the type of the key, as EXISTS does.
func (k Key) Use() (use KeyUse) {
	if k.flags.has(Access) {
		use |= Reads
	}
	if k.flags&(Update|Insert|Delete) != 0 {
		use |= Writes
	}
	return use
}

// All returns an iterator over all commands and subcommands. A container command comes before
// its subcommands.
func (t *Table) All() iter.Seq[*Spec] {
	return func(yield func(*Spec) bool) {
		for i := range t.specs {
			if !yield(&t.specs[i]) {
				return
			}
			for j := range t.specs[i].Subcommands {
				if !yield(&t.specs[i].Subcommands[j]) {
					return
				}
			}
		}
	}
}

// Categories returns the names of all ACL categories, in the order of the reply to ACL CAT.
func Categories() []string {
	return strings.Fields("keyspace read write set sortedset list hash string bitmap hyperloglog geo stream pubsub admin " +
		"fast slow blocking dangerous connection transaction scripting")
}

// InCategory reports whether the command belongs to an ACL category. The name is given without "@".
func (s *Spec) InCategory(name string) bool {
	for category := range strings.FieldsSeq(s.Categories) {
		if category == name {
			return true
		}
	}
	return false
}
