//go:build integration

package optionwalk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// This file has the calls that wait for what another client sends.

// patience is how long such a call waits.
const patience = 2 * second

var (
	errNotFed       = errors.New("the helper has sent nothing in time") // says nothing about the client under test
	errMissed       = errors.New("the client has not seen what the helper has sent")
	errStillMissing = errors.New("the client still reports the key that the helper has set as missing")
	errGap          = errors.New("a message is missing, and the client has reported that it has subscribed again")
)

var waitingCalls = []*call{
	{
		name: "BLPOP", waits: true,
		do: taking(
			func(w *worker, id string) error { return w.helper.RPush(w.site.ctx, w.key, id).Err() },
			func(ctx context.Context, w *worker) ([]string, error) {
				popped, err := w.client().BLPop(ctx, patience, w.key).Result()
				return popped[min(1, len(popped)):], err
			}),
		stored: func(w *worker) []string {
			left, err := w.helper.LRange(w.site.ctx, w.key, 0, -1).Result()
			w.site.must(err)
			return slices.Concat(w.taken, left)
		},
	},
	{
		name: "XREADGROUP", waits: true,
		prepare: func(w *worker) error { return w.helper.XGroupCreateMkStream(w.site.ctx, w.key, "group", "0").Err() },
		do: taking(
			func(w *worker, id string) error {
				return w.helper.XAdd(w.site.ctx, &redis.XAddArgs{Stream: w.key, Values: []string{"id", id}}).Err()
			},
			func(ctx context.Context, w *worker) ([]string, error) {
				return readGroup(ctx, w.client(), w.key, patience)
			}),
		stored: func(w *worker) []string {
			left, err := readGroup(w.site.ctx, w.helper, w.key, -1)
			w.site.must(unlessNil(err))
			return slices.Concat(w.taken, left)
		},
	},
	{name: "Subscribe", covers: "Client.Subscribe", waits: true, do: listening(redis.UniversalClient.Subscribe, redis.Cmdable.Publish)},
	{name: "PSubscribe", covers: "Client.PSubscribe", waits: true, do: listening(redis.UniversalClient.PSubscribe, redis.Cmdable.Publish)},
	{name: "SSubscribe", covers: "Client.SSubscribe", waits: true, not: sentinel | plain, do: listening(redis.UniversalClient.SSubscribe, redis.Cmdable.SPublish)},
	{name: "GET-changed", do: seeChange},
}

// taking returns a call that blocks until the helper has stored an ID. The ledger then shows if one is lost, or taken twice.
func taking(store func(w *worker, id string) error, take func(context.Context, *worker) ([]string, error)) func(context.Context, *worker) error {
	return func(ctx context.Context, w *worker) error {
		var feeding sync.WaitGroup
		defer feeding.Wait()
		feeding.Go(func() {
			w.rest()
			id, end := w.beginWrite()
			end(store(w, id))
		})
		ids, err := take(ctx, w)
		w.taken = append(w.taken, ids...)
		if err == redis.Nil {
			return errNotFed
		}
		return w.wrote(err)
	}
}

func readGroup(ctx context.Context, client redis.Cmdable, stream string, block time.Duration) (ids []string, _ error) {
	streams, err := client.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "group", Consumer: "one", Streams: []string{stream, ">"}, Block: block}).Result()
	for _, s := range streams {
		for _, m := range s.Messages {
			ids = append(ids, fmt.Sprint(m.Values["id"]))
		}
	}
	return ids, err
}

func listening(
	subscribe func(redis.UniversalClient, context.Context, ...string) *redis.PubSub,
	publish func(redis.Cmdable, context.Context, string, any) *redis.IntCmd,
) func(context.Context, *worker) error {
	return func(ctx context.Context, w *worker) error {
		if w.subscription == nil {
			subscription := subscribe(w.client(), ctx, w.key)
			if _, err := subscription.ReceiveTimeout(ctx, 2*patience); err != nil {
				_ = subscription.Close()
				return err
			}
			w.subscription = subscription
		}
		messages, sent := w.subscription.ChannelWithSubscriptions(), fmt.Sprint(w.turn)
		w.rest()
		if publish(w.helper, w.site.ctx, w.key, sent).Err() != nil {
			return errNotFed
		}
		for timeout, missed := time.After(patience), errMissed; ; {
			select {
			case received := <-messages:
				switch m := received.(type) {
				case nil:
					return redis.ErrClosed
				case *redis.Subscription:
					missed = errGap
				case *redis.Message:
					if m.Payload == sent {
						return nil
					}
				}
			case <-timeout:
				return missed
			}
		}
	}
}

// seeChange reads a key until it has the value that the helper has just set. A cache or a replica may be late, but not for long.
func seeChange(ctx context.Context, w *worker) error {
	want := fmt.Sprint(w.turn)
	if w.helper.Set(w.site.ctx, w.key, want, 0).Err() != nil {
		return errNotFed
	}
	limit := patience
	if !w.mayBeStale() && !w.event.stopsMaster {
		limit /= 4 // a cache that misses a change must show before its lease ends
	}
	var got string
	var err error
	for begun := time.Now(); time.Since(begun) < limit; time.Sleep(patience / 20) {
		if got, err = w.client().Get(ctx, w.key).Result(); got == want || unlessNil(err) != nil {
			return err
		}
	}
	switch {
	case w.losesWrites():
		return errNotFed
	case err == redis.Nil:
		return errStillMissing
	}
	return errMissed
}
