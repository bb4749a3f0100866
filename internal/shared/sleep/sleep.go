// Package sleep has waits that are tied to a context.
package sleep

import (
	"context"
	"time"
)

// For waits until d has passed or ctx has ended. It returns ctx.Err().
func For(ctx context.Context, d time.Duration) error {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// WithGrace returns a context that ends d after ctx has, or after now if ctx has already ended.
func WithGrace(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	graced, cancel := context.WithCancel(context.WithoutCancel(ctx))
	forget := context.AfterFunc(ctx, func() {
		if For(graced, d) == nil {
			cancel()
		}
	})
	return graced, func() { forget(); cancel() }
}
