package main

import (
	"fmt"
	"math"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/slotmesh/slotmesh/admin"
)

// A progressBar redraws one line on a terminal. If the output is not a terminal, it writes a line each second.
type progressBar struct {
	*session
	terminal, verbose bool
	phase             string
	waiting           string    // the last reason of a wait
	checked           string    // what the plan has checked, for the last line
	began, next       time.Time // when the phase began, and when the next line is due
	listed            int       // notes about keys in the current list
}

// listLength limits the keys that one list shows.
const listLength = 20

// skips reports whether a note is left out, because it is part of a long list.
func (b *progressBar) skips(p admin.Progress) bool {
	if p.Phase != b.phase || (p.Note != "" && p.Key == "") {
		b.endList()
	}
	// A note of a move tells of a key that needs attention, unless it only reports a stall. No later run can repeat it.
	if p.Key == "" || b.json || b.verbose || (p.Unit == "slots" && p.Stall == 0) {
		return false
	}
	b.listed++
	return b.listed > listLength
}

func (b *progressBar) endList() {
	b.erase()
	if b.listed > listLength {
		fmt.Fprintf(b.stderr, "and %d more keys, %d in all; -verbose lists them\n", b.listed-listLength, b.listed)
	}
	b.listed = 0
}

func (b *progressBar) show(p admin.Progress) {
	if p.Waiting != "" {
		b.showWait(p)
		return
	}
	if p.Checked != "" {
		b.checked = p.Checked
		if b.json {
			_ = b.print(p)
		}
		return
	}
	p.Note = admin.ForOperators(p.Note)
	if b.skips(p) {
		return
	}
	if p.Phase != b.phase {
		b.began = time.Now()
	} else if p.Note == "" && !isLast(p) && time.Now().Before(b.next) {
		return
	}
	b.phase, b.next = p.Phase, time.Now().Add(time.Second)
	b.erase()
	switch {
	case b.json:
		_ = b.print(p)
	case p.Note != "":
		fmt.Fprintln(b.stderr, p.Note)
	case b.terminal:
		b.next = time.Now().Add(100 * time.Millisecond)
		fmt.Fprint(b.stderr, b.fit(progressLine(p, time.Since(b.began))))
	default:
		fmt.Fprintln(b.stderr, progressLine(p, time.Since(b.began)))
	}
}

// isLast reports whether the work of a phase is done.
func isLast(p admin.Progress) bool { return p.Fraction == 1 && (p.Total == 0 || p.Done == p.Total) }

// showWait prints what a plan is waiting for. It does not repeat a reason.
func (b *progressBar) showWait(p admin.Progress) {
	p.Waiting = admin.ForOperators(p.Waiting)
	b.erase()
	switch {
	case b.json:
		_ = b.print(p)
	case p.Waiting != b.waiting:
		fmt.Fprintf(b.stderr, "%s: waiting: %s\n", p.Phase, p.Waiting)
	default:
		fmt.Fprintf(b.stderr, "%s: still waiting\n", p.Phase)
	}
	b.waiting = p.Waiting
}

func (b *progressBar) erase() {
	if b.terminal {
		fmt.Fprint(b.stderr, "\r\x1b[K")
	}
}

// fit cuts a line to the width of the terminal, because erase clears only one row.
func (b *progressBar) fit(line string) string {
	if width, _, err := term.GetSize(int(b.stderr.(*os.File).Fd())); err == nil && width > 1 {
		return fmt.Sprintf("%.*s", width-1, line)
	}
	return line
}

// progressLine describes a phase that has run for some time. The rate and the time that is left follow from its mean speed.
func progressLine(p admin.Progress, elapsed time.Duration) string {
	if p.Unit == "" || (p.Total == 0 && p.Done == 0) {
		return p.Phase
	}
	amount := func(n int64, unit string) string {
		if unit == "bytes" {
			return size(n)
		}
		return fmt.Sprint(n, " ", unit)
	}
	parts := []string{amount(p.Done, p.Unit)}
	if p.Total > 0 {
		parts[0] = fmt.Sprintf("%d/%d %s", p.Done, p.Total, p.Unit)
	}
	done, unit := p.Done, p.Unit
	if p.Keys > 0 {
		done, unit = p.Keys, "keys"
	}
	if done > 0 && elapsed > 0 {
		parts = append(parts, amount(int64(float64(done)/elapsed.Seconds()), unit)+"/s")
	}
	if p.Fraction > 0 && p.Fraction < 1 {
		left := time.Duration(math.Ceil(elapsed.Seconds()*(1-p.Fraction)/p.Fraction)) * time.Second
		parts = append(parts, fmt.Sprint(left, " left"))
	}
	if p.Total == 0 && p.Fraction == 0 {
		return p.Phase + ": " + strings.Join(parts, ", ")
	}
	const width = 16
	return fmt.Sprintf("%s [%-*s] %d%% %s", p.Phase, width, strings.Repeat("#", int(width*p.Fraction)), int(100*p.Fraction), strings.Join(parts, ", "))
}
