//go:build integration

package admin_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func TestPlanSaysWhatItIsWaitingFor(t *testing.T) {
	shape{Masters: 2, NodeTimeout: time.Hour}.Embedded(t, func(b *bed) {
		to := b.Masters[1]
		a := b.Before(1, "IMPORTING", func() { assert.NoError(b, b.Server(to).Pause(to)) })
		plan, err := a.Reshard(b.Context(), to, firstSlots(1), keyByKey)
		require.NoError(b, err)
		var reasons string
		last := time.Now()
		err = testbed.Finish(b.Context(), plan, func(p admin.Progress) {
			assert.LessOrEqual(b, time.Since(last), 5*time.Second)
			assert.Equal(b, "move slots", p.Phase)
			last, reasons = time.Now(), reasons+p.Waiting
		})
		require.ErrorContains(b, err, "no progress")
		require.LessOrEqual(b, time.Since(last), 5*time.Second)
		require.Contains(b, reasons, to)
	})
}

// Each snapshot takes minutes, and the master drops its replica before that, as it does when writes fill the buffer.
func TestHeavy_ReplicaThatKeepsStartingOverIsNoProgress(t *testing.T) {
	t.Parallel()
	b := shape{Masters: 1, Spares: 1, Config: []string{"rdb-key-save-delay 100000", "repl-diskless-sync no"}}.Real(t)
	master, replica := b.Masters[0], b.Spares[0]
	b.Fill(testbed.Keys(3000))
	defer b.Do(master, "FLUSHALL") // ends the snapshot's process, which would outlive its server
	b.Apply(b.Admin.AddNode(b.Context(), replica, ""))
	b.Options.Patience = 8 * time.Second
	plan, err := b.NewAdmin(b.Options).AddNode(b.Context(), replica, master)
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(b.Context(), 2*time.Minute)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- testbed.Finish(ctx, plan, nil) }()
	for err == nil {
		select {
		case err = <-ended:
			require.ErrorContains(t, err, "client-output-buffer-limit")
			require.NoError(t, ctx.Err())
		case <-time.After(200 * time.Millisecond):
			if strings.Contains(b.Do(replica, "INFO", "replication").(string), "master_sync_in_progress:1") {
				b.Do(master, "CLIENT", "KILL", "TYPE", "replica")
				b.Do(replica, "CLUSTER", "REPLICATE", b.ID(master)) // on Redis 7.0, the snapshot's process keeps the socket open
			}
		}
	}
}

type countedConn struct {
	net.Conn
	writes *atomic.Int64
}

func (c countedConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

func TestImportComparesValuesInPipelines(t *testing.T) {
	t.Parallel()
	const keys = 200
	b, source := shape{Masters: 1}.Real(t), shape{Masters: 1}.Real(t)
	for side, fields := range map[*bed][]any{b: {"a", 1, "b", 2}, source: {"b", 2, "a", 1}} { // so the payloads differ
		pipe := side.Client().Pipeline()
		for i := range keys {
			pipe.HSet(t.Context(), fmt.Sprint("hash", i), fields...)
		}
		_, err := pipe.Exec(t.Context())
		require.NoError(t, err)
	}
	b.Do(b.Masters[0], "HSET", "hash7", "a", "different")
	var writes atomic.Int64
	o := source.ClientOptions()
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := source.Options.Dialer(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return countedConn{c, &writes}, nil
	}
	var found *admin.DifferenceError
	require.ErrorAs(t, b.Try(b.Admin.Import(t.Context(), o, admin.ImportOptions{CompareOnly: true})), &found)
	require.Equal(t, admin.DifferenceError{Different: 1, Example: "hash7"}, *found)
	require.Less(t, writes.Load(), int64(keys/2))
}

func TestPlanSearchesForHiddenKeysOnceForAllOpenSlots(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(8, 4))
	t.Parallel()
	const open = 40
	b := shape{Masters: 3, Replicas: 1, NodeTimeout: 3 * time.Second}.Real(t)
	source, dead, successor := b.Masters[0], b.Masters[1], b.Replicas[1]
	b.Fill(testbed.KeysIn(1, 2))
	b.Open(0, source, dead, testbed.Key(0, 0))
	for slot := 1; slot < open; slot++ {
		b.Open(slot, source, dead)
	}
	b.AwaitReplicas()
	b.Kill(dead)
	b.AwaitHealth(func(*admin.Health) bool { return b.SlotCounts()[successor] > 0 })
	b.Do(source, "CONFIG", "RESETSTAT")
	_, err := b.Admin.Fix(b.Context(), admin.FixOptions{})
	require.NoError(t, err)
	require.Regexp(t, `cmdstat_exec:calls=\d,`, b.Do(source, "INFO", "commandstats"), "each search is one transaction")
}
