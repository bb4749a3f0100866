//go:build integration

package admin_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
)

// specimens has the commands that make a key of each type and encoding. KEY stands for the name of the key. A server
// that refuses a command cannot hold the key, unless the command begins with "?".
var specimens = map[string]string{
	"string":          "SET KEY LONG",
	"number":          "SET KEY -12345 PXAT WHEN",
	"hyperloglog":     "PFADD KEY a b c",
	"list":            "RPUSH KEY a 1 -70000 LONG; PEXPIREAT KEY WHEN",
	"set":             "SADD KEY a b 1",
	"set of numbers":  "SADD KEY 1 70000 -5000000000",
	"large set":       "SADD KEY a LONG",
	"zset":            "ZADD KEY 0.1 a -inf b 3e300 c",
	"large zset":      "ZADD KEY 0.1 a 2 LONG",
	"geo":             "GEOADD KEY 13.361389 38.115556 a",
	"hash":            "HSET KEY a 1 b c",
	"large hash":      "HSET KEY a LONG b c",
	"expiring fields": "HSET KEY a 1 b 2 c 3; HPEXPIREAT KEY WHEN FIELDS 1 a; HPEXPIREAT KEY 7258118400777 FIELDS 1 c; PEXPIREAT KEY WHEN",
	"large expiring":  "HSET KEY a LONG b 2; HPEXPIREAT KEY WHEN FIELDS 1 b",
	"persisted field": "HSET KEY a 1; ?HPEXPIREAT KEY WHEN FIELDS 1 a; ?HPERSIST KEY FIELDS 1 a",
	"empty stream":    "XGROUP CREATE KEY g $ MKSTREAM",
	"stream": "XADD KEY 1-1 a 1; XADD KEY 2-1 a LONG; XADD KEY 3-1 b 2 c 3; XADD KEY 4-1 a 4; XGROUP CREATE KEY g 0; XGROUP CREATE KEY idle $;" +
		"XREADGROUP GROUP g one COUNT 2 STREAMS KEY >; XREADGROUP GROUP g two COUNT 1 STREAMS KEY >; XCLAIM KEY g two 0 2-1;" +
		"XGROUP CREATECONSUMER KEY g three; XDEL KEY 1-1; ?XADD KEY IDMP producer id * a 5; PEXPIREAT KEY WHEN",
	"released entry": "XADD KEY 1-1 a 1; XGROUP CREATE KEY g 0; XREADGROUP GROUP g one STREAMS KEY >; XNACK KEY g FAIL IDS 1 1-1",
	"array":          "ARSET KEY 0 a 1 3.5 LONG; ARSET KEY 5000000000 last; ARINSERT KEY x",
	"vector set":     "VADD KEY VALUES 2 1 2 a SETATTR {}; VADD KEY VALUES 2 3 1 b; VADD KEY VALUES 2 5 1 c; VADD KEY VALUES 2 1 9 d",
}

// fillSpecimens writes the specimens that the cluster can hold, and returns their names.
func fillSpecimens(b *bed, client *slotmesh.Client) (names []string) {
	for name, script := range specimens {
		words := map[string]any{"KEY": name, "LONG": strings.Repeat("long", 50), "WHEN": expiry}
		held := true
		for line := range strings.SplitSeq(script, ";") {
			line, optional := strings.CutPrefix(strings.TrimSpace(line), "?")
			var cmd []any
			for word := range strings.FieldsSeq(line) {
				if cmd = append(cmd, word); words[word] != nil {
					cmd[len(cmd)-1] = words[word]
				}
			}
			if err := client.Do(b.Context(), cmd...).Err(); err != nil && !optional {
				require.ErrorContains(b, err, "unknown command", line)
				held = false
			}
		}
		if held {
			names = append(names, name)
		} else {
			require.NoError(b, client.Del(b.Context(), name).Err())
		}
	}
	require.NoError(b, client.FunctionLoadReplace(b.Context(), library).Err())
	return names
}

// readSpecimen returns all that ordinary commands show of a key, except times that depend on the moment of reading.
func readSpecimen(b *bed, client *slotmesh.Client, key string) []any {
	ctx := b.Context()
	must := func(value any, err error) any { require.NoError(b, err, key); return value }
	do := func(cmd ...any) any { return must(client.Do(ctx, cmd...).Result()) }
	kind := client.Type(ctx, key).Val()
	const minute = 60_000 // Import copies the remaining time, so its expiry times are not exact
	parts := []any{kind, (do("PEXPIRETIME", key).(int64) + minute/2) / minute}
	switch kind {
	case "string":
		return append(parts, do("GET", key))
	case "list":
		return append(parts, do("LRANGE", key, 0, -1))
	case "set":
		return append(parts, must(client.SMembersMap(ctx, key).Result()))
	case "zset":
		return append(parts, must(client.ZRangeWithScores(ctx, key, 0, -1).Result()))
	case "hash":
		fields := client.HGetAll(ctx, key).Val()
		for _, field := range slices.Sorted(maps.Keys(fields)) {
			if at := client.HPExpireTime(ctx, key, field).Val(); len(at) > 0 && at[0] > 0 {
				parts = append(parts, field, at)
			}
		}
		return append(parts, fields)
	case "stream":
		info := do("XINFO", "STREAM", key).(map[any]any)
		parts = append(parts, do("XRANGE", key, "-", "+"), info["last-generated-id"], info["entries-added"], info["max-deleted-entry-id"])
		for _, g := range must(client.XInfoGroups(ctx, key).Result()).([]redis.XInfoGroup) {
			parts = append(parts, g.Name, g.Consumers, g.LastDeliveredID, g.EntriesRead)
			for _, entry := range do("XPENDING", key, g.Name, "-", "+", 100).([]any) {
				parts = append(parts, slices.Delete(entry.([]any), 2, 3))
			}
		}
		return parts
	case "array":
		return append(parts, do("ARSCAN", key, 0, int64(5000000000)), do("ARNEXT", key))
	case "vectorset":
		return append(parts, do("VCARD", key), do("VEMB", key, "a"), do("VEMB", key, "d"), do("VGETATTR", key, "a"))
	}
	return parts
}

// SLOTMESH_MATRIX names the servers for this test: their paths, separated by colons. The specimens move from each server
// to each server. Without the variable, there is only the usual one.
func TestHeavy_DataMovesBetweenAllServersOrIsRefusedByName(t *testing.T) {
	t.Parallel()
	var beds []*bed
	for _, server := range filepath.SplitList(os.Getenv("SLOTMESH_MATRIX")) {
		beds = append(beds, shape{Masters: 2, Server: server}.Real(t))
	}
	if len(beds) == 0 {
		beds = append(beds, shape{Masters: 1}.Real(t))
	}
	holds := map[*bed][]string{}
	for _, b := range beds {
		holds[b] = fillSpecimens(b, b.Client())
	}
	for _, kind := range beds {
		source := kind.Another(shape{Masters: 1, Server: kind.Shape.Server})
		reader, want, dir := source.Client(), map[string][]any{}, source.TempDir()
		for _, key := range fillSpecimens(source, reader) {
			want[key] = readSpecimen(source, reader, key)
		}
		source.Apply(source.Admin.Backup(source.Context(), dir, admin.BackupOptions{}))
		for _, b := range beds {
			name := fmt.Sprintf("from %s to %s", source.Health().Nodes[0].Server, b.Health().Nodes[0].Server)
			requireEqualOrRefused(b, "restore "+name, want, holds[b], func(o admin.CopyOptions) (*admin.Plan, error) {
				return b.Admin.Restore(b.Context(), dir, o)
			})
			requireEqualOrRefused(b, "import "+name, want, holds[b], func(o admin.CopyOptions) (*admin.Plan, error) {
				return b.Admin.Import(b.Context(), source.ClientOptions(), admin.ImportOptions{CopyOptions: o})
			})
		}
	}
	for _, b := range beds {
		requireRecordedFilesRestore(b, slices.Contains(holds[b], "expiring fields"))
	}
}

// requireRecordedFilesRestore needs no newer server: it uses the files that such servers have written.
func requireRecordedFilesRestore(b *bed, holdsExpiringFields bool) {
	ctx, client := b.Context(), b.Client()
	for _, name := range []string{"redis-8.8", "valkey-9.1"} {
		file := "../internal/shared/rdb/testdata/files/" + name + ".rdb"
		require.NoError(b, client.FlushAll(ctx).Err())
		plan, err := b.Admin.Restore(ctx, file, admin.CopyOptions{})
		keys := int64(13)
		if !holdsExpiringFields {
			require.ErrorContains(b, err, `with fields that expire: "bigttlhash", "ttlhash"`)
			plan, err = b.Admin.Restore(ctx, file, admin.CopyOptions{SkipUnsupported: true})
			keys -= 2
		}
		require.NoError(b, err)
		require.Equal(b, name == "redis-8.8" && !b.Info(b.Masters[0]).Format().Reads(13), strings.Contains(plan.String(), "danger idmp"))
		plan.Accept("idmp", "libraries")
		b.Apply(plan, err)
		require.Equal(b, keys, client.DBSize(ctx).Val())
		require.Equal(b, []string{"a"}, client.SMembers(ctx, "set").Val())
		require.Equal(b, map[string]int64{"consumer": 1}, client.XPending(ctx, "stream", "group").Val().Consumers)
	}
}

func requireEqualOrRefused(b *bed, name string, want map[string][]any, holds []string, copyAll func(admin.CopyOptions) (*admin.Plan, error)) {
	ctx, client := b.Context(), b.Client()
	defer client.Close()
	require.NoError(b, client.FlushAll(ctx).Err())
	require.NoError(b, client.FunctionFlush(ctx).Err())
	misfits := slices.DeleteFunc(slices.Sorted(maps.Keys(want)), func(key string) bool { return slices.Contains(holds, key) })
	b.Logf("%s: %d keys, of which the target cannot hold %q", name, len(want), misfits)

	plan, err := copyAll(admin.CopyOptions{})
	if len(misfits) > 0 {
		require.ErrorIs(b, err, admin.ErrDataAtRisk, name)
		for key := range want {
			require.Equal(b, slices.Contains(misfits, key), strings.Contains(err.Error(), strconv.Quote(key)), "%s: %s: %v", name, key, err)
		}
		require.Zero(b, client.DBSize(ctx).Val(), name)
		require.NotContains(b, fmt.Sprint(b.Do(b.Masters[0], "FUNCTION", "LIST")), "answer", name)
		plan, err = copyAll(admin.CopyOptions{SkipUnsupported: true})
	}
	require.NoError(b, err, name)
	plan.Accept("idmp")
	var skipped []string
	for _, note := range b.Apply(plan, err) {
		skipped = append(skipped, note.Key)
	}
	require.ElementsMatch(b, misfits, skipped, name)
	require.EqualValues(b, len(want)-len(misfits), client.DBSize(ctx).Val(), name)
	for key, value := range want {
		if !slices.Contains(misfits, key) {
			require.Equal(b, value, readSpecimen(b, client, key), "%s: %s", name, key)
		}
	}
	require.EqualValues(b, 42, client.FCall(ctx, "answer", []string{testbed.Key(16383, 0)}).Val(), name)
}
