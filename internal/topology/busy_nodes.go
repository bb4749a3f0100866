package topology

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/sleep"
)

const (
	// admitBusyFor is how long AdmitBusyNodes stays in effect. It must be longer than 5 s, because a script runs for 5 s
	// before the node starts to answer BUSY.
	admitBusyFor = 10 * time.Second

	// uncheckedLifetime is how long the client keeps a new connection to a BUSY node. A busy node cannot say which cluster
	// it belongs to, so the client reconnects after this time to check.
	uncheckedLifetime = time.Second
)

// AdmitBusyNodes briefly allows new connections to servers that answer BUSY, so that the client can send SCRIPT KILL.
// Normally CheckNode rejects a busy server, because the server cannot say which cluster it belongs to.
func (t *Tracker) AdmitBusyNodes() {
	until := time.Now().Add(admitBusyFor)
	t.admitBusyUntil.Store(&until)
}

// admitsBusy reports whether a connection to addr may be used although its check has failed with err.
func (t *Tracker) admitsBusy(addr string, err error) bool {
	until := t.admitBusyUntil.Load()
	if until == nil || time.Now().After(*until) || !redis.HasErrorPrefix(err, "BUSY ") {
		return false
	}
	t.opts.Go(func(ctx context.Context) {
		if sleep.For(ctx, uncheckedLifetime) == nil {
			t.opts.Reconnect(addr)
		}
	})
	return true
}
