//go:build integration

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

func TestImportThatReplacesAllKeysEndsAnUnfinishedRestore(t *testing.T) {
	shape{Masters: 1}.Run(t, func(b *bed) {
		source := b.Another(shape{Masters: 1})
		source.Fill([]string{"some"})
		b.Do(b.Masters[0], "SET", "slotmesh:restore", "id")
		unfinishedAfter := func(opts admin.ImportOptions) bool {
			b.Apply(b.Admin.Import(b.Context(), source.ClientOptions(), opts))
			return testbed.Finds(b.Health(), "unfinished-restore")
		}
		require.True(b, unfinishedAfter(admin.ImportOptions{}))
		require.True(b, unfinishedAfter(admin.ImportOptions{DeleteExtra: true, Match: "s*"}))
		require.False(b, unfinishedAfter(admin.ImportOptions{DeleteExtra: true}))
	})
}

func TestCopyThatIsAboutToExpireIsNotExtra(t *testing.T) {
	shape{Masters: 1}.Run(t, func(b *bed) {
		ctx, source, target := b.Context(), b.Another(shape{Masters: 1}), b.Masters[0]
		source.Fill([]string{"both"})
		b.Fill([]string{"both"})
		b.Do(target, "SET", "expiring", 1, "EX", 9)
		b.Do(target, "SET", "extra", 1, "EX", 3600)
		b.Do(target, "HSET", "hash", "field", 1)
		var found *admin.DifferenceError
		require.ErrorAs(b, b.Try(b.Admin.Import(ctx, source.ClientOptions(), admin.ImportOptions{CompareOnly: true})), &found)
		require.EqualValues(b, 2, found.Extra)

		b.Apply(b.Admin.Import(ctx, source.ClientOptions(), admin.ImportOptions{DeleteExtra: true}))
		require.EqualValues(b, 1, b.Do(target, "DBSIZE"), "clients may have deleted the expiring key")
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
	b.Do(b.Masters[0], "HSET", "late", "expiring", 1)
	b.Do(b.Masters[0], "HEXPIRE", "late", 9, "FIELDS", 1, "expiring")
	var found *admin.DifferenceError
	require.ErrorAs(t, b.Try(b.Admin.Import(ctx, source.ClientOptions(), admin.ImportOptions{CompareOnly: true})), &found)
	require.Equal(t, admin.DifferenceError{Missing: 1, Example: "hash2"}, *found)
}
