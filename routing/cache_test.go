package routing

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// A scripted node sends no invalidation message, as if that message were late.
func TestCachedReadSeesTheRoutersOwnWriteAtOnce(t *testing.T) {
	for name, write := range map[string]func(t *testing.T, r *Router, key string) error{
		"command": func(t *testing.T, r *Router, key string) error { return r.Process(t.Context(), set(key, "new")) },
		"transaction": func(t *testing.T, r *Router, key string) error {
			return r.ProcessPipeline(t.Context(), txPipeline(set(key, "new")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newInMemoryCluster(t, 1)
				opts, key, value := cluster.options(), cluster.key(0), "old"
				opts.Cache = &CacheOptions{}
				r := newRouter(t, opts)
				cluster.nodes[0].handle(func(c receivedCommand) string {
					switch c.name {
					case "get":
						return bulk(value)
					case "pttl":
						return ":-1\r\n"
					case "set":
						value = c.args[2]
					case "exec":
						return "*1\r\n+OK\r\n"
					}
					return defaultReply
				})
				read := func() string {
					cmd := get(key)
					require.NoError(t, r.Process(t.Context(), cmd))
					return cmd.Val()
				}
				require.Equal(t, "old", read())
				require.Equal(t, "old", read())
				require.EqualValues(t, 1, r.Stats().Cache.Hits)

				require.NoError(t, write(t, r, key))
				require.Equal(t, "new", read())
			})
		})
	}
}
