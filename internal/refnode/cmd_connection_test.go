//go:build integration

package refnode

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestResetEndsTransactionAndWatch(t *testing.T) {
	s, _ := startNode(t, Config{})
	p, other := s.dial(t), s.dial(t)
	require.Equal(t, "+OK\r\n", p.do("WATCH", "k"))
	require.Equal(t, "+OK\r\n", p.do("MULTI"))
	require.Equal(t, "+QUEUED\r\n", p.do("SET", "k", "mine"))
	require.Equal(t, "+RESET\r\n", p.do("RESET"))
	require.Equal(t, "+OK\r\n", other.do("SET", "k", "theirs"))
	require.Equal(t, "+OK\r\n", p.do("MULTI"))
	require.Equal(t, "+QUEUED\r\n", p.do("GET", "k"))
	require.Equal(t, "*1\r\n$6\r\ntheirs\r\n", p.do("EXEC"), "what was watched before does not matter")
}

func TestResetOnReplicaEndsReadOnly(t *testing.T) {
	_, s := startPair(t)
	p := s.dial(t)
	require.Contains(t, p.do("GET", "k"), "-MOVED ")
	require.Equal(t, "+OK\r\n", p.do("READONLY"))
	require.Equal(t, "$-1\r\n", p.do("GET", "k"))
	require.Equal(t, "+RESET\r\n", p.do("RESET"))
	require.Contains(t, p.do("GET", "k"), "-MOVED ")
}

func TestReadWriteEndsReadOnly(t *testing.T) {
	_, s := startPair(t)
	p := s.dial(t)
	require.Equal(t, "+OK\r\n", p.do("READONLY"))
	require.Equal(t, "$-1\r\n", p.do("GET", "k"))
	require.Equal(t, "+OK\r\n", p.do("READWRITE"))
	require.Contains(t, p.do("GET", "k"), "-MOVED ")
}

func TestHelloReportsRole(t *testing.T) {
	master, replica := startPair(t)
	require.Contains(t, master.dial(t).do("HELLO", "3"), "$4\r\nrole\r\n$6\r\nmaster\r\n")
	require.Contains(t, replica.dial(t).do("HELLO", "3"), "$4\r\nrole\r\n$7\r\nreplica\r\n")
}

// The zone is the last field of the reply, as in Valkey.
func TestHelloReportsZone(t *testing.T) {
	const zone = "$17\r\navailability_zone\r\n$9\r\neu-west-1\r\n"
	named, _ := startNode(t, Config{Zone: "eu-west-1"})
	plain, _ := startNode(t, Config{})
	for version, sizes := range map[string][2]string{"2": {"*14", "*16"}, "3": {"%7", "%8"}} {
		without := ownID.ReplaceAllString(plain.dial(t).do("HELLO", version), "id")
		with := ownID.ReplaceAllString(named.dial(t).do("HELLO", version), "id")
		fields, found := strings.CutPrefix(without, sizes[0])
		require.True(t, found, without)
		require.Equal(t, sizes[1]+fields+zone, with)
	}
	require.Contains(t, named.dial(t).do("INFO", "server"), "\r\navailability_zone:eu-west-1\r\n")
}

// HELLO and CLIENT ID must reply with the same ID. A new connection must have a higher ID than
// all connections before it.
func testClientID(t *testing.T, s server) {
	first := s.dial(t)
	one := first.do("CLIENT", "ID")
	two := s.dial(t).do("CLIENT", "ID")
	require.Less(t, integerReply(t, one), integerReply(t, two))
	require.Contains(t, first.do("HELLO"), "$2\r\nid\r\n"+one)
}
