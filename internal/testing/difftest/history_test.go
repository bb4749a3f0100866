//go:build integration

package difftest

import (
	"bytes"
	"fmt"
	"slices"
)

// history keeps the most recent commands for use in error messages.
type history struct {
	step  int
	lines []line
}

type line struct {
	step  int
	at    connID
	c     command
	reply []byte // first bytes of the reply of side A
}

const (
	historySteps  = 15 // number of steps that String shows
	maxReplyShown = 160
)

func (h *history) next() {
	h.step++
	if old := h.step - 2*historySteps; len(h.lines) > 0 && h.lines[0].step <= old {
		h.lines = slices.DeleteFunc(h.lines, func(l line) bool { return l.step <= h.step-historySteps })
	}
}

func (h *history) add(at connID, c command, reply []byte) {
	h.lines = append(h.lines, line{h.step, at, c, bytes.Clone(reply[:min(len(reply), maxReplyShown)])})
}

func (h *history) String() string {
	var text bytes.Buffer
	for _, l := range h.lines {
		if l.step > h.step-historySteps {
			fmt.Fprintf(&text, "step %d: %v %v -> %q\n", l.step, l.at, l.c, l.reply)
		}
	}
	return text.String()
}
