package survey

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/slotmap"
)

// The node has no connection, so any command would fail.
func TestServerThatCouldCrashIsNotAskedForItsPorts(t *testing.T) {
	ports, err := (&Node{Info: Info{"redis_version": "7.2.3"}}).Ports(t.Context())
	require.NoError(t, err)
	require.Empty(t, ports)
}

func TestAdviceNamesTheSettingOfTheFileThatFails(t *testing.T) {
	for reply, advice := range map[string]string{
		"MISCONF Errors writing to the AOF file: No space left on device": "CONFIG SET appendonly no, at the risk",
		"MISCONF cannot persist (stop-writes-on-bgsave-error option)":     "CONFIG SET stop-writes-on-bgsave-error no, at the risk",
		"ERR Target instance replied with error: MISCONF Errors writing":  "to let the target of the move accept writes",
	} {
		pool := &link.Pool{
			Timeout:     time.Minute,
			Credentials: func(context.Context) (string, string, error) { return "", "", nil },
			Dial: func(context.Context, string) (net.Conn, error) {
				client, server := net.Pipe()
				go func() { _, _ = io.Copy(io.Discard, server) }()
				go func() { _, _ = io.WriteString(server, "-"+reply+"\r\n") }()
				return client, nil
			},
		}
		require.ErrorContains(t, WithDiskAdvice(pool.Peer("127.0.0.1:7000", "").Run(t.Context(), "PING")), advice)
		pool.Close()
	}
	require.Equal(t, io.EOF, WithDiskAdvice(io.EOF))
}

func TestMastersOfAFailoverAreNotSeparate(t *testing.T) {
	node := func(role string, slots ...slotmap.Range) *Node {
		return &Node{Entry: &Entry{Flags: []string{role}, Slots: slots}}
	}
	low, high := slotmap.Range{First: 0, Last: 9}, slotmap.Range{First: 10, Last: 19}
	require.True(t, AreSeparateMasters([]*Node{node("master", low), node("master", high)}))
	require.True(t, AreSeparateMasters([]*Node{node("master", low), node("master")}))
	require.False(t, AreSeparateMasters([]*Node{node("master", low), node("master", low, high)}))
	require.False(t, AreSeparateMasters([]*Node{node("master"), node("master")}))
	require.False(t, AreSeparateMasters([]*Node{node("master", low), node("slave")}))
}
