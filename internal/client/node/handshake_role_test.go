package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

func TestRoleComesFromItsField(t *testing.T) {
	for reply, want := range map[string]string{
		"*3\r\n$6\r\nmaster\r\n:0\r\n*1\r\n*3\r\n$7\r\nreplica\r\n$1\r\n1\r\n$1\r\n0\r\n":                  "master",
		"*5\r\n$5\r\nslave\r\n$6\r\nmaster\r\n:1\r\n$9\r\nconnected\r\n:0\r\n":                             "slave",
		"%3\r\n+modules\r\n*1\r\n%1\r\n+role\r\n+master\r\n+server\r\n+role\r\n$4\r\nrole\r\n+replica\r\n": "replica",
		"%1\r\n+server\r\n+master\r\n":                     "",
		"*4\r\n+server\r\n+redis\r\n+role\r\n+replica\r\n": "replica",
		"*2\r\n+server\r\n+redis\r\n":                      "",
		"*0\r\n":                                           "",
		"-NOPERM role\r\n":                                 "",
	} {
		require.Equal(t, want, roleIn([]byte(reply)), reply)
	}
}

func TestOnlyAFormerMasterIsReplaced(t *testing.T) {
	for info, want := range map[string]bool{
		"run_id:old\r\nrole:master\r\n": true,
		"run_id:new\r\nrole:master\r\n": false,
		"run_id:old\r\nrole:slave\r\n":  false,
		"-NOPERM info\r\n":              false,
	} {
		var id Identity
		id.ReadInfo(info)
		require.Equal(t, want, id.ReplacedBy("new"), info)
	}
}

func TestReplicaIsEmptyWhateverItsOffset(t *testing.T) {
	for info, empty := range map[string]bool{
		"master_link_down_since_seconds:-1\r\nmaster_repl_offset:7\r\n# Keyspace\r\n":                         true,
		"master_link_down_since_seconds:-1\r\nmaster_repl_offset:0\r\n# Keyspace\r\ndb2:keys=1,expires=0\r\n": false,
		"master_link_down_since_seconds:3\r\nmaster_repl_offset:0\r\n# Keyspace\r\n":                          false,
		"master_link_status:up\r\nmaster_repl_offset:0\r\n# Keyspace\r\n":                                     false,
	} {
		require.Equal(t, empty, new(Handshake).lacksData(bulk("# Replication\r\n"+info)), info)
	}
}

func TestKeysDoNotReplaceALinkThatIsNeeded(t *testing.T) {
	h := Handshake{NeedsLink: func() bool { return true }}
	for downSince, rejected := range map[string]bool{"-1": true, "3": false} {
		info := "master_link_down_since_seconds:" + downSince + "\r\ndb0:keys=1,expires=0\r\n"
		require.Equal(t, rejected, h.lacksData(bulk(info)), info)
	}
}

func TestBusyServerTellsItsRoleWithRESP2(t *testing.T) {
	for role, wantErr := range map[string]bool{"master": false, "replica": true} {
		client, p := conntest.Pipe()
		go func() {
			for request := p.ReadRequest(); request != nil; request = p.ReadRequest() {
				if request[0] == "HELLO" {
					p.Reply("*2\r\n" + bulk("role") + bulk(role))
				} else {
					p.Reply("-BUSY Redis is busy running a script.\r\n")
				}
			}
		}()
		c, _, err := Open(t.Context(), client, Handshake{Protocol: resp.RESP2, CheckRole: true}, conn.Options{})
		if wantErr {
			require.ErrorContains(t, err, notMaster)
		} else {
			require.NoError(t, err)
			require.False(t, c.Server.notMaster)
			c.Close()
		}
		_ = p.Close()
	}
}
