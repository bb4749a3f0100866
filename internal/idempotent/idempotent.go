// Package idempotent stores in a context whether its commands are safe to run twice. Users can only set this mark,
// with slotmesh.Idempotent. The client can also remove it, for commands of its own that must never run twice.
package idempotent

import "context"

type key struct{}

// With returns a context that has the mark if `marked` is true. Otherwise the context has no mark, even if ctx has one.
func With(ctx context.Context, marked bool) context.Context {
	return context.WithValue(ctx, key{}, marked)
}

// Is reports whether ctx has the mark.
func Is(ctx context.Context) bool { return ctx.Value(key{}) == true }
