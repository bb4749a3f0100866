package conn

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// MarkerSupport is what the connections to one node know about its markers. It is safe for concurrent use.
type MarkerSupport struct {
	// Open opens a connection without Options.Markers. Only a new connection can tell a peer that quotes no token, such as a
	// proxy, from a server whose replies have shifted.
	Open func(context.Context) (*Conn, error)

	learned   atomic.Pointer[learnedKind]
	hasClosed atomic.Bool // at the first marker of a connection, so a probe has to try it first
}

type learnedKind struct {
	kind markerKind
	at   time.Time
}

func (s *MarkerSupport) learn(kind markerKind) { s.learned.Store(&learnedKind{kind, time.Now()}) }

func (s *MarkerSupport) kind() (kind markerKind, known bool) {
	const keepFor = 10 * time.Minute
	if l := s.learned.Load(); l != nil && time.Since(l.at) < keepFor {
		return l.kind, true
	}
	return pingMarker, false
}

// probe returns the first kind of marker that works on a new connection.
func (s *MarkerSupport) probe(ctx context.Context) (markerKind, error) {
	c, err := s.Open(ctx)
	if err != nil {
		if l := s.learned.Load(); l != nil && l.kind == noMarker {
			return noMarker, nil
		}
		return 0, err
	}
	defer c.Close()
	kind := noMarker
	for tried := range noMarker {
		m := c.newMarker(tried)
		x := &RequestBatch{Request: m.Request}
		if c.Do(ctx, x) == nil && m.marker.isQuotedBy(x.Reply(0)) {
			kind = tried
		}
		if refused := kind == noMarker && x.Answered() > 0 && x.Reply(0)[0] == byte(resp.Error); !refused {
			break // a peer that ignores the argument of PING has no use for HELLO either
		}
	}
	isExpected := c.Err() != ErrSilent && (c.opts.StrictProxy || s.hasClosed.Load())
	if ctx.Err() != nil || c.Err() != nil && !isExpected {
		return 0, cmp.Or(ctx.Err(), c.Err())
	}
	s.hasClosed.Store(c.Err() != nil)
	s.learn(kind)
	return kind, nil
}

// startProbe finds out in the background whether markers work. `refusal` is the error that the last one got, or "".
// c.mu must be locked.
func (c *Conn) startProbe(refusal string) {
	ctx, cancel := context.WithCancel(context.Background())
	c.markers.stopProbe = cancel
	c.goroutines.Go(func() {
		defer cancel()
		kind, err := c.opts.Markers.probe(ctx)
		if err != nil && refusal != "" && strings.HasSuffix(err.Error(), ": "+refusal) {
			kind, err = noMarker, nil // the peer gives this error to every command, even to the login
		}
		c.storing.Lock()
		defer c.storing.Unlock()
		c.mu.Lock()
		defer c.mu.Unlock()
		c.markers.stopProbe, c.markers.failed = nil, nil
		switch {
		case c.closeErr != nil, err != nil && !c.check.doubted:
		case err != nil:
			c.abortLocked(fmt.Errorf("the connection was closed, because its replies could not be checked after an error: %v", err))
		case kind != noMarker:
			c.markers.probed = true
			c.mark()
		default:
			for _, x := range c.trust(nil, time.Now()) {
				x.result <- nil
			}
			c.renewReadDeadline(time.Now()) // interrupts a caller that reads its own replies
			if c.state.Load() == retiring {
				c.closeIfUnused()
			}
		}
	})
}
