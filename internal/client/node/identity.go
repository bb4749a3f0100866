package node

import (
	"cmp"
	"fmt"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/internal/shared/serverinfo"
)

// An Identity is what a plain server says about itself. A field is empty if the server does not tell.
type Identity struct {
	Role, RunID  string
	MajorVersion int32
}

// cmds returns the commands that fill id, which may be nil. No ACL can refuse HELLO, but not every server has it, or a role in it.
// Without a version, it would switch a connection to Kvrocks to RESP2.
func (id *Identity) cmds(protocol resp.Protocol) []handshakeCmd {
	if id == nil {
		return nil
	}
	return []handshakeCmd{
		id.hello(protocol),
		{name: "INFO", args: []any{"INFO"}, tolerates: always, onReply: func(reply []byte) { id.ReadInfo(string(reply)) }},
	}
}

func (id *Identity) hello(protocol resp.Protocol) handshakeCmd {
	return handshakeCmd{name: "HELLO", args: []any{"HELLO", int(protocol)}, tolerates: always, onReply: func(reply []byte) { id.Role = roleIn(reply) }}
}

// ReadInfo takes the fields that a reply to INFO has.
func (id *Identity) ReadInfo(info string) {
	id.Role = cmp.Or(serverinfo.Field(info, "role"), id.Role)
	id.RunID = cmp.Or(serverinfo.Field(info, "run_id"), id.RunID)
	if version := serverinfo.Field(info, "redis_version"); version != "" {
		id.MajorVersion = majorOf(version)
	}
}

// majorOf returns the first number of a version, or 0.
func majorOf(version string) (major int32) {
	_, _ = fmt.Sscanf(version, "%d", &major)
	return major
}

// IsReplica reports whether the server has said that it is a replica. id may be nil.
func (id *Identity) IsReplica() bool {
	return id != nil && (id.Role == "slave" || id.Role == "replica")
}

// ReplacedBy reports whether the server was a master, and is not known to be the master that has the given run ID.
func (id *Identity) ReplacedBy(runID string) bool {
	return id != nil && id.Role == "master" && (runID == "" || runID != id.RunID)
}
