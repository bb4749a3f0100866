package deployment

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/slotmap"
)

func TestUnlistedNodesHaveTheFormOfAddressOfTheSlotMap(t *testing.T) {
	const nodes = `a 10.0.0.1:7000@17000,one.test myself,master - 0 0 1 connected 0-99
b fd00::2:7001@17001,two.test,shard-id=x master - 0 0 0 connected
c 10.0.0.3:7002@17002 slave,fail a 0 0 1 disconnected
d :0@0 master,noaddr - 0 0 2 disconnected 100-199
e 10.0.0.5:7004@17004 handshake - 0 0 0 connected
f 10.0.0.1:7000@17000,one.test master,fail - 0 0 0 disconnected
`
	for host, want := range map[string][2]string{
		"10.0.0.1": {"[fd00::2]:7001", "10.0.0.3:7002"},
		"one.test": {"two.test:7001", "10.0.0.3:7002"},
		"":         {"seed.test:7001", "seed.test:7002"},
	} {
		slots, err := slotmap.Parse([]any{[]any{int64(0), int64(99), []any{host, int64(7000), "a"}}}, "seed.test:7000")
		require.NoError(t, err)
		require.Equal(t, []Unlisted{
			{Addr: want[0]},
			{Addr: want[1], Replica: true, Failed: true},
			{Addr: "d", Failed: true, HasKeys: true},
		}, parseUnlisted(nodes, slots), host)
	}
}
