package node

import "context"

type backgroundKey struct{}

// background marks ctx as belonging to a background dial: one that no caller is waiting for. Such dials come from
// health probes and internal queries, and are repeated as long as a node is unreachable.
func background(ctx context.Context) context.Context {
	return context.WithValue(ctx, backgroundKey{}, true)
}

// IsBackground reports whether ctx belongs to a background dial, which no caller is waiting for.
func IsBackground(ctx context.Context) bool { return ctx.Value(backgroundKey{}) != nil }
