package decode

import (
	"context"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

func TestOnlyAnElementThatIsNearlyTheWholeReplyKeepsIt(t *testing.T) {
	large := strings.Repeat("v", 20_000)
	for name, c := range map[string]struct {
		elements []any
		keep     bool
		shared   []bool
	}{
		"a popped element":    {[]any{"queue", large}, true, []bool{false, true}},
		"a buffer in use":     {[]any{"queue", large}, false, []bool{false, false}},
		"two large elements":  {[]any{large, large}, true, []bool{false, false}},
		"a small one follows": {[]any{large, "last"}, true, []bool{false, false}},
	} {
		raw, err := resp.AppendRequest(nil, c.elements)
		require.NoError(t, err)
		cmd := redis.NewStringSliceCmd(context.Background())
		require.NoError(t, new(Decoder).Reply(cmd, raw, c.keep))
		clear(raw)
		var shared []bool
		for i, text := range cmd.Val() {
			shared = append(shared, text != c.elements[i])
		}
		require.Equal(t, c.shared, shared, name)
	}
}
