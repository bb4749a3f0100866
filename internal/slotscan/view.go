package slotscan

import (
	"context"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/slotmap"
)

// A view contains what one node reports about its own slots.
type view struct {
	claim slotmap.Claim
	text  string // the reply to CLUSTER NODES; "" if no slot of the node is moving
}

func newNodesCmd(ctx context.Context) *redis.StringCmd {
	return redis.NewStringCmd(ctx, "cluster", "nodes")
}

// parseView parses the reply to a command that newNodesCmd has created.
func parseView(cmd redis.Cmder) (view, error) {
	text := cmd.(*redis.StringCmd).Val()
	claim, err := slotmap.ParseClaim(text)
	if !strings.Contains(text, " [") {
		text = ""
	}
	return view{claim, text}, err
}

func (v *view) serves(slot uint16) bool { return v.claim.Serves(slot) }

// gives reports whether this node is migrating the slot to another node. Migrations between other nodes do not affect
// the result, because a node lists only its own migrations in CLUSTER NODES.
func (v *view) gives(slot uint16) bool { return v.opens(slot, "->-") }

// receiver returns the ID of the node to which the slot is moving.
func (v *view) receiver(slot uint16) string {
	_, after, _ := strings.Cut(v.text, fmt.Sprintf(" [%d->-", slot))
	id, _, _ := strings.Cut(after, "]")
	return id
}

// receives reports whether this node is importing the slot from another node.
func (v *view) receives(slot uint16) bool { return v.opens(slot, "-<-") }

func (v *view) opens(slot uint16, direction string) bool {
	return v.text != "" && strings.Contains(v.text, fmt.Sprintf(" [%d%s", slot, direction))
}
