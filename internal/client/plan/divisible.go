package plan

import "context"

type divisibleKey struct{}

// WithDivisible marks a multi-key command within one slot as a part of a call that is not atomic. The router then treats it
// like a cross-slot command: while the slot moves, it sends the keys one by one, and does not wait until they are on one node.
// `identity` is the command.Identity of the command. Hooks may send others with this context.
func WithDivisible(ctx context.Context, identity any) context.Context {
	return context.WithValue(ctx, divisibleKey{}, identity)
}

// Divisible returns the identity that WithDivisible has stored, or nil.
func Divisible(ctx context.Context) (identity any) { return ctx.Value(divisibleKey{}) }
