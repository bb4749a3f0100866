package command

import (
	"math/bits"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// Flags are the flags of a command. They have the same order as in the reply to COMMAND.
type Flags uint32

const (
	Write Flags = 1 << iota
	ReadOnly
	DenyOOM
	Admin
	PubSub
	NoScript
	Blocking
	Loading
	Stale
	SkipMonitor
	SkipSlowlog
	Asking
	Fast
	NoAuth
	NoMandatoryKeys
	NoAsyncLoading
	NoMulti
	MovableKeys
	AllowBusy

	// MayReplicate marks commands that are not writes but may still cause changes on replicas.
	// CLIENT PAUSE WRITE delays these commands too. The reply to COMMAND does not contain this
	// flag.
	MayReplicate
)

var flagNames = [...]string{
	"write", "readonly", "denyoom", "admin", "pubsub", "noscript", "blocking", "loading", "stale",
	"skip_monitor", "skip_slowlog", "asking", "fast", "no_auth", "no_mandatory_keys",
	"no_async_loading", "no_multi", "movablekeys", "allow_busy",
}

// Has reports whether f contains all the given flags.
func (f Flags) Has(flags Flags) bool { return f&flags == flags }

// KeyFlags describe what a command does with a key. The constants are in the order in which the reply to COMMAND lists
// the flags.
type KeyFlags uint16

const (
	RO KeyFlags = 1 << iota // reads the value
	RW                      // changes the value; the new value depends on the old value
	OW                      // overwrites the value without reading it
	RM                      // deletes the key without reading it
	Access
	Update
	Insert
	Delete
	NotKey        // the argument is a channel: it has a slot, but no value
	Incomplete    // the command may have more keys than the KeySpec says
	VariableFlags // the flags depend on the arguments
)

var keyFlagNames = [...]string{
	"RO", "RW", "OW", "RM", "access", "update", "insert", "delete", "not_key", "incomplete", "variable_flags",
}

func (f KeyFlags) has(flags KeyFlags) bool { return f&flags == flags }

// changes reports whether these flags allow a command to change the key.
func (f KeyFlags) changes() bool { return f&(RW|OW|RM) != 0 }

// appendFlags appends a set with the names of the given flags.
func appendFlags[F Flags | KeyFlags](dst []byte, proto resp.Protocol, flags F, names []string) []byte {
	flags &= 1<<len(names) - 1 // removes flags without a name, because the reply to COMMAND does not contain them
	dst = proto.AppendSet(dst, bits.OnesCount32(uint32(flags)))
	for i, name := range names {
		if flags>>i&1 != 0 {
			dst = resp.AppendSimple(dst, name)
		}
	}
	return dst
}
