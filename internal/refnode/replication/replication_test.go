package replication

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/rdb"
)

func TestReplicaContinuesOnlyWithinTheSharedHistory(t *testing.T) {
	h := History{ID: "old", Active: true}
	h.Append([]byte("abcd"), 5)
	h.Branch("new")
	h.Append([]byte("efg"), 5)
	for from, want := range map[Position]string{{"old", 2}: "cdefg", {"old", 4}: "efg", {"new", 6}: "g", {"new", 7}: ""} {
		missing, ok := h.Since(from)
		require.True(t, ok, from)
		require.Equal(t, want, string(missing))
	}
	for _, from := range []Position{{"old", 1}, {"old", 5}, {"new", 8}, {"other", 4}, {"?", -2}} {
		_, ok := h.Since(from)
		require.False(t, ok, from)
	}
}

func clientReading(input string) *Client {
	return NewClient(struct {
		io.Reader
		io.Writer
	}{strings.NewReader(input), io.Discard})
}

func TestClientReturnsOnlyCompleteFilesAndTransactions(t *testing.T) {
	value := rdb.Value{Kind: rdb.String, Str: "v"}
	file := rdb.AppendFile(nil, []string{"code"}, slices.Values([]rdb.FileKey{{Name: "k", ExpiresAt: 5, Payload: rdb.AppendPayload(nil, value)}}))
	var batch Batch
	batch.Add(NewCommand("del", "a"))
	batch.Add(NewCommand("del", "b"))
	transaction := batch.Take()
	input := fmt.Sprintf("+OK\r\n\n+FULLRESYNC id 7\r\n\n$%d\r\n%s%s", len(file), file, transaction)

	for end := range len(input) + 1 {
		c := clientReading(input[:end])
		start, err := c.Sync(Request{})
		if end < len(input)-len(transaction) {
			require.Error(t, err)
			continue
		}
		require.Equal(t, Start{Position{"id", 7}, &Snapshot{[]Key{{"k", value, time.UnixMilli(5)}}, []string{"code"}}}, start)
		commands, encoded, err := c.Next()
		require.Equal(t, end == len(input), err == nil)
		require.Equal(t, end == len(input), len(commands) == 2 && bytes.Equal(encoded, transaction))
	}
}

func TestRefusalNamesTheCommandButNotThePassword(t *testing.T) {
	_, err := clientReading("-WRONGPASS no\r\n").Sync(Request{Password: "secret"})
	require.EqualError(t, err, "AUTH: WRONGPASS no")
}
