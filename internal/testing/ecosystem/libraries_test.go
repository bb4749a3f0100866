package ecosystem

import (
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
)

// libraries has one test for each library. Each test uses its library as a real service would, while a
// slot moves and a master is replaced.
var libraries = []struct {
	name string
	use  func(t *testing.T, c *cluster, client *slotmesh.Client)
}{
	{"redislock", useRedislock},
	{"redis_rate", useRedisRate},
	{"ulule-limiter", useUluleLimiter},
	{"cache", useCache},
	{"fiber-storage", useFiberStorage},
	{"asynq", useAsynq},
	{"psrpc", usePsrpc},
}

func TestLibrariesWorkUnchanged(t *testing.T) {
	for name, start := range map[string]func(*testing.T) *cluster{"embedded": startEmbedded, "real": startReal} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := start(t)
			for _, library := range libraries {
				t.Run(library.name, func(t *testing.T) {
					client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), DialTimeout: timeout, ReadTimeout: timeout})
					defer client.Close()
					library.use(t, c, client)
				})
			}
		})
	}
}
