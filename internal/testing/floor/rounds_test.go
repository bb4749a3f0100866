//go:build integration

package floor

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// majority is that of 15 rounds. The noisiest cell loses 6 % of its rounds, so it fails less than one run in a million. The
// median of three rounds would fail one in 150.
const majority = 8

// confirm repeats a cell whose first round has losses. If most rounds lose, it returns the losses of the last one.
//
// The order of goroutines and the jitter of go-redis have no seed. In an overload, they can move a figure by a factor of ten.
func confirm(first []loss, repeat func() []loss) []loss {
	if len(first) == 0 {
		return nil
	}
	for lost, held := 1, 0; held < majority; {
		losses := repeat()
		if len(losses) == 0 {
			held++
		} else if lost++; lost == majority {
			return losses
		}
	}
	return nil
}

func TestCellFailsIfMostRoundsLose(t *testing.T) {
	for rounds, fails := range map[string]bool{ // an x is a round with a loss
		".":               false,
		"xx........":      false,
		"xxxxxxx........": false,
		"x.......xxxxxxx": true,
		"xxxxxxxx":        true,
	} {
		played := 0
		play := func() []loss {
			if played++; rounds[played-1] == '.' {
				return nil
			}
			return []loss{{rule: successes}}
		}
		require.Equal(t, fails, confirm(play(), play) != nil, rounds)
		require.Equal(t, len(rounds), played, rounds)
	}
}
