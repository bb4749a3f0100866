package command

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLearnedCommandsThatConcernOneNode(t *testing.T) {
	entry := func(name string, flag string, tips []any, subs ...any) any {
		return []any{name, int64(-1), []any{flag}, int64(0), int64(0), int64(0), []any{}, tips, []any{}, subs}
	}
	container := entry("snap", "", nil, entry("snap|take", "admin", nil), entry("snap|help", "stale", nil), nil)
	for line, test := range map[string]struct {
		entry any // nil: the server refuses COMMAND INFO
		want  Flags
	}{
		"compact":          {entry("compact", "admin", nil), NodeLocal},
		"dropslots 1":      {entry("dropslots", "write", nil), NodeLocal},
		"my.count":         {entry("my.count", "readonly", []any{"request_policy:all_shards"}), NodeLocal},
		"cluster mine":     {entry("cluster|mine", "stale", nil), NodeLocal},
		"backup pause now": {nil, NodeLocal},
		"SNAP Take":        {container, NodeLocal},
		"snap help":        {container, AnyNode},
		"my.create index":  {entry("my.create", "write", nil), AnyNode},
	} {
		query, _ := counted([]any{test.entry}, test.entry == nil, nil)
		var l Learned
		info, err := l.Lookup(t.Context(), fields(line), query)
		require.NoError(t, err)
		require.Equal(t, test.want, info.Flags&(NodeLocal|AnyNode), line)
		stored, _ := l.Stored(fields(line))
		require.Same(t, info, stored)
	}
}
