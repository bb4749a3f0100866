package acl

import (
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/command"
)

// A Reason says why a command was denied: which kind of permission the user lacks.
type Reason int

// The node checks commands, keys and channels in this order.
const (
	Allowed Reason = iota
	DeniedCommand
	DeniedKey
	DeniedChannel
	DeniedAuth
)

// String returns the value of the "reason" field in ACL LOG.
func (r Reason) String() string { return [...]string{"", "command", "key", "channel", "auth"}[r] }

// A Denial says why a user may not run a command. The zero value means that the command is allowed.
type Denial struct {
	Reason Reason
	Object string // the name of the command, key or channel
}

// Check decides whether the user may run the command in args. The spec must come from command.Find.
//
// A user has one or more selectors (sets of rules). The command is allowed if any selector allows it. Each selector
// checks the command first, then the keys, then the channels. If all selectors deny the command, Check returns the
// Denial of the selector that got furthest in these checks.
func (u *User) Check(spec *command.Spec, args [][]byte) Denial {
	denial, passed := u.check(spec, args)
	for i := 0; i < len(u.Selectors) && denial.Reason != Allowed; i++ {
		d, n := u.Selectors[i].check(spec, args)
		if d.Reason == Allowed || d.Reason > denial.Reason || (d.Reason == denial.Reason && n > passed) {
			denial, passed = d, n
		}
	}
	return denial
}

func (s *Selector) check(spec *command.Spec, args [][]byte) (d Denial, position int) {
	if !spec.Flags.Has(command.NoAuth) && !s.commands.allow(spec, args) {
		return Denial{DeniedCommand, spec.Name}, 0
	}
	if !s.keys.allowEverything() {
		for _, key := range spec.UsedKeys(args) {
			if !s.keys.allow(args[key.Arg], key.Use()) {
				return Denial{DeniedKey, string(args[key.Arg])}, key.Arg
			}
		}
	}
	for i, channel := range channels(spec.Name, args) {
		if !s.allowsChannel(channel, spec.Name == "psubscribe") {
			return Denial{DeniedChannel, string(channel)}, i
		}
	}
	return Denial{}, 0
}

// channels returns the channels or channel patterns of a command, for the permission check. Unsubscribing needs no
// channel permission.
func channels(name string, args [][]byte) [][]byte {
	switch name {
	case "subscribe", "psubscribe", "ssubscribe":
		return args[1:]
	case "publish", "spublish":
		return args[1:min(2, len(args))]
	}
	return nil
}

// MayUseChannel reports whether the user may publish and subscribe to a channel.
//
// If isPattern is true, `channel` is a PSUBSCRIBE pattern. The user then needs either a rule with exactly the same
// pattern, or permission for all channels.
func (u *User) MayUseChannel(channel []byte, isPattern bool) bool {
	allows := func(s Selector) bool { return s.allowsChannel(channel, isPattern) }
	return allows(u.Selector) || slices.ContainsFunc(u.Selectors, allows)
}

func (s *Selector) allowsChannel(channel []byte, isPattern bool) bool {
	if isPattern {
		return s.channels.contain(string(channel))
	}
	return s.channels.allow(channel, 0)
}

// A Log is the content of ACL LOG. The newest entry is first.
type Log []LogEntry

// A LogEntry records one denial, or several identical denials that were merged.
type LogEntry struct {
	Denial
	User, Context string
	Client        string // the denied client's line in CLIENT LIST
	At            time.Time
	Count         int64
}

// Add records a denial. If the log has a recent entry for an identical denial, Add merges the two entries.
func (l *Log) Add(e LogEntry, maxLength int) {
	const recent = 10
	i := slices.IndexFunc((*l)[:min(len(*l), recent)], func(old LogEntry) bool {
		return old.Denial == e.Denial && old.User == e.User && old.Context == e.Context && e.At.Sub(old.At) <= time.Minute
	})
	e.Count = 1
	if i >= 0 {
		e.Count += (*l)[i].Count
		*l = slices.Delete(*l, i, i+1)
	}
	*l = slices.Insert(*l, 0, e)
	*l = (*l)[:min(len(*l), maxLength)]
}
