package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/routing"
)

// printSummary prints the results of all calls. It returns an error if the client broke a
// guarantee.
func (t *demo) printSummary() error {
	owners := t.display.ownersByShard()
	fmt.Fprintf(t.out, "\n  %-8s %8s %8s  %-34s %s\n", "", "calls", "failed", "longest time without success", "served by")
	for i, s := range t.stats.shards {
		fmt.Fprintf(t.out, "  %-8v %8d %8d  %-34v %s\n", t.shards[i], s.ok+s.failed, s.failed, s.longestPause, strings.Join(owners[i], ", then "))
	}
	fmt.Fprintf(t.out, "\nSummary\n\n")
	t.printDowntime(owners)
	t.printFailures()
	t.printOutcomes()
	return t.printCounters(owners)
}

func (g pause) String() string {
	if g.length() < time.Second {
		return milliseconds(g.length())
	}
	return fmt.Sprintf("%.2f s, from %.2f s to %.2f s", g.length().Seconds(), g.from.Seconds(), g.to.Seconds())
}

// printPoint prints one item of the summary. All lines after the first are indented.
func (t *demo) printPoint(name string, lines ...string) {
	for _, line := range lines {
		fmt.Fprintf(t.out, "  %-9s %s\n", name, line)
		name = ""
	}
}

func (t *demo) printDowntime(owners [][]string) {
	var lines []string
	calm, others := pause{}, 0
	for i, s := range t.stats.shards {
		if s.failed == 0 && len(owners[i]) == 1 {
			others++
			if s.longestPause.length() > calm.length() {
				calm = s.longestPause
			}
			continue
		}
		line := fmt.Sprintf("No call to %v succeeded for %s", t.shards[i], formatDuration(s.longestPause.length()))
		if s.longestPause.open {
			lines = append(lines, line+", until the demo ended.")
			continue
		}
		if t.promoted <= s.longestPause.from || t.promoted >= s.longestPause.to {
			lines = append(lines, line+".")
			continue
		}
		lines = append(lines, line+":", fmt.Sprintf("%s until the promotion, and %s until the new master answered.",
			formatDuration(t.promoted-s.longestPause.from), formatDuration(s.longestPause.to-t.promoted)))
	}
	switch {
	case len(lines) == 0:
		lines = append(lines, fmt.Sprintf("Nothing happened: on every shard a call succeeded at least every %s.", formatDuration(calm.length())))
	case others > 0:
		lines = append(lines, fmt.Sprintf("On the other shards a call succeeded at least every %s.", formatDuration(calm.length())))
	}
	t.printPoint("downtime", lines...)
}

func (t *demo) printFailures() {
	calls, failed := 0, 0
	var hit []string
	for i, s := range t.stats.shards {
		calls += s.ok + s.failed
		failed += s.failed
		if s.failed > 0 {
			hit = append(hit, t.shards[i].String())
		}
	}
	line := fmt.Sprintf("%d of %d calls failed", failed, calls)
	if failed > 0 {
		line += ", all of them on " + strings.Join(hit, ", ")
	}
	t.printPoint("failures", line+".")
}

// printOutcomes prints the failed calls by outcome, and what each outcome means.
func (t *demo) printOutcomes() {
	var lines []string
	for _, o := range []struct {
		outcome routing.Outcome
		meaning []string
	}{
		{routing.NotExecuted, []string{
			"These calls certainly did not run: slotmesh.SafeToRetry(err) is true.",
		}},
		{routing.Unknown, []string{
			"These calls were sent but not answered, so they may have run. The client repeats such a",
			"GET, but not such an INCR, unless slotmesh.Idempotent(ctx) allows it to run twice.",
		}},
		{routing.Done, []string{
			"The node answered with an error.",
		}},
	} {
		if v := t.stats.outcomes[o.outcome]; v != nil {
			lines = append(lines, fmt.Sprintf("%v: %d INCR and %d GET.", o.outcome, v.incrs, v.gets))
			for _, line := range o.meaning {
				lines = append(lines, "  "+line)
			}
		}
	}
	t.printPoint("outcomes", lines...)
}

// auditResult compares the INCRs of all callers with the counters.
type auditResult struct {
	acknowledged, unknown, refused int64
	ran                            int64 // number of INCRs that ran, although their calls ended with an unknown outcome
	extra                          int64 // number of INCRs that ran twice, or ran although their calls were refused
	lost                           int64 // number of INCRs that were lost because they had not reached the new master yet
	unexplained                    int64 // number of INCRs that are lost without a known reason
}

func (t *demo) audit(owners [][]string) (a auditResult) {
	for _, c := range t.callers {
		a.acknowledged += c.acknowledged
		a.unknown += c.unknown
		a.refused += c.refused
		a.ran += min(c.ranUnconfirmed(), c.unknown)
		a.extra += max(0, c.ranUnconfirmed()-c.unknown)
		if t.set.down == 0 && len(owners[c.shard.number-1]) > 1 {
			a.lost += c.lost
		} else {
			a.unexplained += c.lost
		}
	}
	return a
}

// printCounters compares the final counter values with the replies that the callers got, and prints the result. It
// returns an error if the values contradict the replies.
func (t *demo) printCounters(owners [][]string) error {
	a := t.audit(owners)
	lines := []string{
		fmt.Sprintf("All %d counters were read and compared with the replies:", len(t.callers)),
		fmt.Sprintf("%8d INCRs acknowledged: %s lost", a.acknowledged, orNone(a.lost+a.unexplained)),
		fmt.Sprintf("%8d INCRs unknown:      %s ran", a.unknown, orNone(a.ran)),
		fmt.Sprintf("%8d INCRs not executed: none ran; no INCR ran twice", a.refused),
	}
	if a.extra > 0 {
		lines[3] = fmt.Sprintf("%8d INCRs not executed: %d of them ran, or other INCRs ran twice", a.refused, a.extra)
	}
	if a.lost > 0 {
		lines = append(lines, "The old master had answered the lost INCRs before they reached its replica: replication is",
			"asynchronous. No client can prevent this; the command WAIT makes it less likely.")
	}
	t.printPoint("counters", lines...)
	var wrong []error
	switch {
	case a.unexplained > 0 && t.external:
		wrong = append(wrong, fmt.Errorf("%d acknowledged INCRs are lost on shards whose master did not change: was it restarted without its data?", a.unexplained))
	case a.unexplained > 0:
		wrong = append(wrong, fmt.Errorf("%d acknowledged INCRs are lost, although the replica had them", a.unexplained))
	}
	if a.extra > 0 {
		wrong = append(wrong, fmt.Errorf("%d INCRs ran twice, or ran although they were reported as not executed", a.extra))
	}
	return errors.Join(wrong...)
}

func orNone(n int64) string {
	if n == 0 {
		return "none"
	}
	return fmt.Sprint(n)
}

// formatDuration formats a duration in a short form, for the text of the summary.
func formatDuration(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%d ms", d.Round(time.Millisecond).Milliseconds())
	}
	return fmt.Sprintf("%.2f s", d.Seconds())
}
