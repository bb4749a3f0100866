package view

import (
	"bytes"

	"github.com/slotmesh/slotmesh/hashtag"
)

// A Query describes a command for [View.Decide]. For EXEC, it describes all queued commands
// together.
type Query struct {
	// Keys are the keys of the command, in order. For EXEC, they are the keys of all queued
	// commands. For sharded pub/sub, they are the channels. Decide neither keeps nor changes
	// this slice.
	Keys [][]byte

	Write       bool // the command is a write command; false for EXEC
	QueuedWrite bool // for EXEC: one of the queued commands is a write command
	ShardPubSub bool // the command is SSUBSCRIBE, SUNSUBSCRIBE or SPUBLISH; false for EXEC
	Migrate     bool // the command is MIGRATE

	Asking   bool // the connection has sent ASKING, or the command is RESTORE-ASKING, which implies ASKING
	ReadOnly bool // the connection has sent READONLY

	// Exists reports whether this node has the key. An expired key counts as missing. Exists must not change anything.
	// It is needed only if the slot is migrating or importing, and may be nil for other slots.
	Exists func(key []byte) bool
}

// A Kind is the type of a Decision.
type Kind int

const (
	Serve     Kind = iota // this node runs the command
	Moved                 // another node owns the slot
	Ask                   // the slot is migrating, and the target already has the keys
	TryAgain              // only some of the keys are on this node
	CrossSlot             // the keys are in different slots
	Unserved              // the slot has no owner
	Down
	DownReadOnly // the cluster is down and serves only reads, but the command is a write
)

// A Decision says whether this node serves a command. For a refused command, it also gives the reason.
type Decision struct {
	Kind Kind
	Slot uint16 // slot of the first key, if Kind is Moved or Ask
	Node *Node  // node that serves the slot, if Kind is Moved or Ask
}

// Decide decides whether this node serves a command. It does not allocate memory.
//
// It first checks that all keys are in one slot, and that the slot has an owner. Then it applies the numbered rules
// below, in the same order as Redis.
func (v *View) Decide(q *Query) Decision {
	k, refusal := v.scan(q)
	if refusal != Serve {
		return Decision{Kind: refusal}
	}

	// Rule 1: every node serves commands without keys.
	if len(q.Keys) == 0 {
		return Decision{Kind: Serve}
	}

	// Rule 2: while the cluster is down, the node's settings decide which commands it still serves.
	if refusal := v.refusalWhenDown(q); v.State() == Fail && refusal != Serve {
		return Decision{Kind: refusal}
	}

	// Rule 3: MIGRATE is not redirected while the slot is migrating or importing. The command has to run here, because
	// it moves the keys that this node stores.
	if q.Migrate && k.phase != closed {
		return Decision{Kind: Serve}
	}

	// Rule 4: the slot is migrating, and keys are missing on this node.
	//   - If only some keys are missing, the reply is TRYAGAIN.
	//   - If all keys are missing, the reply is ASK, which sends the client to the target of the migration. In the
	//     special case that the target is this node itself, the command is served.
	if k.phase == migrating && k.missing > 0 {
		if k.existing > 0 {
			return Decision{Kind: TryAgain}
		}
		if target := v.migrating[k.slot]; target != v.me {
			return Decision{Ask, k.slot, target}
		}
		return Decision{Kind: Serve}
	}

	// Rule 5: this node is importing the slot, and an ASK has redirected the client here. The command is served.
	// However, a command with several keys gets TRYAGAIN until all its keys have arrived.
	if k.phase == importing && q.Asking {
		if k.several && k.missing > 0 {
			return Decision{Kind: TryAgain}
		}
		return Decision{Kind: Serve}
	}

	// Rule 6: a replica serves reads in its master's slots, if the client has sent READONLY. Sharded pub/sub does not
	// need READONLY.
	if v.replicates(k.owner) && !q.Write && !q.QueuedWrite && (q.ReadOnly || q.ShardPubSub) {
		return Decision{Kind: Serve}
	}

	// Rule 7: in all other cases, the owner of the slot serves the command.
	if k.owner == v.me {
		return Decision{Kind: Serve}
	}
	return Decision{Moved, k.slot, k.owner}
}

// keyState contains the facts that Decide needs about the keys of a command.
type keyState struct {
	slot    uint16
	owner   *Node
	phase   phase
	several bool // true if the command has at least two different keys
	// The number of the command's keys that are missing on this node, and the number that exist here. Keys are counted
	// only if the slot is migrating or importing. Pub/sub channels are never counted.
	missing, existing int
}

// A phase is the migration state of a slot, as this node knows it.
type phase int

const (
	closed phase = iota
	migrating
	importing
)

// scan checks the keys in order, and stops at the first key that causes a refusal.
func (v *View) scan(q *Query) (k keyState, refusal Kind) {
	for i, key := range q.Keys {
		slot := hashtag.SlotBytes(key)
		switch {
		case i == 0:
			k.slot, k.owner, k.phase = slot, v.owners[slot], v.phase(slot)
			if k.owner == nil {
				return k, Unserved
			}
		case slot != k.slot:
			return k, CrossSlot
		case !bytes.Equal(key, q.Keys[0]):
			k.several = true
		}
		if k.phase != closed && !q.ShardPubSub {
			k.count(q.Exists(key))
		}
	}
	return k, Serve
}

func (k *keyState) count(exists bool) {
	if exists {
		k.existing++
	} else {
		k.missing++
	}
}

func (v *View) phase(slot uint16) phase {
	switch {
	case v.owners[slot] == v.me && v.migrating[slot] != nil:
		return migrating
	case v.importing[slot] != nil:
		return importing
	default:
		return closed
	}
}

func (v *View) refusalWhenDown(q *Query) Kind {
	switch {
	case q.ShardPubSub && v.settings.AllowPubSubShardWhenDown:
		return Serve
	case q.ShardPubSub, !v.settings.AllowReadsWhenDown:
		return Down
	case q.Write:
		return DownReadOnly
	default:
		return Serve
	}
}

// RecheckBlocked decides whether a blocked client may keep waiting for a key. If the client must stop waiting, the
// Decision says which reply it gets. Call RecheckBlocked for all blocked clients after every change of the view.
//
// Set readOnly if the connection has sent READONLY. Set isRead if the blocked command is not a write command.
func (v *View) RecheckBlocked(key []byte, readOnly, isRead bool) Decision {
	slot := hashtag.SlotBytes(key)
	owner := v.owners[slot]
	switch {
	case v.State() == Fail:
		return Decision{Kind: Down}
	case owner == v.me, v.importing[slot] != nil:
		return Decision{Kind: Serve}
	case owner == nil:
		return Decision{Kind: Unserved}
	case readOnly && isRead && v.replicates(owner):
		return Decision{Kind: Serve}
	default:
		return Decision{Moved, slot, owner}
	}
}
