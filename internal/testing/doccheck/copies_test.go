package doccheck

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// blocksThatRun has a word of each block that handles a failure, by page. People copy these blocks, so a test runs a copy of
// each under that failure.
var blocksThatRun = map[string][]string{
	"README.md":                              {"case slotmesh.NotExecuted"},
	"docs/guide/batches.md":                  {"client.MGet(", ".Retry(", "MSetAs", "batch.MGetAs", "users.At(", "HMGetAs", "batch.Transactions(", "Promote", "ResetReply"},
	"docs/guide/failures-and-deadlines.md":   {"250*time.Millisecond", "SafeToRetry", "creditOnce", "WithMaxWait"},
	"docs/guide/getting-started.md":          {"func shutDown"},
	"docs/guide/loader.md":                   {"products.Get(", "Invalidate"},
	"docs/guide/moving-from-go-redis.md":     {"func chooseClient", "func connect", "client.ForEachShard("},
	"docs/guide/observability.md":            {"func serveMetrics"},
	"docs/guide/testing.md":                  {"cluster.Kill(master)", "t.Process(name", "func storeOrder"},
	"docs/guide/transactions-and-streams.md": {"slotmesh.Update(", "client.Watch(", `"wait"`, "BLPop", "func consume"},
}

// A copy of a test that must fail cannot keep its head.
var headOfTest = regexp.MustCompile(`^func Test.*`)

func TestBlocksThatHandleFailuresEqualTheirCopies(t *testing.T) {
	words := func(code string) string { return strings.Join(strings.Fields(code), " ") }
	all := repository(t)
	var tests strings.Builder
	for _, name := range all.files("_test.go") {
		tests.WriteString(words(all[name].text))
	}
	for page, marks := range blocksThatRun {
		for _, mark := range marks {
			i := slices.IndexFunc(all[page].blocks, func(b block) bool { return strings.Contains(b.code, mark) })
			require.NotEqual(t, -1, i, "%s has no block with %q: correct blocksThatRun", page, mark)
			b := all[page].blocks[i]
			if !strings.Contains(tests.String(), words(headOfTest.ReplaceAllString(b.code, ""))) {
				t.Errorf("%s:%d: no test has this block: change its copy too", page, b.line)
			}
		}
	}
}
