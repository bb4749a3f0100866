//go:build integration

package difftest

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var stepsFlag = flag.Int("steps", 8000, "steps of each random run")

// compareRandomSteps runs random steps on two deployments, and fails the test if their replies differ. It also fails
// the test if the steps have not produced certain kinds of replies, because the run would then prove too little. The
// same seed gives the same steps.
func compareRandomSteps(t testing.TB, a, b deployment, steps int, seed uint64) {
	t.Helper()
	d, err := newComparer(a, b)
	require.NoError(t, err)
	defer d.close()
	g := newGenerator(seeded(seed))
	began := time.Now()
	err = d.runSteps(g, func() bool { return g.steps < steps })
	require.NoError(t, err, "SLOTMESH_SEED=%d", seed)
	t.Logf("seed %d: %d steps, %d commands, %.0f steps/s\n%v", seed, g.steps, d.commands,
		float64(g.steps)/time.Since(began).Seconds(), d.classes)
	for name, reason := range acceptedDifferences.reasons(d.accepted) {
		t.Logf("%d times: %s: %s", d.accepted[name], name, reason)
	}
	require.Empty(t, d.classes.missing(), "SLOTMESH_SEED=%d: no such replies in %d steps", seed, steps)
}

// runSteps resets both sides and runs steps while more() returns true. At the end it compares all data and the state
// of all nodes.
func (d *comparer) runSteps(g *generator, more func() bool) error {
	if err := d.bumpEpochs(); err != nil {
		return err
	}
	if err := d.reset(); err != nil {
		return err
	}
	for more() {
		if err := d.runStep(g.next()); err != nil {
			return err
		}
	}
	return d.runStep(fullComparison{})
}

func (d *comparer) runStep(s step) error {
	d.log.next()
	if err := s.run(d); err != nil {
		return fmt.Errorf("step %d: %w\n\n%v", d.log.step, err, &d.log)
	}
	return nil
}
