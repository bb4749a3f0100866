package node

import "context"

type backgroundKey struct{}

// background marks ctx as the context of a background dial, that is, a dial for which no caller is
// waiting. Health probes and internal queries make such dials, and repeat them as long as a node is unreachable.
func background(ctx context.Context) context.Context {
	return context.WithValue(ctx, backgroundKey{}, true)
}

// IsBackground reports whether ctx belongs to a background dial, which no caller is waiting for.
func IsBackground(ctx context.Context) bool { return ctx.Value(backgroundKey{}) != nil }
