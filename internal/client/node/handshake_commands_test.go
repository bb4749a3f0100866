package node

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// The node in this test replies only after it has received all commands. If the client waited for a reply after each command,
// the test would hang.
func TestHandshakeIsOneRoundTrip(t *testing.T) {
	client, p := conntest.Pipe()
	go func() {
		var names []string
		for len(names) < 5 {
			names = append(names, strings.Join(p.ReadRequest(), " "))
		}
		for _, name := range names {
			if strings.HasPrefix(name, "CLIENT SETINFO") {
				p.Reply("-ERR unknown subcommand 'SETINFO'. Try CLIENT HELP.\r\n") // the reply of servers before Redis 7.2
			} else {
				p.Reply("+OK\r\n")
			}
		}
	}()
	c, _, err := Open(t.Context(), client, Handshake{Protocol: resp.RESP3, ReadOnly: true, Library: Library{"slotmesh", "v1"}}, conn.Options{})
	require.NoError(t, err)
	c.Close()
	_ = p.Close()
}

func TestFirstRejectedCommandIsTheError(t *testing.T) {
	addr := realcluster.Start(t, realcluster.Config{Masters: 1}).Addrs()[0]
	for _, version := range []resp.Protocol{resp.RESP2, resp.RESP3} {
		_, _, err := dialAndOpen(t, addr, Handshake{Protocol: version, Database: 3, Library: Library{"a b", "c d"}})
		require.ErrorContains(t, err, "SELECT: ERR SELECT is not allowed in cluster mode (check Options.DB")
	}
}

func TestUserWithoutPassword(t *testing.T) {
	server := realcluster.Start(t, realcluster.Config{Standalone: true, ConfigLines: []string{"user ada on nopass ~* +@all"}})
	for _, version := range []resp.Protocol{resp.RESP2, resp.RESP3} {
		for _, authenticates := range []bool{false, true} {
			c, _, err := dialAndOpen(t, server.Addrs()[0], Handshake{Protocol: version, Credentials: fixedCredentials("ada", ""), AuthEmptyPassword: authenticates})
			require.NoError(t, err)
			require.Equal(t, authenticates, requestReply(t, c, "ACL", "WHOAMI") == bulk("ada"))
		}
	}
}
