package move

import (
	"context"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/sample"
)

// maxPreviewAge limits how long a key can have grown unnoticed since a preview has measured it. The slots before it have then
// taken so long that a second measurement adds little. At 20 ms from the nodes, 100 ms would slow a move by a tenth.
const maxPreviewAge = time.Second

// A preview lists and measures the keys of closed slots while earlier slots move. It changes nothing at the nodes.
type preview struct {
	slots  []uint16
	cancel context.CancelFunc
	done   chan struct{}

	// These are set before done is closed.
	keys []sample.Key
	err  error
	at   time.Time
}

// startPreview replaces the preview with one of g.
func (p *pair) startPreview(ctx context.Context, g group) {
	p.stopPreview()
	if p.listing(firstListing) == minBatch { // the source has no memory for another connection
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	v, reader := &preview{slots: g.slots, cancel: cancel, done: make(chan struct{})}, p.beside(previewConn)
	p.preview = v
	go func() {
		defer close(v.done)
		v.keys, v.err = reader.nextKeys(ctx, g.slots, g.counts, firstListing)
		v.at = time.Now()
	}()
}

func (p *pair) stopPreview() {
	if p.preview != nil {
		p.preview.cancel()
		<-p.preview.done
		p.preview = nil
	}
}

// has reports whether the preview has ended, and can be used for the slots. The receiver may be nil.
func (v *preview) has(slots []uint16) bool {
	if v == nil || !slices.Equal(v.slots, slots) {
		return false
	}
	select {
	case <-v.done:
		return v.err == nil && time.Since(v.at) < maxPreviewAge
	default:
		return false
	}
}

// firstKeys is nextKeys for closed slots. It uses the preview if it can.
func (p *pair) firstKeys(ctx context.Context, g group) ([]sample.Key, error) {
	if p.preview != nil && slices.Equal(p.preview.slots, g.slots) {
		<-p.preview.done // its context does not outlast ctx
	}
	if p.preview.has(g.slots) {
		return p.preview.keys, nil
	}
	return p.nextKeys(ctx, g.slots, g.counts, firstListing)
}
