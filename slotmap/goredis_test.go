//go:build integration

package slotmap_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/slotmap"
)

// The recorded replies come from the first node of a Redis 7.0.15 cluster with two masters and one replica. Most
// recordings are named after the value of the server's option cluster-preferred-endpoint-type.
func TestParseRecordedReplies(t *testing.T) {
	const withoutNames = `[0-5060 5062-8191]: HOST:28711 replica HOST:28713
[5061 8192-16000]: HOST:28712
uncovered [16001-16383]`
	for name, want := range map[string]string{
		"ip":               strings.ReplaceAll(withoutNames, "HOST", "127.0.0.1"),
		"unknown-endpoint": strings.ReplaceAll(withoutNames, "HOST", "10.1.1.1"),
		"hostname-none":    strings.ReplaceAll(withoutNames, "HOST", "127.0.0.1"),
		"hostname": `[0-5060 5062-8191]: a.example:28711 (a.example) replica 127.0.0.1:28713
[5061 8192-16000]: b.example:28712 (b.example)
uncovered [16001-16383]`,
		"ip-hostname": `[0-5060 5062-8191]: 127.0.0.1:28711 (a.example) replica 127.0.0.1:28713
[5061 8192-16000]: 127.0.0.1:28712 (b.example)
uncovered [16001-16383]`,
		"noaddr": `[0-5060 5062-8191]: 127.0.0.1:28711 (a.example) replica 127.0.0.1:28713
uncovered [5061 8192-16383]`,
	} {
		for _, protocol := range []int{2, 3} {
			t.Run(fmt.Sprintf("%s.resp%d", name, protocol), func(t *testing.T) {
				m, err := slotmap.Parse(capture(t, name, protocol), "10.1.1.1:28711")
				require.NoError(t, err)
				requireSound(t, m)
				require.Equal(t, want, describe(m))
				require.Len(t, m.Shards()[0].Master.ID, 40)
			})
		}
	}
}

// capture returns a recorded reply in the form in which go-redis decodes it.
func capture(t *testing.T, name string, protocol int) []any {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join("testdata", fmt.Sprintf("%s.resp%d", name, protocol)))
	require.NoError(t, err)
	client := redis.NewClient(&redis.Options{
		Protocol:        protocol,
		DisableIdentity: true,
		MaxRetries:      -1,
		Dialer: func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			go replay(far, raw)
			return near, nil
		},
	})
	defer func() { require.NoError(t, client.Close()) }()
	reply, err := client.Do(t.Context(), "cluster", "slots").Slice()
	require.NoError(t, err)
	return reply
}

// replay answers each CLUSTER SLOTS command with the given bytes, until the client closes the connection.
func replay(conn net.Conn, raw []byte) {
	defer conn.Close()
	for r := bufio.NewReader(conn); ; {
		var n int
		if _, err := fmt.Fscanf(r, "*%d\r\n", &n); err != nil {
			return
		}
		var args []string
		for range n {
			var size int
			if _, err := fmt.Fscanf(r, "$%d\r\n", &size); err != nil {
				return
			}
			arg := make([]byte, size+2)
			if _, err := io.ReadFull(r, arg); err != nil {
				return
			}
			args = append(args, strings.ToLower(string(arg[:size])))
		}
		answer := []byte("+OK\r\n")
		switch args[0] {
		case "hello":
			answer = []byte("%1\r\n$5\r\nproto\r\n:3\r\n")
		case "cluster":
			answer = raw
		}
		if _, err := conn.Write(answer); err != nil {
			return
		}
	}
}
