package survey_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/slotmap"
)

func TestParseViewReadsAllFormsOfLines(t *testing.T) {
	view, self, err := survey.ParseView(`a ::1:7000@17000,host,tls-port=0 myself,master - 0 0 3 connected 0-5 9 [9->-b] [7-<-b]
b :0@0 slave,fail?,noaddr a 0 0 3 disconnected
c 127.0.0.1:1@2 handshake - 0 0 0 connected
`)
	require.NoError(t, err)
	require.Equal(t, &survey.Entry{
		ID: "a", IP: "::1", Hostname: "host", Port: 7000, BusPort: 17000, Flags: []string{"myself", "master"}, Epoch: 3, Connected: true,
		Slots:     []slotmap.Range{{First: 0, Last: 5}, {First: 9, Last: 9}},
		Migrating: map[uint16]string{9: "b"}, Importing: map[uint16]string{7: "b"},
		Handshakes: []*survey.Entry{{ID: "c", IP: "127.0.0.1", Port: 1, BusPort: 2, Flags: []string{"handshake"}, Connected: true}},
	}, self)
	require.Len(t, view, 2)
	require.Equal(t, "a", view["b"].MasterID)
}

func FuzzParseView(f *testing.F) {
	for _, slots := range []string{"0-16383", "16384", "5-1", "0-65535", "[99999->-b]", "[", "-"} {
		f.Add("a :1@2 myself,master - 0 0 3 connected " + slots)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if view, self, err := survey.ParseView(text); err == nil {
			n := &survey.Node{Entry: self, View: view}
			require.Equal(t, slotset.Expand(self.Slots), survey.NewCluster([]*survey.Node{n}).SlotsOf(n))
		}
	})
}
