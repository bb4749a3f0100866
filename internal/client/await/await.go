// Package await bounds the waits of the client. It calls the functions of users, such as dialers, without relying on them to heed
// their context, and it has timeouts that leave out the stalls of this process.
package await

import "context"

// Call returns the result of f, or the error of ctx if that ends first. f then keeps running.
func Call[T any](ctx context.Context, f func(context.Context) (T, error)) (T, error) {
	return CallOrUndo(ctx, f, func(T) {})
}

// CallOrUndo is like Call. If f succeeds too late, its result is passed to undo.
func CallOrUndo[T any](ctx context.Context, f func(context.Context) (T, error), undo func(T)) (T, error) {
	type result struct {
		value T
		err   error
	}
	results := make(chan result)
	go func() {
		value, err := f(ctx)
		select {
		case results <- result{value, err}:
		case <-ctx.Done():
			if err == nil {
				undo(value)
			}
		}
	}()
	select {
	case r := <-results:
		return r.value, r.err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}
