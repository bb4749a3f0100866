package admin_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
)

func TestFailoverWaitsAfterALostElection(t *testing.T) {
	for name, c := range map[string]struct {
		nodeTimeout, deadline, wait time.Duration
		losses                      int
	}{
		"four node timeouts":  {10 * time.Second, time.Hour, 40 * time.Second, 1},
		"end of the patience": {time.Minute, time.Hour, 59 * time.Second, 1},
		"deadline":            {time.Minute, 30 * time.Second, 29 * time.Second, 1},
		"never elected":       {15 * time.Second, time.Hour, 59 * time.Second, 99},
	} {
		t.Run(name, func(t *testing.T) {
			shape{Masters: 3, Replicas: 1, NodeTimeout: c.nodeTimeout}.Embedded(t, func(b *bed) {
				var attempts []time.Time // virtual time
				a := b.Watched(func(request []byte) {
					if occurrences(request, "FAILOVER") == 0 {
						return
					}
					attempts = append(attempts, time.Now())
					if len(attempts) <= c.losses { // the attempt times out
						assert.NoError(b, embeddedNodes(b).Pause(b.Masters[0]))
						time.AfterFunc(5500*time.Millisecond, func() { assert.NoError(b, embeddedNodes(b).Resume(b.Masters[0])) })
					}
				})
				ctx, cancel := context.WithTimeout(b.Context(), c.deadline)
				defer cancel()
				plan, err := a.Failover(ctx, b.Replicas[0])
				require.NoError(b, err)
				var reasons string
				err = plan.Run(ctx, func(p admin.Progress) { reasons += p.Waiting })
				if c.losses == 1 {
					require.NoError(b, err)
				} else {
					require.ErrorContains(b, err, "has not won the election")
				}
				require.Len(b, attempts, 2)
				require.WithinDuration(b, attempts[0].Add(c.wait), attempts[1], time.Second)
				require.Contains(b, reasons, "each attempt pauses writes")
			})
		})
	}
}
