package ecosystem

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
)

func TestConstructorsWorkOnMiniredisAsThoseOfGoRedis(t *testing.T) {
	t.Parallel()
	type pair = [2]redis.UniversalClient
	for name, connect := range map[string]func(*redis.UniversalOptions) pair{
		"NewClient": func(o *redis.UniversalOptions) pair {
			return pair{redis.NewClient(o.Simple()), slotmesh.NewClient(o.Simple())}
		},
		"NewUniversalClient": func(o *redis.UniversalOptions) pair {
			return pair{redis.NewUniversalClient(o), slotmesh.NewUniversalClient(o)}
		},
		"NewClusterClient": func(o *redis.UniversalOptions) pair {
			return pair{redis.NewClusterClient(o.Cluster()), slotmesh.NewClusterClient(o.Cluster())}
		},
		"NewFailoverClient": func(o *redis.UniversalOptions) pair {
			o.MasterName, o.Addrs = "mymaster", []string{mockSentinel(t, o.Addrs[0])}
			return pair{redis.NewFailoverClient(o.Failover()), slotmesh.NewFailoverClient(o.Failover())}
		},
	} {
		for _, protocol := range []int{2, 3} {
			t.Run(fmt.Sprint(name, "/RESP", protocol), func(t *testing.T) {
				m := miniredis.RunT(t)
				m.RequireAuth("secret")
				clients := connect(&redis.UniversalOptions{Addrs: []string{m.Addr()}, Password: "secret", Protocol: protocol, DB: 2, ReadTimeout: timeout})
				tag := ""
				if name == "NewClusterClient" {
					tag = "{tag}"
				}
				require.Equal(t, useMiniredis(t, m, clients[0], tag), useMiniredis(t, m, clients[1], tag))
			})
		}
	}
}

// useMiniredis does what the tests of a service do, closes the client, and returns the results.
func useMiniredis(t *testing.T, m *miniredis.Miniredis, client redis.UniversalClient, tag string) string {
	defer m.FlushAll()
	defer client.Close()
	ctx, session, ready, busy := t.Context(), tag+"session", tag+"ready", tag+"busy"
	cmds, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error {
		p.Set(ctx, session, "Ada", time.Minute)
		p.RPush(ctx, ready, 1, 2)
		return nil
	})
	require.NoError(t, err)
	require.NoError(t, client.Watch(ctx, func(tx *redis.Tx) error { return tx.LLen(ctx, ready).Err() }, ready, busy))
	cmds = append(cmds, client.RPopLPush(ctx, ready, busy), client.BLPop(ctx, time.Second, ready, busy), client.MGet(ctx, session, "other"),
		client.Eval(ctx, "return #KEYS", []string{ready, busy}), client.Scan(ctx, 0, "*session", 0))

	news := client.Subscribe(ctx, "news")
	defer news.Close()
	_, err = news.Receive(ctx)
	require.NoError(t, err)
	require.NoError(t, client.Publish(ctx, "news", "hello").Err())
	message, err := news.ReceiveMessage(ctx)
	require.NoError(t, err)

	m.SetError("ERR out of order")
	cmds = append(cmds, client.Get(ctx, session))
	m.SetError("")
	m.FastForward(time.Hour)
	return fmt.Sprint(cmds, message, client.Get(ctx, session), m.DB(2).Keys())
}

// mockSentinel returns the address of a Sentinel that can only name its master.
func mockSentinel(t *testing.T, master string) string {
	s, err := server.NewServer("127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(s.Close)
	require.NoError(t, s.Register("SENTINEL", func(c *server.Peer, _ string, args []string) {
		if strings.EqualFold(args[0], "get-master-addr-by-name") {
			c.WriteStrings(strings.Split(master, ":"))
		} else {
			c.WriteError("ERR unknown subcommand")
		}
	}))
	return s.Addr().String()
}
