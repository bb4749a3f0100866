package topology

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/config"
)

func TestEventsApplyToOurMasterUnderAnotherName(t *testing.T) {
	for runID, want := range map[string]string{"ours": "10.0.0.1:1", "other": "redis-0:1", "": "redis-0:1"} {
		var got []string
		s := &sentinelSource{
			Tracker: &Tracker{opts: Options{Deployment: config.Deployment{MasterName: "main"}, Sentinel: SentinelOptions{
				OnFailover: func(master string) { got = append(got, "hold "+master) },
				OnAbort:    func(master string) { got = append(got, "release "+master) },
			}}},
			ours: report{master: "10.0.0.1:1", runIDs: map[string]string{"10.0.0.1:1": "ours"}},
			all:  []*sentinel{{last: report{runIDs: map[string]string{"redis-0:1": runID}}}},
		}
		client, server := net.Pipe()
		requests := make(chan []byte)
		go func() { all, _ := io.ReadAll(server); requests <- all }()
		go func() {
			defer server.Close()
			_, _ = io.WriteString(server, "+OK\r\n")
			for _, message := range []string{"+selected-slave slave b:1 b 1 @ main redis-0 1", "+reset-master master main redis-0 1"} {
				event, text, _ := strings.Cut(message, " ")
				_, _ = fmt.Fprintf(server, "*3\r\n$7\r\nmessage\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", len(event), event, len(text), text)
			}
		}()
		require.NoError(t, s.listen(t.Context(), "leader:1", client))
		require.Equal(t, []string{"hold " + want, "release " + want}, got)
		require.Contains(t, string(<-requests), "+sentinel-address-switch")
	}
}
