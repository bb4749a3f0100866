//go:build integration

package optionwalk

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A kind is a kind of flaw.
type kind string

const (
	// These are losses whatever go-redis does.
	wrongValue kind = "wrong value"
	lostWrite  kind = "lost write"
	wrongWrite kind = "wrong write" // it has run twice, or although the error denies that

	// These are losses only if go-redis does better.
	failedCall   kind = "failed call"
	unknownWrite kind = "write without a reply"
	noRecovery   kind = "no recovery"
	repeatedRead kind = "repeated slow read"
	readAtMaster kind = "slow read at the master"
)

// A flaw is one thing that has gone wrong in a cell.
type flaw struct {
	cell
	kind kind
	text string
}

// A score is what one library has made of a cell in one staging.
type score struct {
	calls    int
	flaws    map[kind]int
	examples map[kind]string
	last     string          // text of the last flaw
	accepted []*acceptedLoss // their flaws are not among the others
}

// flawless stands for a control that has not run.
var flawless score

func (s *score) add(f flaw, control bool) {
	s.last = f.text
	if loss := acceptedLossFor(f); loss != nil && !control {
		if !slices.Contains(s.accepted, loss) {
			s.accepted = append(s.accepted, loss)
		}
		return
	}
	if s.flaws == nil {
		s.flaws, s.examples = make(map[kind]int), make(map[kind]string)
	}
	if s.flaws[f.kind]++; s.flaws[f.kind] == 1 {
		s.examples[f.kind] = f.text
	}
}

func (s score) isUntrue() bool { return s.flaws[wrongValue]+s.flaws[lostWrite]+s.flaws[wrongWrite] > 0 }

func (s score) failures() int {
	return s.flaws[failedCall] + s.flaws[unknownWrite] + s.flaws[wrongValue]
}

// losesTo reports whether s is clearly worse than the score of go-redis.
func (s score) losesTo(control score) bool {
	exceeds := func(k kind) bool { return s.flaws[k] > control.flaws[k] }
	switch {
	case s.isUntrue(), exceeds(noRecovery):
		return true
	case control.failures() == 0:
		return s.failures() > 0 || exceeds(repeatedRead) || exceeds(readAtMaster)
	}
	// If both fail during an outage, the one that fails sooner makes more calls. So this count only finds a much longer outage.
	return s.failures() > 2*control.failures()+3 && s.failures()*control.calls > 2*control.failures()*s.calls
}

func (s score) String() string {
	parts := []string{fmt.Sprint(s.calls, " calls")}
	for _, k := range slices.Sorted(maps.Keys(s.flaws)) {
		parts = append(parts, fmt.Sprintf("%d × %s (%.300q)", s.flaws[k], k, s.examples[k]))
	}
	return strings.Join(parts, ", ")
}
