package batch_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/routing"
)

func routingError(addr string, o routing.Outcome, cause error) error {
	return &routing.Error{Op: "mget", Addr: addr, Slot: routing.AnySlot, Attempts: 1, Outcome: o, Err: cause}
}

// The error text shows the number of keys and up to three causes, each with the position of one key.
func TestPartialErrorText(t *testing.T) {
	key := func(i int, name string, err error) batch.KeyError {
		return batch.KeyError{Index: i, Key: name, Err: err}
	}
	one := routingError("10.0.0.1:7000", routing.Unknown, errBroke)
	for name, tc := range map[string]struct {
		err  batch.PartialError
		want string
	}{
		"one key": {batch.PartialError{Op: "del", Total: 1, Failed: []batch.KeyError{key(0, "a", errOOM)}},
			`del: 1 of 1 key failed; position 0: OOM command not allowed when used memory > 'maxmemory'.`},
		"one cause": {batch.PartialError{Op: "mget", Total: 9, Failed: []batch.KeyError{key(2, "a", one), key(3, "b", one)}},
			`mget: 2 of 9 keys failed; position 2: mget at 10.0.0.1:7000, unknown: connection reset by peer`},
		"the same cause for another slot": {batch.PartialError{Op: "mget", Total: 9, Failed: []batch.KeyError{
			key(2, "a", &routing.Error{Op: "mget", Addr: "n:1", Slot: 3, Attempts: 1, Err: errBroke}),
			key(3, "b", &routing.Error{Op: "get", Addr: "n:1", Slot: 4, Attempts: 2, Err: errBroke}),
		}}, `mget: 2 of 9 keys failed; position 2: mget (slot 3) at n:1, unknown: connection reset by peer`},
		"three causes": {batch.PartialError{Op: "mset", Total: 9, Failed: []batch.KeyError{
			key(1, "a", errOOM), key(2, "b", errOdd), key(3, "c", errOOM), key(4, "d", errWrongType),
		}}, `mset: 4 of 9 keys failed; position 1: ` + string(errOOM) + `; position 2: ` + string(errOdd) + `; position 4: ` + string(errWrongType)},
		"one more": {batch.PartialError{Op: "mset", Total: 9, Failed: []batch.KeyError{
			key(1, "a", reply("A")), key(2, "b", reply("B")), key(3, "c", reply("C")), key(4, "d", reply("D")),
		}}, `mset: 4 of 9 keys failed; position 1: A; position 2: B; position 3: C; and 1 other cause`},
		"five causes": {batch.PartialError{Op: "mset", Total: 9, Failed: []batch.KeyError{
			key(1, "a", reply("A")), key(2, "b", reply("B")), key(3, "c", reply("C")), key(4, "d", reply("D")), key(5, "e", reply("E")),
		}}, `mset: 5 of 9 keys failed; position 1: A; position 2: B; position 3: C; and 2 other causes`},
		"a reply that quotes the key": {batch.PartialError{Op: "del", Total: 2, Failed: []batch.KeyError{
			key(0, "a", reply("ERR unknown command 'del', with args beginning with: 'a'")),
		}}, `del: 1 of 2 keys failed; position 0: ERR unknown command 'del'`},
	} {
		t.Run(name, func(t *testing.T) { require.EqualError(t, &tc.err, tc.want) })
	}
}

// errors.Is and errors.As must find each cause of a PartialError.
func TestPartialErrorUnwrap(t *testing.T) {
	closed := routingError("", routing.NotExecuted, routing.ErrClosed)
	err := error(&batch.PartialError{Op: "mget", Total: 5, Failed: []batch.KeyError{
		{Index: 0, Key: "a", Err: errOOM},
		{Index: 1, Key: "b", Err: routingError("n:1", routing.Unknown, context.DeadlineExceeded)},
		{Index: 2, Key: "c", Err: routingError("n:2", routing.Unknown, errBroke)},
		{Index: 3, Key: "d", Err: routingError("n:2", routing.Unknown, errBroke)},
		{Index: 4, Key: "e", Err: closed},
	}})
	require.Len(t, err.(interface{ Unwrap() []error }).Unwrap(), 4)
	for _, cause := range []error{errOOM, context.DeadlineExceeded, errBroke, redis.ErrClosed} {
		require.ErrorIs(t, err, cause)
	}
	require.NotErrorIs(t, err, routing.ErrUncovered)
	require.ErrorAs(t, err, new(redis.Error))
	require.ErrorAs(t, err, new(*routing.Error))
	require.ErrorAs(t, fmt.Errorf("load users: %w", err), new(*batch.PartialError))
}

// A PartialError is a timeout if one of its keys timed out.
func TestPartialErrorIsNetError(t *testing.T) {
	late := batch.KeyError{Key: "late", Err: routingError("n:1", routing.Unknown, context.DeadlineExceeded)}
	refused := batch.KeyError{Key: "refused", Err: errOOM, Outcome: routing.NotExecuted}
	for _, test := range []struct {
		failed []batch.KeyError
		want   bool
	}{{[]batch.KeyError{refused}, false}, {[]batch.KeyError{refused, late}, true}} {
		err := &batch.PartialError{Op: "mget", Total: 3, Failed: test.failed}
		require.Implements(t, (*net.Error)(nil), err)
		require.Equal(t, test.want, err.Timeout())
		require.False(t, err.Temporary(), "the third key succeeded")
	}
}

// If two errors have the same text but differ in their node or outcome, a PartialError must list them as separate
// causes.
func TestPartialErrorCauses(t *testing.T) {
	for name, tc := range map[string]struct{ a, b error }{
		"another node":    {routingError("n:1", routing.Unknown, errBroke), routingError("n:2", routing.Unknown, errBroke)},
		"another outcome": {routingError("n:1", routing.Unknown, errBroke), routingError("n:1", routing.NotExecuted, errBroke)},
		"another text":    {routingError("n:1", routing.Unknown, errBroke), routingError("n:1", routing.Unknown, errRefused)},
		"another reply":   {errOOM, errOdd},
	} {
		t.Run(name, func(t *testing.T) {
			err := &batch.PartialError{Op: "del", Total: 2, Failed: []batch.KeyError{{Key: "a", Err: tc.a}, {Key: "b", Err: tc.b}}}
			require.Equal(t, []error{tc.a, tc.b}, err.Unwrap())
		})
	}
}

// `safety` lists ways in which a call with two keys can fail. Each entry says whether the call is safe to repeat.
var safety = map[string]struct {
	failed []error
	safe   bool
}{
	"nothing ran":                   {[]error{routingError("n:1", routing.NotExecuted, errRefused), routingError("n:2", routing.NotExecuted, errRefused)}, true},
	"one key may have been written": {[]error{routingError("n:1", routing.NotExecuted, errRefused), routingError("n:2", routing.Unknown, errBroke)}, false},
	"the other way round":           {[]error{routingError("n:2", routing.Unknown, errBroke), routingError("n:1", routing.NotExecuted, errRefused)}, false},
	"one key was written":           {[]error{routingError("n:1", routing.NotExecuted, errRefused)}, false},
	"one key has an error reply":    {[]error{routingError("n:1", routing.NotExecuted, errRefused), errWrongType}, false},
	"each refused by the server":    {[]error{reply("CLUSTERDOWN The cluster is down"), reply("LOADING Redis is loading the dataset in memory")}, true},
	"the client is closed":          {[]error{routingError("", routing.NotExecuted, routing.ErrClosed), routingError("", routing.NotExecuted, routing.ErrClosed)}, false},
}

func partialError(failed []error) *batch.PartialError {
	err := &batch.PartialError{Op: "mset", Total: 2}
	for i, cause := range failed {
		outcome := routing.Done
		if e, ok := errors.AsType[*routing.Error](cause); ok {
			outcome = e.Outcome
		}
		err.Failed = append(err.Failed, batch.KeyError{Index: i, Key: fmt.Sprint(i), Outcome: outcome, Err: cause})
	}
	return err
}

func TestPartialErrorSafeToRetry(t *testing.T) {
	for name, tc := range safety {
		t.Run(name, func(t *testing.T) { require.Equal(t, tc.safe, partialError(tc.failed).SafeToRetry()) })
	}
}

// routing.SafeToRetry must agree with PartialError.SafeToRetry. One key that was not executed is not enough to make
// the call safe to repeat: this must be true of all keys.
func TestSafeToRetryOfPartialError(t *testing.T) {
	for name, tc := range safety {
		t.Run(name, func(t *testing.T) {
			err := partialError(tc.failed)
			require.Equal(t, tc.safe, routing.SafeToRetry(err))
			require.Equal(t, tc.safe, routing.SafeToRetry(fmt.Errorf("save users: %w", err)))
		})
	}
}

// The iterator Values.All yields every position in order, including duplicate keys. A loop over it can stop early.
func TestValuesAll(t *testing.T) {
	x := newFake(threeMasters(t), "a", "1", "b", "")
	values, err := batch.MGet(t.Context(), x, []string{"a", "none", "a", "b"})
	require.NoError(t, err)
	var seen []string
	for key, v := range values.All() {
		seen = append(seen, fmt.Sprintf("%s=%q,%v", key, v.Data, v.OK))
	}
	require.Equal(t, []string{`a="1",true`, `none="",false`, `a="1",true`, `b="",true`}, seen)
	for key := range values.All() {
		require.Equal(t, "a", key)
		break
	}
	require.Equal(t, map[string]string{"a": "1", "b": ""}, values.Map(), "an empty value is present")
}

// An invalid position panics, even if no key failed.
func TestPositionOutOfRange(t *testing.T) {
	x := newFake(threeMasters(t))
	values, err := batch.MGet(t.Context(), x, []string{"a"})
	require.NoError(t, err)
	results, err := batch.Del(t.Context(), x, []string{"a"})
	require.NoError(t, err)
	for _, i := range []int{-1, 1} {
		require.Panics(t, func() { values.At(i) })
		require.Panics(t, func() { values.Err(i) })
		require.Panics(t, func() { values.Outcome(i) })
		require.Panics(t, func() { values.Key(i) })
		require.Panics(t, func() { results.Err(i) })
		require.Panics(t, func() { results.Outcome(i) })
	}
}
