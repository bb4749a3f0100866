package routing

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/command"
)

func TestFastPathNeedsExactlyOneSlot(t *testing.T) {
	for fits, commands := range map[bool][][]any{
		true: {
			{"get", "a"}, {"del", "a"}, {"zadd", "a", 1.5, "b"}, {"mset", "a", "b", []byte("{a}2"), "c"},
			{"evalsha", "sha", 2, "a", "{a}2", "b"},
		},
		false: {
			{"del"}, {"del", "a", "b"}, {"ping"}, {"blpop", "a", 0}, {"script", "load", "a"},
			{"evalsha", "sha", 0, "a"}, {"evalsha", "sha", 2, "a"}, {"cluster", "countkeysinslot", 1},
		},
	} {
		for _, args := range commands {
			info, _ := command.LookupArgs(args)
			slot, ok := new(fastCall).slotOf(info, args)
			require.Equal(t, fits, ok && fitsFastPath(info, args), "%v", args)
			require.True(t, !fits || slot == hashtag.Slot("a"), "%v", args)
		}
	}
}
