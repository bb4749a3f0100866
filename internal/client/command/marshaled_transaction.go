package command

import (
	"slices"

	"github.com/redis/go-redis/v9"
)

// A MarshaledTransaction stands for MULTI, some commands and EXEC. Package batch passes it to Sender.Prepare.
type MarshaledTransaction struct {
	redis.Cmder // EXEC
	Queued      []redis.Cmder
}

// Cmds returns the queued commands, with the function Cmd applied to each. It does not change t.Queued.
func (t *MarshaledTransaction) Cmds() []redis.Cmder {
	if !slices.ContainsFunc(t.Queued, needsMarshaling) {
		return t.Queued
	}
	cmds := make([]redis.Cmder, len(t.Queued))
	for i, cmd := range t.Queued {
		cmds[i] = Marshal(cmd)
	}
	return cmds
}
