package swap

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
	if cmd.Name() == "set" {
		return nil
	}
	return refusal("NOPERM this user has no permissions to run the '" + cmd.Name() + "' command")
}

func TestRefusedMethodIsTriedAgainLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w Swapper
		for _, want := range []withoutScripts{{"evalsha", "eval", "set"}, {"set"}, {"evalsha", "eval", "set"}} {
			var sent withoutScripts
			require.NoError(t, w.Run(t.Context(), &sent, Swap{Key: "k"}))
			require.Equal(t, want, sent)
			time.Sleep(refusalLasts / 2)
		}
	})
}
