//go:build integration

package floor

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type rule string

const (
	successes   rule = "successes"   // in each class of callers, about as many calls succeed in time
	waiting     rule = "waiting"     // the longest call without a deadline does not take much longer
	failures    rule = "failures"    // if no call of a class fails with go-redis, hardly any does
	latency     rule = "latency"     // the usual call does not take much longer
	connections rule = "connections" // the client does not open many more connections
)

// Each limit is a factor, and a margin that matters only if the control's figure is small.
const (
	successFactor = 0.97
	successMargin = 3 // calls; chance decides about a few, such as those that an event interrupts

	failureShare = 0.005 // on top of successMargin

	latencyFactor = 1.5
	latencyMargin = 5 * ms

	waitingFactor = 1.5
	waitingMargin = 250 * ms

	connectionFactor = 2
	connectionMargin = 8 // go-redis may need only one, while slotmesh has separate ones for probes and its own queries
)

// A loss is a rule that slotmesh has broken.
type loss struct {
	rule  rule
	text  string
	by    float64       // the factor by which the figure misses its limit
	share float64       // of the calls of a class, by which its successes are behind
	wait  time.Duration // of the longest call
}

func aboutAsMany(n, best int) bool { return float64(n+successMargin) >= successFactor*float64(best) }

// judge compares slotmesh with the better control.
func judge(c cell, our *result, controls ...*result) (losses []loss) {
	lose := func(r rule, by float64, format string, args ...any) {
		losses = append(losses, loss{rule: r, text: fmt.Sprintf(format, args...), by: by})
	}
	for class, n := range our.succeeded {
		best, isFlawless := 0, false
		for _, control := range controls {
			best = max(best, control.succeeded[class])
			isFlawless = isFlawless || control.calls[class] > 0 && control.succeeded[class] == control.calls[class]
		}
		calls := our.calls[class]
		failed, allowed := float64(calls-n), failureShare*float64(calls)+successMargin
		switch {
		case !aboutAsMany(n, best):
			by := successFactor * float64(best) / float64(n+successMargin)
			lose(successes, by, "%d calls with the deadline %v succeed in time, with go-redis %d", n, c.classes[class], best)
			losses[len(losses)-1].share = float64(best-n) / float64(calls)
		case isFlawless && failed > allowed:
			lose(failures, failed/allowed, "%.0f of %d calls with the deadline %v fail, with go-redis none", failed, calls, c.classes[class])
			losses[len(losses)-1].share = failed / float64(calls)
		}
	}

	// If the controls succeed about equally often, chance must not choose between them. So the higher limit applies.
	best, median, longest, opened := 0, time.Duration(0), time.Duration(0), int64(0)
	for _, control := range controls {
		best = max(best, control.total())
	}
	for _, control := range controls {
		if aboutAsMany(control.total(), best) {
			median, longest = max(median, control.median()), max(longest, control.longest)
			opened = max(opened, control.connections.Load())
		}
	}
	isComparable := !c.event.delaysSomeCalls() && aboutAsMany(best, our.total()) // calls that fail with go-redis may be slow here
	if limit := time.Duration(latencyFactor*float64(median)) + latencyMargin; isComparable && our.median() > limit {
		lose(latency, float64(our.median())/float64(limit), "the usual call takes %v, with go-redis %v", our.median().Round(ms), median.Round(ms))
	}
	longestAllowed := time.Duration(waitingFactor*float64(longest)) + waitingMargin
	if c.deadlines == noDeadline && our.longest > longestAllowed {
		lose(waiting, float64(our.longest)/float64(longestAllowed), "a call takes %v, with go-redis at most %v", our.longest.Round(ms), longest.Round(ms))
		losses[len(losses)-1].wait = our.longest
	}
	if n, limit := our.connections.Load(), connectionFactor*opened+connectionMargin; n > limit {
		lose(connections, float64(n)/float64(limit), "%d connections are opened, with go-redis %d", n, opened)
	}
	return losses
}

func TestJudgeFindsEachKindOfLoss(t *testing.T) {
	figures := func(longest time.Duration, opened int64, succeeded ...int) *result {
		r := &result{calls: []int{2000, 2000}, succeeded: succeeded, longest: longest}
		r.connections.Store(opened)
		return r
	}
	c := cell{deadlines: noDeadline, classes: []time.Duration{0, 0}}
	worse, better := figures(time.Minute, 1000, 500, 100), figures(time.Second, 20, 1000, 100)
	for want, our := range map[rule]*result{
		successes:   figures(time.Second, 20, 2000, 90), // one class does not make up for another
		waiting:     figures(2*time.Second, 20, 1000, 100),
		connections: figures(time.Second, 50, 1000, 100),
	} {
		losses := judge(c, our, worse, better)
		require.Len(t, losses, 1, want)
		require.Equal(t, want, losses[0].rule)
	}
	require.Empty(t, judge(c, figures(1500*ms, 40, 970, 97), worse, better))
}
