package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
)

func TestProgressShowsTheRateAndTheTimeThatIsLeft(t *testing.T) {
	for want, p := range map[string]admin.Progress{
		"move [####            ] 25% 0/100 slots, 500 keys/s, 30s left": {Phase: "move", Unit: "slots", Total: 100, Keys: 5000, Fraction: 0.25},
		"save [########        ] 50% 20.0 MiB, 2.0 MiB/s, 10s left":     {Phase: "save", Unit: "bytes", Done: 20 << 20, Fraction: 0.5},
		"copy [################] 100% 70/70 keys, 7 keys/s":             {Phase: "copy", Unit: "keys", Done: 70, Total: 70, Fraction: 1},
		"compare: 70 keys, 7 keys/s":                                    {Phase: "compare", Unit: "keys", Done: 70},
		"wait":                                                          {Phase: "wait"},
	} {
		require.Equal(t, want, progressLine(p, 10*time.Second))
	}
}

func TestWithoutATerminalProgressIsALineEachSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		bar := progressBar{session: &session{stderr: &out}}
		for done := range int64(351) {
			bar.show(admin.Progress{Phase: "copy", Unit: "keys", Done: done, Total: 350, Fraction: float64(done) / 350})
			time.Sleep(10 * time.Millisecond)
		}
		require.Equal(t, 5, strings.Count(out.String(), "\n"), out.String())
		require.Contains(t, out.String(), "100/350 keys, 100 keys/s, 3s left\n")
		require.NotContains(t, out.String(), "\r")
	})
}
