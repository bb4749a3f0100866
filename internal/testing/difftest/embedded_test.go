//go:build integration

package difftest

import (
	"flag"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// omission is a feature that the embedded nodes deliberately do not have. The
// test omits the commands that use this feature.
type omission struct {
	reason   string
	commands []string // first words of the omitted commands

}

var omissions = []omission{
	{
		reason: "embedded nodes do not support these commands",
		commands: []string{
			"CLUSTER FORGET", "CLUSTER REPLICATE", "CLUSTER FAILOVER", "CLUSTER SET-CONFIG-EPOCH", "CLUSTER MEET",
			"CLUSTER RESET", "CLUSTER SAVECONFIG",
		},
	},
}

// isOmitted reports whether the test must not send the command.
func isOmitted(c command) bool {
	return slices.ContainsFunc(omissions, func(a omission) bool {
		return slices.ContainsFunc(a.commands, c.begins)
	})
}

// begins reports whether the command begins with the given words. It ignores case.
func (c command) begins(text string) bool {
	words := strings.Fields(text)
	return len(words) <= len(c.args) && strings.EqualFold(strings.Join(c.args[:len(words)], " "), text)
}

// withoutOmitted removes the commands that the test must not send (see isOmitted) from a step. It returns nil if
// nothing is left.
func withoutOmitted(s step) step {
	switch s := s.(type) {
	case pipeline:
		s.commands = slices.DeleteFunc(s.commands, isOmitted)
		s.commands = slices.DeleteFunc(s.commands, afterBlockingCommand())
		return s
	case unblock:
		if isOmitted(s.push) {
			return nil
		}
	case subscription:
		return nil
	}
	return s
}

var mayBlock = []string{"WAIT", "BLPOP", "BRPOP", "BLMOVE", "BRPOPLPUSH", "BLMPOP", "BZPOPMIN", "BZPOPMAX", "BZMPOP"}

// afterBlockingCommand returns a filter for the commands of one pipeline. The filter returns true for each CLUSTER
// command that comes after a blocking command. Call the filter for each command of the pipeline, in order.
//
// The test omits these CLUSTER commands, because they make later replies unpredictable. After such a command, a real
// server does not update its cluster state until some client sends another command.
func afterBlockingCommand() func(command) bool {
	blocked := false
	return func(c command) bool {
		blocked = blocked || slices.ContainsFunc(mayBlock, c.begins)
		return blocked && c.begins("CLUSTER")
	}
}

// runSupportedSteps is like runSteps, but skips the commands that the test must not send to embedded nodes: see
// withoutOmitted.
func (d *comparer) runSupportedSteps(g *generator, more func() bool) error {
	if err := d.bumpEpochs(); err != nil {
		return err
	}
	if err := d.reset(); err != nil {
		return err
	}
	for more() {
		if s := withoutOmitted(g.next()); s != nil {
			if err := d.runStep(s); err != nil {
				return err
			}
		}
	}
	return d.runStep(fullComparison{})
}

// startEmbedded starts an embedded cluster. Its nodes do not exchange messages, so that only
// commands change the cluster.
func startEmbedded(tb testing.TB) *clustertest.Cluster {
	c := clustertest.Start(tb, clustertest.Config{})
	for _, addr := range c.Addrs() {
		require.NoError(tb, c.Lag(addr))
	}
	return c
}

// seedsFlag adds runs with random seeds, to search for differences.
var seedsFlag = flag.Int("seeds", 0, "number of additional runs of TestEmbedded, with random seeds")

// The first run always uses the same seed. If that run starts to fail, the cause is the latest code change, not
// chance.
func TestEmbedded(t *testing.T) {
	seeds := []uint64{1}
	for range *seedsFlag {
		seeds = append(seeds, uint64(rand.Uint32()))
	}
	if os.Getenv("SLOTMESH_SEED") != "" {
		seeds = []uint64{testseed.First(t)}
	}
	for _, seed := range seeds {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) { compareWithReal(t, seed) })
	}
}

func compareWithReal(t *testing.T, seed uint64) {
	d, err := newComparer(startEmbedded(t), thirdReal(t))
	require.NoError(t, err)
	defer d.close()
	g := newGenerator(seeded(seed))
	require.NoError(t, d.runSupportedSteps(g, func() bool { return g.steps < *stepsFlag }), "SLOTMESH_SEED=%d", seed)
	t.Logf("seed %d: %d commands\n%v", seed, d.commands, d.classes)
	for name, reason := range acceptedDifferences.reasons(d.accepted) {
		t.Logf("%d times: %s: %s", d.accepted[name], name, reason)
	}
	require.Empty(t, d.classes.missing(), "SLOTMESH_SEED=%d: no such replies", seed)
}

// FuzzReplies lets the fuzzer choose the steps.
func FuzzReplies(f *testing.F) {
	const size = 2000 // enough for some dozen steps
	for n := range 3 {
		input := make([]byte, size)
		_, err := rand.NewChaCha8([32]byte{byte(n)}).Read(input)
		require.NoError(f, err)
		f.Add(input)
	}
	embedded, real := startEmbedded(f), thirdReal(f)
	f.Fuzz(func(t *testing.T, input []byte) {
		d, err := newComparer(embedded, real)
		require.NoError(t, err)
		defer d.close()
		choices := &fuzzSource{input[:min(len(input), size)]}
		require.NoError(t, d.runSupportedSteps(newGenerator(choices), func() bool { return len(choices.bytes) > 0 }))
	})
}
