package slotmesh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/jsonloss"
	"github.com/slotmesh/slotmesh/internal/client/marks"
	"github.com/slotmesh/slotmesh/internal/client/optimistic"
	"github.com/slotmesh/slotmesh/routing"
)

//lint:file-ignore ST1012 like fs.SkipDir, DeleteKey and SkipWrite are instructions and no failures

// The function that you pass to [Update] can return these in place of an error. Update then succeeds.
var (
	// DeleteKey makes Update delete the key, unless its value has changed in the meantime.
	DeleteKey = errors.New("delete the key")
	// SkipWrite makes Update leave the key as it is. A missing key stays missing.
	SkipWrite = errors.New("leave the key as it is")
)

// Update is an atomic read-modify-write of a string key, and returns the resulting value. It reads the value from the master,
// passes it to `change`, and writes the result only if the key still has the old value. Otherwise it retries until ctx ends,
// so `change` must have no side effects. The codec is usually a [batch.StringCodec] or [batch.JSONCodec].
//
// For a missing key, `change` gets the zero value and false. A new key expires after newKeyTTL, or never if that is 0. An
// existing key keeps its time to live.
//
// With a [batch.JSONCodec], the members of the stored value that V does not know stay, also in nested objects, unless `change`
// removes their object. If Update cannot tell where they belong, as after `change` has replaced an element of a list, it fails
// and writes nothing. Assigning a new object to a field counts as an edit of the old one.
//
// After [DeleteKey], Update returns the zero value, and after [SkipWrite] the old value. After any other error of `change`,
// it writes nothing and returns that error unchanged. Test for your own errors before you call [OutcomeOf], which says
// [Unknown] for them.
//
// A lost reply to the write gives the outcome [Unknown], also with [Idempotent]. If the server allows neither EVAL nor WATCH,
// the error is [ErrUnsupported].
//
// After a conflict, the calls of one client for that key take turns, but none waits more than 1 s for its turn. A slow caller
// can keep losing to other clients. Hooks see the read and the write, and must not change the value in them, as by compressing it.
//
// See https://github.com/slotmesh/slotmesh/blob/main/docs/guide/transactions-and-streams.md#update-one-value.
func Update[V any](ctx context.Context, client *Client, codec batch.Codec[V], key string, newKeyTTL time.Duration,
	change func(old V, found bool) (V, error),
) (V, error) {
	var none V
	switch c := reflect.ValueOf(codec); {
	case client == nil:
		return none, notUpdated(errors.New("nil client"))
	case codec == nil, c.Kind() == reflect.Pointer && c.IsNil():
		return none, notUpdated(errors.New("nil codec: want one such as batch.StringCodec{}"))
	case newKeyTTL != 0 && newKeyTTL < time.Millisecond:
		return none, notUpdated(fmt.Errorf("bad time to live %v for a new key: want at least 1ms, or 0 for no expiry", newKeyTTL))
	case change == nil:
		return none, notUpdated(errors.New("nil function"))
	}
	ctx, release, err := client.router.Hold(ctx)
	if err != nil {
		return none, notUpdated(err)
	}
	defer release()

	u := updateCall[V]{client: client, codec: codec, key: key, newKeyTTL: newKeyTTL, change: change}
	for afterConflict := false; ; afterConflict = true {
		value, result, err := u.attemptWithPermit(ctx, afterConflict)
		if err != nil {
			return none, err
		}
		if result != updateConflict {
			return value, nil
		}
	}
}

// updates is what the calls of Update on one client share.
type updates struct {
	queues  optimistic.Queues
	swapper optimistic.Swapper
}

// An updateCall holds the arguments of one call of Update.
type updateCall[V any] struct {
	client    *Client
	codec     batch.Codec[V]
	key       string
	newKeyTTL time.Duration
	change    func(old V, found bool) (V, error)
}

// An updateResult says how one attempt has ended.
type updateResult uint8

const (
	updateFailed updateResult = iota
	updateSkipped
	updateWritten
	updateConflict
)

func (u *updateCall[V]) attemptWithPermit(ctx context.Context, afterConflict bool) (value V, result updateResult, err error) {
	queues := &u.client.updates.queues
	permit := queues.Await(ctx, u.key, afterConflict)
	defer func() { queues.End(permit, result == updateWritten || result == updateConflict) }()
	return u.attempt(ctx)
}

func (u *updateCall[V]) attempt(ctx context.Context) (V, updateResult, error) {
	var none V
	stored, found, err := u.read(ctx)
	if err != nil {
		return none, updateFailed, err
	}
	old, err := u.decode(stored, found)
	if err != nil {
		return none, updateFailed, err
	}
	value, err := u.change(old, found)
	deletes := errors.Is(err, DeleteKey)
	switch {
	case errors.Is(err, SkipWrite), deletes && !found:
		old, err = u.decode(stored, found) // `change` may have modified its argument
		return old, updateSkipped, err
	case err != nil && !deletes:
		return none, updateFailed, err
	}

	// A write that is sent again would meet its own result. That would look like a conflict, and `change` would apply twice.
	if marks.Of(ctx).Idempotent {
		ctx = marks.With(ctx, func(m *marks.Marks) { m.Idempotent = false })
	}
	if deletes {
		value, err = none, u.client.updates.swapper.Run(ctx, swapClient{u.client}, optimistic.Swap{Key: u.key, Old: stored, Deletes: true})
	} else {
		err = u.write(ctx, stored, found, value)
	}
	switch {
	case err == nil:
		return value, updateWritten, nil
	case err == optimistic.ErrConflict:
		return none, updateConflict, nil
	case err == optimistic.ErrNoMethod:
		return none, updateFailed, notUpdated(err)
	default:
		return none, updateFailed, err
	}
}

func (u *updateCall[V]) read(ctx context.Context) (stored string, found bool, err error) {
	if u.client.opts.ReadFrom != ReadMaster || marks.Of(ctx).HasReadFrom {
		ctx = WithReadFrom(ctx, ReadMaster)
	}
	if u.client.opts.Cache != nil {
		ctx = redis.WithoutCache(ctx)
	}
	stored, err = u.client.Get(ctx, u.key).Result()
	switch {
	case err == nil:
		return stored, true, nil
	case errors.Is(err, redis.Nil):
		return "", false, nil
	case OutcomeOf(err) == Unknown: // the outcome of an update is that of its write
		return "", false, notUpdated(err)
	default:
		return "", false, err
	}
}

func (u *updateCall[V]) decode(stored string, found bool) (value V, err error) {
	if found {
		if err := u.codec.Decode(stored, &value); err != nil {
			return value, notUpdated(fmt.Errorf("decode value: %w", err))
		}
	}
	return value, nil
}

func (u *updateCall[V]) write(ctx context.Context, stored string, found bool, value V) error {
	data, err := u.codec.Encode(value)
	if err == nil && found && isJSON(u.codec) {
		data, err = jsonloss.KeepUnknown(reflect.TypeFor[V](), stored, data)
	}
	switch {
	case err != nil:
		return notUpdated(fmt.Errorf("encode value: %w", err))
	case found:
		return u.client.updates.swapper.Run(ctx, swapClient{u.client}, optimistic.Swap{Key: u.key, Old: stored, New: data})
	default:
		return optimistic.Create(ctx, swapClient{u.client}, u.key, data, u.newKeyTTL)
	}
}

// isJSON reports whether a codec is known to store the JSON of V. One that embeds a JSONCodec may have replaced its methods.
func isJSON[V any](codec batch.Codec[V]) bool {
	switch codec.(type) {
	case batch.JSONCodec[V], *batch.JSONCodec[V]:
		return true
	}
	return false
}

// A swapClient is an optimistic.Client.
type swapClient struct{ *Client }

func (c swapClient) Pin(ctx context.Context, key string, fn func(redis.ProcessHook, redis.ProcessPipelineHook) error) error {
	if c.hooks.chain.Load() != &c.hooks.base { // the router chooses the node before the hooks can change the key
		followed, keys := dispatch.FollowKeys(ctx)
		_ = c.Get(followed, key) // fn reads the key too, and reports a failure
		key = cmp.Or(keys.Sent()[key], key)
	}
	return c.router.Watch(ctx, []string{key}, func(s *routing.Session) error {
		chain := c.hooks.around(s.Process, s.ProcessPipeline)
		return fn(chain.process, chain.pipeline)
	})
}

// notUpdated returns the error of an Update that has certainly written nothing.
func notUpdated(cause error) error {
	return &Error{Op: "update", Slot: routing.AnySlot, Outcome: NotExecuted, Err: cause}
}
