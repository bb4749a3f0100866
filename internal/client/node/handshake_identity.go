package node

import (
	"context"
	"errors"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/errtext"
)

// clusterCheck is the value of HandshakeError.Command for all commands that check which cluster the node belongs to.
const clusterCheck = "CLUSTER"

// A Send sends one command during the handshake and returns its reply in the wire format. This may be an error reply.
type Send func(ctx context.Context, args []any) (reply []byte, err error)

// An identity is the result of CLUSTER MYID.
type identity struct {
	id        string // "" if the node has refused the command
	needsAuth bool   // the reply was NOAUTH
}

// askIdentity returns the command CLUSTER MYID, whose reply is stored in *node. It returns nil if h.CheckNode is not set.
func (h *Handshake) askIdentity(node *identity) []handshakeCmd {
	if h.CheckNode == nil {
		return nil
	}
	return []handshakeCmd{{
		name: clusterCheck,
		args: []any{"CLUSTER", "MYID"},
		tolerates: func(answer string) bool {
			node.needsAuth = strings.HasPrefix(answer, "NOAUTH")
			return !errtext.ClosesConnection(answer) && (!node.needsAuth || h.OnConnect != nil)
		},
		onReply: func(reply []byte) {
			if lines := strings.Fields(string(reply)); reply[0] == '$' && len(lines) == 2 {
				node.id = lines[1]
			}
		},
	}}
}

// checkNode calls h.CheckNode, and converts an error reply such as LOADING into a *HandshakeError.
func (h *Handshake) checkNode(ctx context.Context, c *Conn, id string) error {
	if h.CheckNode == nil {
		return nil
	}
	err := h.CheckNode(ctx, id, func(ctx context.Context, args []any) (reply []byte, err error) {
		err = runCmds(ctx, c, []handshakeCmd{{name: clusterCheck, args: args, tolerates: always, onReply: func(r []byte) { reply = r }}})
		return reply, err
	})
	if _, replied := err.(redis.Error); replied {
		return &HandshakeError{Command: clusterCheck, Answer: err.Error()}
	}
	return err
}

// isCheckRefused reports whether a handshake failed only because the node would not say which cluster it belongs to.
// For example, the node may have replied LOADING.
func isCheckRefused(err error) bool {
	refusal, ok := errors.AsType[*HandshakeError](err)
	return ok && refusal.Command == clusterCheck && !errtext.ClosesConnection(refusal.Answer)
}
