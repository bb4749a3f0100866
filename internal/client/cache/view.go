package cache

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/marks"
)

// A Verdict is the result of a cache lookup. It tells the caller how to get the reply.
type Verdict uint8

const (
	Skip  Verdict = iota // the read is not cacheable
	Hit                  // the cache has the reply
	Pass                 // a miss: send the read, but do not cache the reply
	Fetch                // a miss: send the read with a Ticket, which caches the reply
	Wait                 // another caller is fetching the reply
)

// A View gives one call access to the Store, with that call's settings, such as the maximum age of entries.
type View struct {
	store    *Store
	now      time.Duration
	maxAge   time.Duration
	peeked   *entry // the entry that Peek has found, or nil
	replicas bool   // the call may use entries that were read from replicas
	anyKey   bool   // cache every key, ignoring Options.Prefixes and Options.Cacheable
}

// Open prepares v for a call. It returns false if the call must not use the cache.
func (v *View) Open(ctx context.Context, s *Store, replicas bool) bool {
	if mark := ctx.Value(markKey); mark != nil {
		if mark == withoutCache {
			return false
		}
		v.anyKey = mark == withCache
	}
	v.store, v.now, v.maxAge, v.replicas = s, s.now(), unlimited, replicas
	if !maxAgeUsed.Load() {
		return true
	}
	if d := marks.Of(ctx).MaxAge; d != 0 {
		v.maxAge = d
	}
	return v.maxAge > 0
}

// wants reports whether the user wants to cache a key.
func (v *View) wants(command, key string) bool {
	o := &v.store.opts
	switch {
	case len(key) > maxNameBytes:
		return false
	case v.anyKey:
		return true
	case len(o.Prefixes) > 0 && !slices.ContainsFunc(o.Prefixes, func(p string) bool { return strings.HasPrefix(key, p) }):
		return false
	default:
		return o.Cacheable == nil || o.Cacheable(command, key)
	}
}

// accepts reports whether the call may use the stored entry e.
func (v *View) accepts(e *entry) bool {
	return v.now < e.expires && v.now-e.readAt < v.maxAge && (v.replicas || !e.source.Load().replica) &&
		!v.store.isOrphan(e) && v.store.isConfirmed(e, v.now)
}

// judge looks up the read that n identifies. It returns the read's cache entry, or nil if there is none. It also
// returns the Verdict, such as Hit or Fetch. Unlike Call.Lookup, judge does not reserve an entry on a miss.
func (v *View) judge(n *name) (*entry, Verdict) {
	e := v.store.tableOf(n.keyHash).find(n.hash, func(e *entry) bool { return n.matches(e) })
	return e, v.verdictOn(e, n.hash)
}

// verdictOn decides how to handle a read, for example whether the cache answers it or it must be sent to a node. The
// parameter e is the cache entry for the read, or nil if there is none. The parameter `hash` identifies the read.
func (v *View) verdictOn(e *entry, hash uint32) Verdict {
	if e == nil {
		if v.store.admits(hash) {
			return Fetch
		}
		return Pass
	}
	switch e.state.Load() {
	case ready:
		// Check the state a second time, because e may have been invalidated since the first check. v.accepts does not
		// detect this. It can return true for an invalidated entry, because the connection counts as up to date once
		// any reply has followed the invalidation.
		if v.accepts(e) && e.state.Load() == ready {
			e.noteUse()
			return Hit
		}
	case bypassed:
		if v.accepts(e) {
			return Pass
		}
	case reserved:
		if !v.store.hasMoved(e) {
			return Wait
		}
	}
	return Fetch
}

// Peek looks up a cacheable command (see Answers) with one key. The verdict says how to continue:
//
//   - Hit: use View.Reply and View.Age.
//   - Fetch and Wait: use a Call.
func (v *View) Peek(info *command.Info, args []any) (verdict Verdict) {
	var buf [96]byte
	key, err := command.ArgText(args[1])
	variant, ok := appendVariant(buf[:0], info.Name, args)
	if err != nil || !ok || !v.wants(info.Name, key) {
		return Skip
	}
	v.anyKey = true // the key has passed the user's filters; do not run Options.Cacheable again if a Call continues this lookup
	n := v.store.nameOf(key, variant)
	v.peeked, verdict = v.judge(&n)
	return verdict
}

// Reply returns the reply of a hit. The caller must not modify it.
func (v *View) Reply() []byte { return v.peeked.reply }

// SharesValues reports whether the result of a hit may point into the stored reply, which never changes.
func (v *View) SharesValues() bool { return v.store.opts.ShareValues }

// Age returns the age of the cached reply after a cache hit.
func (v *View) Age() time.Duration { return max(0, v.now-v.peeked.readAt) }
