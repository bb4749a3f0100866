package topology

import (
	"context"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/await"
)

// A check looks for changes that no error reply would show. A node that has left the cluster accepts PUBLISH and SUBSCRIBE,
// and so does a master that has become a replica.

const (
	checkEvery = time.Second

	// checkExpires is the age from which a publisher waits for the next check. It exceeds checkEvery, so that a steady publisher
	// never waits.
	checkExpires = checkEvery + checkEvery/4

	// checkPatience limits that wait, on top of the time for two connections: one to ask, and one to find the new node.
	checkPatience = 500 * time.Millisecond
)

// checking is the state of the checks.
type checking struct {
	mu    sync.Mutex // guards the fields below
	last  time.Time  // start of the last check, or of the Tracker
	begun bool       // there has been a check

	// The first check after a pause is awaited by publishers.
	awaited      <-chan struct{} // closed when that check has ended or is late; may be nil
	awaitedSince time.Time
}

// Check starts a check in the background. It covers the masters and the given replicas.
func (t *Tracker) Check(replicas ...string) {
	t.checking.mu.Lock()
	defer t.checking.mu.Unlock()
	t.startCheck("", replicas)
}

// startCheck needs t.checking.mu locked.
func (t *Tracker) startCheck(master string, replicas []string) {
	c, now := &t.checking, time.Now()
	expired := now.Sub(c.last) >= checkExpires
	c.last, c.begun = now, true
	known := t.known.Load()
	if known == nil {
		return
	}
	done := func() {}
	if expired {
		var patience context.Context
		patience, done = await.FairTimeout(context.Background(), checkPatience+2*t.opts.TimeToConnect())
		c.awaited, c.awaitedSince = patience.Done(), now
	}
	t.opts.Go(func(ctx context.Context) {
		defer done()
		t.source.check(ctx, known, master, replicas)
	})
}

// CheckBeforePublish starts a check if one is due. After a pause without checks, it also waits for the result, but at most for
// half of the time that ctx has. That check asks the master of the slot, so that no other node can delay the message.
func (t *Tracker) CheckBeforePublish(ctx context.Context, slot uint16) {
	awaited, since := t.checkIfDue(slot)
	if awaited == nil {
		return
	}
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, since.Add(deadline.Sub(since)/2)) // the same for all messages of a pipeline
		defer cancel()
	}
	select {
	case <-awaited:
	case <-ctx.Done():
	}
}

// checkIfDue returns the channel for which a publisher must wait, or nil.
func (t *Tracker) checkIfDue(slot uint16) (awaited <-chan struct{}, since time.Time) {
	c := &t.checking
	c.mu.Lock()
	defer c.mu.Unlock()
	switch age := time.Since(c.last); {
	case age >= checkExpires:
		t.startCheck(t.known.Load().Master(slot), nil)
	case age >= checkEvery || !c.begun:
		t.startCheck("", nil)
	}
	select {
	case <-c.awaited:
		c.awaited = nil
	default:
	}
	return c.awaited, c.awaitedSince
}
