package routing

import (
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// A write without a reply may still run. The later stages of its pipeline could then run before it.
func TestPipelineEndsAfterAStageWithALostWrite(t *testing.T) {
	for name, rest := range map[string]func(key string) []redis.Cmder{
		"transaction":          func(key string) []redis.Cmder { return txPipeline(set(key, "second")) },
		"command for all keys": func(string) []redis.Cmder { return []redis.Cmder{newCmd("flushall")} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newInMemoryCluster(t, 1)
				r, node, key := cluster.router(t), cluster.nodes[0], cluster.key(0)
				node.replyNext(closeConnection)
				cmds := append([]redis.Cmder{set(key, "first")}, rest(key)...)

				requireOutcome(t, Unknown, r.ProcessPipeline(t.Context(), cmds))
				require.Equal(t, []string{"set " + key + " first"}, node.requests())
				for _, cmd := range cmds[1:] {
					requireOutcome(t, NotExecuted, cmd.Err())
				}
			})
		})
	}
}
