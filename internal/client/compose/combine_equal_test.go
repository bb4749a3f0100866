package compose

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/command"
)

func TestRepliesOfNodesMayDifferOnlyInOrder(t *testing.T) {
	f, g := map[any]any{"name": "f"}, map[any]any{"name": "g"}
	for name, test := range map[string]struct {
		first, second any
		want          error
	}{
		"order of settings":  {[]any{"a", "1", "b", "2"}, []any{"b", "2", "a", "1"}, nil},
		"order of functions": {map[any]any{"functions": []any{f, g}}, map[any]any{"functions": []any{g, f}}, nil},
		"swapped values":     {[]any{"a", "1", "b", "2"}, []any{"a", "2", "b", "1"}, command.ErrUnsupported},
		"missing function":   {[]any{"functions", []any{f, g}}, []any{"functions", []any{f}}, command.ErrUnsupported},
		"another last flag":  {[]any{"a", "b", "c"}, []any{"a", "b", "d"}, command.ErrUnsupported},
	} {
		parts := []redis.Cmder{redis.NewCmdResult(test.first, nil), redis.NewCmdResult(test.second, nil)}
		cmd := redis.NewCmd(t.Context())
		require.ErrorIs(t, useCommon(cmd, parts), test.want, name)
		if test.want == nil {
			require.Equal(t, test.second, cmd.Val(), name)
		}
	}
}

func TestFunctionListHasTheLibrariesOfAllMasters(t *testing.T) {
	forms := map[string]func(libraries ...redis.Library) redis.Cmder{
		"typed": func(libraries ...redis.Library) redis.Cmder {
			cmd := redis.NewFunctionListCmd(t.Context(), "function", "list")
			cmd.SetVal(libraries)
			return cmd
		},
		"untyped": func(libraries ...redis.Library) redis.Cmder {
			cmd, list := redis.NewCmd(t.Context(), "function", "list"), []any{}
			for _, l := range libraries {
				list = append(list, []any{"library_name", l.Name, "library_code", l.Code})
			}
			cmd.SetVal(list)
			return cmd
		},
	}
	a, b, otherA := redis.Library{Name: "a"}, redis.Library{Name: "b"}, redis.Library{Name: "a", Code: "new"}
	for name, reply := range forms {
		got := reply()
		require.NoError(t, useCommon(got, []redis.Cmder{reply(a), reply(b, a), reply()}), name)
		require.Equal(t, reply(a, b), got, name)
		require.ErrorContains(t, useCommon(got, []redis.Cmder{reply(a, b), reply(otherA)}), `library "a"`, name)
	}
}
