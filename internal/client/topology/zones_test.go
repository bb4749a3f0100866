package topology

import (
	"context"
	"maps"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// zoneAnswer returns a function that answers every query with the given reply.
// A nil reply stands for an "unknown command" error.
func zoneAnswer(reply any) func(redis.Cmder) error {
	return func(cmd redis.Cmder) error {
		switch reply := reply.(type) {
		case nil:
			return errReply("ERR unknown command")
		case error:
			return reply
		}
		cmd.(*redis.Cmd).SetVal(reply)
		return nil
	}
}

func TestQueryZones(t *testing.T) {
	type resp3 = map[any]any
	loading := errReply("LOADING Redis is loading the dataset in memory")
	for name, tc := range map[string]struct {
		hello []any          // reply of each node to HELLO
		want  map[int]string // expected zone, by node index; a node has no entry if its query fails temporarily
	}{
		"each node knows its own": {
			hello: []any{resp3{"availability_zone": "a"}, []any{"proto", int64(2), "availability_zone", "b"}},
			want:  map[int]string{0: "a", 1: "b"},
		},
		"the server has no zones":        {hello: []any{resp3{"proto": int64(3)}, nil}, want: map[int]string{0: "", 1: ""}},
		"a node is loading":              {hello: []any{resp3{"availability_zone": "a"}, loading}, want: map[int]string{0: "a"}},
		"a node does not answer in time": {hello: []any{resp3{"availability_zone": "a"}, context.DeadlineExceeded}, want: map[int]string{0: "a"}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 2, func(t *testing.T, c *cluster, tracker *Tracker) {
				want := map[string]string{}
				for i, addr := range c.addrs {
					c.answers[addr] = zoneAnswer(tc.hello[i])
					if zone, ok := tc.want[i]; ok {
						want[addr] = zone
					}
				}
				var mu sync.Mutex
				got := map[string]string{}
				tracker.QueryZones(t.Context(), c.addrs, func(addr, zone string) {
					mu.Lock()
					defer mu.Unlock()
					got[addr] = zone
				})
				require.True(t, maps.Equal(want, got), "%v", got)
			})
		})
	}
}
