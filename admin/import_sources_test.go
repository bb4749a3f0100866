package admin_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func TestImportRefusesAnUnfinishedRestoreAndNeverCopiesItsMarker(t *testing.T) {
	shape{Masters: 2}.Run(t, func(b *bed) {
		ctx, source, keys := b.Context(), b.Another(shape{Masters: 1}), testbed.Keys(10)
		planImport := func() (*admin.Plan, error) { return b.Admin.Import(ctx, source.ClientOptions(), admin.ImportOptions{}) }
		b.Apply(planImport()) // both clusters are empty
		source.Fill(keys)
		early, err := planImport()
		require.NoError(b, err)
		source.Do(source.Masters[0], "SET", "slotmesh:restore", "id")

		plan, err := planImport()
		require.ErrorContains(b, b.Try(plan, err), "unfinished restore")
		require.Zero(b, b.Client().Exists(ctx, keys...).Val())
		require.ErrorContains(b, b.Try(early, nil), "unfinished restore")
		plan.Accept("incomplete")
		b.Apply(plan, nil)
		b.RequireKeys(keys)
		require.False(b, testbed.Finds(b.Health(), "unfinished-restore"))
	})
}

func TestFieldsThatExpireDuringAnImportAreNoDifference(t *testing.T) {
	realcluster.RequireAtLeast(t, realcluster.Redis(7, 4), realcluster.Valkey(9, 0))
	t.Parallel()
	source, b := shape{Masters: 1}.Real(t), shape{Masters: 1}.Real(t)
	ctx, from := t.Context(), source.Masters[0]
	source.Do(from, "DEBUG", "SET-ACTIVE-EXPIRE", 0) // the source keeps the fields that have expired
	for i, life := range []int{1, 1, 3_600_000} {
		source.Do(from, "HSET", fmt.Sprint("hash", i), "expiring", 1)
		source.Do(from, "HPEXPIRE", fmt.Sprint("hash", i), life, "FIELDS", 1, "expiring")
	}
	source.Do(from, "HSET", "hash1", "lasting", 1)
	time.Sleep(2 * time.Millisecond)
	b.Apply(b.Admin.Import(ctx, source.ClientOptions(), admin.ImportOptions{}))
	require.Equal(t, "1", b.Do(b.Masters[0], "HGET", "hash1", "lasting"))

	b.Do(b.Masters[0], "HDEL", "hash2", "expiring")
	var found *admin.DifferenceError
	require.ErrorAs(t, b.Try(b.Admin.Import(ctx, source.ClientOptions(), admin.ImportOptions{CompareOnly: true})), &found)
	require.Equal(t, admin.DifferenceError{Missing: 1, Example: "hash2"}, *found)
}
