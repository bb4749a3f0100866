package clusternodes

import (
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
)

const reply = `a 127.0.0.1:30004@31004,myself.example slave c 17 1426238317239 4 connected
cut off

b 127.0.0.1:30002@31002 master,fail - 0 1426238316232 two disconnected 5461-10922
c 127.0.0.1:30001@31001,,shard-id=69bc myself,master,nofailover - 0 0 17 connected 0-5459 5460 7000-7001 [93-<-b] [77->-b]
`

func parse(t *testing.T, text string) Line {
	t.Helper()
	l, err := ParseLine(text)
	require.NoError(t, err)
	return l
}

func TestLinesSkipsOnlyIncompleteLines(t *testing.T) {
	lines := slices.Collect(Lines(reply))
	require.Len(t, lines, 3)
	require.Equal(t, Line{
		ID: "a", Flags: []string{"slave"}, MasterID: "c", Pinged: true, LastPong: 1426238317239, Connected: true,
		address: "127.0.0.1:30004@31004,myself.example", epoch: "4", slots: []string{},
	}, lines[0])
	require.Equal(t, Line{
		ID: "b", Flags: []string{"master", "fail"}, LastPong: 1426238316232,
		address: "127.0.0.1:30002@31002", epoch: "two", slots: []string{"5461-10922"},
	}, lines[1])
}

func TestIncompleteLineHasItsID(t *testing.T) {
	l, err := ParseLine("a :0@0 myself,master - 0 0")
	require.Error(t, err)
	require.Equal(t, Line{ID: "a"}, l)
}

func TestOwnLineHasTheFlagMyself(t *testing.T) {
	own, err := Own(reply)
	require.NoError(t, err)
	require.Equal(t, "c", own.ID)
	require.NotSame(t, unsafe.StringData(reply[strings.Index(reply, "c 127"):]), unsafe.StringData(own.ID), "the line keeps the reply in memory")
	for _, text := range []string{"", "a :1@2,myself master - 0 0 2 connected\n", "a :1@2 myself,master - 0 0\n"} {
		_, err := Own(text)
		require.Error(t, err, "%q", text)
	}
}

func TestFormsOfAnAddress(t *testing.T) {
	for field, want := range map[string]struct {
		Address
		valid bool
	}{
		"10.0.0.1:1@2":              {Address{"10.0.0.1", "", 1, 2}, true},
		"10.0.0.1:1@2,host":         {Address{"10.0.0.1", "host", 1, 2}, true},
		"10.0.0.1:1@2,,shard-id=x":  {Address{"10.0.0.1", "", 1, 2}, true},
		"10.0.0.1:1@2,shard-id=x":   {Address{"10.0.0.1", "", 1, 2}, true},
		"fd00::1:1@2,host,ipv6=::2": {Address{"fd00::1", "host", 1, 2}, true},
		"[fd00::1]:1@2":             {Address{"fd00::1", "", 1, 2}, true},
		"10.0.0.1:60000@70000":      {Address{"10.0.0.1", "", 60000, 70000}, true},
		":0@0":                      {Address{}, true},
		"10.0.0.1:1":                {Address{"10.0.0.1", "", 1, 0}, false},
		"10.0.0.1:-1@2":             {Address{IP: "10.0.0.1"}, false},
		"nowhere":                   {Address{}, false},
	} {
		got, err := parse(t, "a "+field+" master - 0 0 1 connected").Address()
		require.Equal(t, want.Address, got, field)
		require.Equal(t, want.valid, err == nil, field)
	}
}

func TestMalformedOpenSlotHidesNoOther(t *testing.T) {
	for field, valid := range map[string]bool{"5": true, "[16384->-b]": false, "[0-5->-b]": false, "[5-=-b]": false, "[5->-]": false, "[": false} {
		migrating, importing, err := parse(t, "a :1@2 master - 0 0 1 connected [1->-b] "+field+" [2-<-c-d]").OpenSlots()
		require.Equal(t, map[uint16]string{1: "b"}, migrating, field)
		require.Equal(t, map[uint16]string{2: "c-d"}, importing, field)
		require.Equal(t, valid, err == nil, field)
	}
}

func TestMasterClaimsItsSlots(t *testing.T) {
	own, err := Own(reply)
	require.NoError(t, err)
	c, err := own.Claim()
	require.NoError(t, err)
	require.EqualValues(t, 17, c.Epoch)
	for slot, want := range map[uint16]bool{0: true, 5459: true, 5460: true, 5461: false, 6999: false, 7000: true, 7001: true, 7002: false, 16383: false} {
		require.Equal(t, want, c.Serves(slot), "slot %d", slot)
	}
}

func TestReplicaClaimsNothing(t *testing.T) {
	c, err := parse(t, "a :1@2 myself,slave b 0 0 4 connected 0-99").Claim()
	require.NoError(t, err)
	require.Zero(t, c)
}

func TestClaimNeedsOnlyEpochAndSlots(t *testing.T) {
	c, err := parse(t, "a nowhere master - ? ? 2 ? 16383 [?]").Claim()
	require.NoError(t, err)
	require.Equal(t, Claim{2, []Range{{16383, 16383}}}, c)
	for fields, why := range map[string]string{
		"two connected 1":   `config epoch "two"`,
		"2 connected 1 x-2": `slots "x-2"`,
		"2 connected 2-1":   `slots "2-1"`,
		"2 connected 16384": `slots "16384"`,
	} {
		c, err := parse(t, "a :0@0 master - 0 0 "+fields).Claim()
		require.ErrorContains(t, err, why)
		require.Zero(t, c)
	}
}

func FuzzLinesHaveOnlyValidSlots(f *testing.F) {
	f.Add(reply)
	f.Fuzz(func(t *testing.T, reply string) {
		_, err := Own(reply)
		require.Equal(t, slices.ContainsFunc(slices.Collect(Lines(reply)), func(l Line) bool { return l.Has("myself") }), err == nil)
		for l := range Lines(reply) {
			a, _ := l.Address()
			require.NotContains(t, a.IP+a.Hostname, ",")
			ranges, _ := l.Slots()
			for _, r := range ranges {
				require.LessOrEqual(t, r.First, r.Last)
				require.Less(t, int(r.Last), hashtag.Slots)
			}
			migrating, importing, _ := l.OpenSlots()
			for _, open := range []map[uint16]string{migrating, importing} {
				for slot, id := range open {
					require.Less(t, int(slot), hashtag.Slots)
					require.NotEmpty(t, id)
				}
			}
		}
	})
}
