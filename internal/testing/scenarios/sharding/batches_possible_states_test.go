//go:build integration

package sharding_test

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/routing"
)

// contents describes the state of a key: whether it exists, its value, and whether it expires.
type contents struct {
	value          string
	there, expires bool
}

// request describes the effect of a command on one key.
type request struct {
	name  string
	reads bool
	does  func(contents) (after contents, reply string)
}

// report is the result that a call reports for one request.
type report struct {
	request
	outcome routing.Outcome
	reply   string // empty if the call returns only a total count, not a reply per key
	twice   bool   // the request may run more than once
	at      time.Time
}

func (t report) String() string {
	return fmt.Sprintf("%s %s: %v %s", t.at.Format("15:04:05.000"), t.name, t.outcome, t.reply)
}

// possibleState is one of the states in which a key may be.
type possibleState struct {
	contents
	ran uint // bit i is set if write number i in trackedKey.open has run
	// counted is the sum of the integer replies for this key during the current call. Some calls, such as
	// batch.Del, return only one total for all keys. The test checks that total against the values of `counted` of all
	// keys.
	counted int
}

type possibleStates map[possibleState]struct{}

// A trackedKey is the test's model of one Redis key: the set of states that the key could be in. Only one caller uses
// the key.
type trackedKey struct {
	name    string
	may     possibleStates
	open    []report // writes with an unknown outcome: the server may run them at any time
	history []report
}

func newTrackedKey(name string) *trackedKey {
	return &trackedKey{name: name, may: possibleStates{{}: {}}}
}

func (k *trackedKey) String() string { return k.name }

// learn updates the key's possible states with the results of one call. It returns an error if none of the possible
// states can explain the results. Set inOrder if the requests ran in the given order.
//
// The results `least` and `most` are the lowest and highest possible sum of the requests' integer replies.
func (k *trackedKey) learn(all []report, inOrder bool) (least, most int, err error) {
	var done []report
	for _, t := range all {
		if t.outcome == routing.NotExecuted {
			continue
		}
		if t.outcome == routing.Done {
			done = append(done, t)
		}
		if !t.reads && (t.outcome == routing.Unknown || t.twice) {
			k.open = append(k.open, t)
		}
	}
	k.history = append(k.history, all...)
	after := k.after(k.may, done, inOrder)
	if len(after) == 0 {
		return 0, 0, k.contradiction("the last reports cannot be true")
	}
	k.may = make(possibleStates, len(after))
	for w := range after {
		if len(k.may) == 0 {
			least, most = w.counted, w.counted
		}
		least, most = min(least, w.counted), max(most, w.counted)
		w.counted = 0
		k.may[w] = struct{}{}
	}
	return least, most, nil
}

// holds checks that at least one of the key's possible states has the contents c.
func (k *trackedKey) holds(c contents) error {
	for w := range k.drift(k.may) {
		if w.contents == c {
			return nil
		}
	}
	return k.contradiction(fmt.Sprintf("it cannot hold %+v", c))
}

// contradiction returns an error that lists every result reported for the key so far.
func (k *trackedKey) contradiction(what string) error {
	var b strings.Builder
	for _, t := range k.history {
		fmt.Fprintf(&b, "\n\t%v", t)
	}
	return fmt.Errorf("%v: %s; all reports:%s", k, what, &b)
}

// after returns all states that the key can be in once the requests in the slice `left` have run. The
// parameter `before` holds the possible states at the start.
func (k *trackedKey) after(before possibleStates, left []report, inOrder bool) possibleStates {
	before = k.drift(before)
	if len(left) == 0 {
		return before
	}
	all := make(possibleStates)
	for i, t := range left {
		if i > 0 && inOrder {
			break
		}
		if next := t.in(before); len(next) > 0 {
			maps.Copy(all, k.after(next, slices.Concat(left[:i], left[i+1:]), inOrder))
		}
	}
	return all
}

// drift returns the given states, plus all states that can result if some of the writes in k.open run now. k.open
// holds the writes with an unknown outcome, which the server may still run at any time.
func (k *trackedKey) drift(from possibleStates) possibleStates {
	all := maps.Clone(from)
	for next := slices.Collect(maps.Keys(from)); len(next) > 0; {
		w := next[0]
		next = next[1:]
		for i, t := range k.open {
			if w.ran&(1<<i) != 0 {
				continue
			}
			then := w
			then.contents, _ = t.does(w.contents)
			if !t.twice {
				then.ran |= 1 << i
			}
			if _, known := all[then]; !known {
				all[then] = struct{}{}
				next = append(next, then)
			}
		}
	}
	return all
}

// in applies the request of the report t to each state in `before`, and returns the resulting states.
//
// It skips a state if the request would get a reply other than t.reply in that state. The key cannot have been in such
// a state.
func (t report) in(before possibleStates) possibleStates {
	after := make(possibleStates)
	for w := range before {
		var reply string
		if w.contents, reply = t.does(w.contents); t.reply == "" {
			n, _ := strconv.Atoi(reply)
			w.counted += n
		} else if reply != t.reply {
			continue
		}
		after[w] = struct{}{}
	}
	return after
}
