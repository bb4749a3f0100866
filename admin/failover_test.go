package admin_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
)

func TestFailoverWaitsAfterALostElection(t *testing.T) {
	for name, c := range map[string]struct {
		nodeTimeout, deadline, wait time.Duration
		losses                      int
		electedBefore               bool
	}{
		"four node timeouts":  {10 * time.Second, time.Hour, 40 * time.Second, 1, true},
		"end of the patience": {time.Minute, time.Hour, 59 * time.Second, 1, true},
		"deadline":            {time.Minute, 30 * time.Second, 26 * time.Second, 1, true},
		"no attempt succeeds": {15 * time.Second, time.Hour, 59 * time.Second, 99, true},
		"no election so far":  {time.Minute, time.Hour, 6 * time.Second, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			shape{Masters: 3, Replicas: 1, NodeTimeout: c.nodeTimeout}.Embedded(t, func(b *bed) {
				if c.electedBefore {
					b.Apply(b.Admin.Failover(b.Context(), b.Replicas[0]))
					b.Apply(b.Admin.Failover(b.Context(), b.Masters[0]))
				}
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
				require.Equal(b, c.electedBefore, strings.Contains(reasons, "each attempt pauses writes"), reasons)
			})
		})
	}
}

// The replica has won an election before, but that cannot be why its attempt times out.
func TestFailoverIsRepeatedSoonAfterATimeoutWithoutAnElection(t *testing.T) {
	for name, version := range map[string]string{"the replica was behind": "redis-8.0", "Valkey elects at each attempt": "valkey-9.1"} {
		t.Run(name, func(t *testing.T) {
			shape{Masters: 3, Replicas: 1, NodeTimeout: time.Minute, Version: version}.Embedded(t, func(b *bed) {
				master, replica, nodes := b.Masters[0], b.Replicas[0], embeddedNodes(b)
				b.Apply(b.Admin.Failover(b.Context(), replica))
				b.Apply(b.Admin.Failover(b.Context(), master))
				time.Sleep(5 * time.Minute)
				var attempts []time.Time // virtual time
				a := b.Watched(func(request []byte) {
					if occurrences(request, "FAILOVER") == 0 {
						return
					}
					if attempts = append(attempts, time.Now()); len(attempts) > 1 {
						return
					}
					assert.NoError(b, nodes.Cut(master, replica))
					time.AfterFunc(5500*time.Millisecond, func() { assert.NoError(b, nodes.Heal(master, replica)) })
					if version == "redis-8.0" {
						b.Do(master, "SET", testbed.Key(0, 0), "value")
					}
				})
				b.Apply(a.Failover(b.Context(), replica))
				require.Len(b, attempts, 2)
				require.WithinDuration(b, attempts[0].Add(6*time.Second), attempts[1], time.Second)
			})
		})
	}
}
