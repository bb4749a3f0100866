//go:build integration

package slotmesh

import (
	"bytes"
	"context"
	"log"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// A bubble also proves that the checks leave no goroutine, and wait for no timer.
func TestChecksOfGoRedisPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		require.True(t, dropsCheck.works(t.Context()))
		require.True(t, callersCheck.works(t.Context()))
		require.Zero(t, time.Since(begun))
	})
}

func TestCheckThatFailsWarnsOnce(t *testing.T) {
	otherReader := func(ps *redis.PubSub, opts ...redis.ChannelOption) <-chan any {
		_, _ = ps.Receive(context.Background())
		ps.Channel(opts...)
		return nil
	}
	otherTimeout := func(ps *redis.PubSub, _ ...redis.ChannelOption) <-chan *redis.Message { return ps.Channel() }
	for name, works := range map[string]func(context.Context) bool{
		"another goroutine": func(ctx context.Context) bool { return seesGoChannel(ctx, otherReader) },
		"another timeout":   func(ctx context.Context) bool { return seesGoChannel(ctx, otherTimeout) },
		"no read":           func(ctx context.Context) bool { return receives(ctx, nil, true) },
	} {
		var logged bytes.Buffer
		old := log.Writer() // that of slog's default handler
		log.SetOutput(&logged)
		synctest.Test(t, func(*testing.T) {
			check := selfCheck{works: works, loss: "no notice"}
			check.run()
			check.run()
		})
		log.SetOutput(old)
		require.Equal(t, 1, strings.Count(logged.String(), `effect="no notice"`), name)
	}
}
