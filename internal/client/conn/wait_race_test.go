package conn

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

var waysToWait = map[string]func(*Conn, context.Context, *RequestBatch) error{
	"Wait": (*Conn).Wait,
	"WaitFor": func(c *Conn, ctx context.Context, x *RequestBatch) error {
		if finished, err := c.WaitFor(ctx, x, 0); finished {
			return err
		}
		return c.Wait(ctx, x)
	},
	"WaitOrWithdraw": func(c *Conn, ctx context.Context, x *RequestBatch) error {
		if finished, err := c.WaitOrWithdraw(ctx, x); finished {
			return err
		}
		return c.Wait(ctx, x)
	},
}

// The wait, the reply, a cancellation and Close begin in a random order, and some of them overlap. All rounds use the same batch, so a
// second result would end the next round early. A lost result would block the bubble.
func TestCallerGetsOneResultIfReplyCancellationAndCloseRace(t *testing.T) {
	for name, wait := range waysToWait {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := batch("a")
				var replied, cancelled, closed int
				for round := range 500 {
					reply := bulk(strconv.Itoa(round))
					switch err := raceForResult(t, x, reply, wait); {
					case err == nil:
						require.Equal(t, 1, x.Answered())
						require.Equal(t, reply, string(x.Reply(0)))
						replied++
					case errors.Is(err, context.Canceled):
						cancelled++
					default:
						require.ErrorIs(t, err, ErrClosed)
						closed++
					}
					require.Empty(t, x.result)
					x.Reset()
					x.Request = append(x.Request, Ping...)
				}
				require.Positive(t, min(replied, cancelled, closed), "each event wins sometimes")
			})
		})
	}
}

func raceForResult(t *testing.T, x *RequestBatch, reply string, wait func(*Conn, context.Context, *RequestBatch) error) (err error) {
	c, p := connect(t, Options{ReadTimeout: time.Minute})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	require.NoError(t, c.Submit(x))
	p.ReadRequest()
	events := []func(){func() { err = wait(c, ctx, x) }, func() { p.Reply(reply) }, cancel, c.Close}
	var running sync.WaitGroup
	for _, i := range rand.Perm(len(events)) {
		running.Go(events[i])
		if rand.IntN(3) == 0 {
			synctest.Wait()
		}
	}
	running.Wait()
	return err
}
