//go:build integration

package clustertest

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// digestOf identifies the schedules of 1,000 seeds, for each combination of options and first runs.
func digestOf(t *testing.T, cfg Config, variants []SimOptions, firstRuns []outcome) string {
	cfg, err := simulatedConfig(cfg)
	require.NoError(t, err)
	digest, counts := sha256.New(), map[string]int{"GET": 9, "SET": 3, "EVAL": 1}
	for _, opts := range variants {
		opts.Cluster = cfg
		for _, calm := range firstRuns {
			for seed := uint64(1); seed <= 1000; seed++ {
				fmt.Fprintln(digest, formatFaults(drawSchedule(seed, counts, opts.faultsFor(calm, seed)).faults))
			}
		}
	}
	return fmt.Sprintf("%.8x", digest.Sum(nil))
}

// A test that passes with the default seeds must keep passing. So a new kind of fault needs a new option, and these
// digests never change.
func TestSeedsKeepTheirSchedules(t *testing.T) {
	for want, cfg := range map[string]Config{
		"df91a6ffd9555848": {},
		"f4f89ac7404b73ad": {Standalone: true},
		"a135d89178a966af": {Standalone: true, Replicas: 1},
		"e38d9fe8e0c966e1": {Sentinels: 3},
	} {
		require.Equal(t, want, digestOf(t, cfg, []SimOptions{{}, {LoseWrites: true}}, []outcome{{}, {subscribed: true}}))
	}
	all := SimOptions{LoseWrites: true, RestartEmpty: true, FullMemory: true}
	require.Equal(t, "36bac2565d4d6a83", digestOf(t, Config{}, []SimOptions{all}, []outcome{{}, {hasProcess: true}}))
}
