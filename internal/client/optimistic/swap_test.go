package optimistic

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

type refusal string

func (r refusal) Error() string { return string(r) }
func (refusal) RedisError()     {}

// withoutScripts is a server that refuses scripts. It records the names of all commands.
type withoutScripts []string

func (s *withoutScripts) Process(_ context.Context, cmd redis.Cmder) error {
	*s = append(*s, cmd.Name())
	if cmd.Name() == "watch" || cmd.Name() == "get" {
		return nil
	}
	return refusal("NOPERM this user has no permissions to run the '" + cmd.Name() + "' command")
}

func (s *withoutScripts) Pin(_ context.Context, _ string, fn func(redis.ProcessHook, redis.ProcessPipelineHook) error) error {
	return fn(s.Process, func(_ context.Context, cmds []redis.Cmder) error {
		*s = append(*s, cmds[1].Name())
		return nil
	})
}

func TestRefusedMethodIsTriedAgainLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w Swapper
		for _, want := range []withoutScripts{
			{"evalsha", "eval", "watch", "get", "set"}, {"watch", "get", "set"}, {"evalsha", "eval", "watch", "get", "set"},
		} {
			var sent withoutScripts
			require.NoError(t, w.Run(t.Context(), &sent, Swap{Key: "k"}))
			require.Equal(t, want, sent)
			time.Sleep(refusalLasts / 2)
		}
	})
}
