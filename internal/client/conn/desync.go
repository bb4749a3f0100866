package conn

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/errtext"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// Servers have bugs that send a reply too many or too few, nearly always along with an error. Callers would then get each other's
// replies. So from an unusual error on, the connection withholds all replies until a marker comes back in its place: see marker.go.
// The error itself is withheld too, because it may be left over from the request before.

// A DesyncError means that the replies did not match the requests. It is no ErrProtocol, because most of the requests that it
// ends are not to blame, so reads should be sent again.
type DesyncError struct {
	command, previous string // where the first unusual reply has arrived; "" if there was none
}

func (e *DesyncError) Error() string {
	const text = "the connection was closed, because the server's replies were out of sync with the requests"
	switch {
	case e.command == "":
		return text
	case e.previous == "" || e.previous == e.command:
		return fmt.Sprintf("%s (suspect command: %q)", text, e.command)
	}
	return fmt.Sprintf("%s (suspect command: %q, or %q before it)", text, e.command, e.previous)
}

// A replyCheck is the state of the check for a desync. Conn.mu guards it.
type replyCheck struct {
	doubted  bool
	suspects DesyncError
	ofScript bool            // a script may have caused one of the doubted errors
	withheld []*RequestBatch // complete batches that wait for the marker
	errorEnd int64           // number of reply bytes up to the end of the first doubted reply, if that is an error

	previous requestHead // of the last request of a caller that got its reply
	line     []byte      // the beginning of the current reply, if it is an error or in the place of a marker
	recent   []byte      // the end of the current message so far, while a marker is awaited
}

// maxLine is more than a routine error, or the reply to a marker.
const maxLine = 512

// checkPiece looks at a piece before it is delivered to x, the first pending batch. For a push message, x may be nil.
// c.mu and c.storing must be locked.
func (c *Conn) checkPiece(x *RequestBatch, p *piece) error {
	k := &c.check
	if p.isLast() {
		defer func() { k.line, k.recent = k.line[:0], k.recent[:0] }()
	}
	atMarker := p.kind != resp.Push && x.marker != nil
	if atMarker || p.kind == resp.Error {
		k.line = append(k.line, p.bytes[:min(len(p.bytes), maxLine-len(k.line))]...)
	}
	switch {
	case c.isMisplaced(x, p, atMarker):
		if !k.doubted && x != nil && !x.ended { // no error shows where it has begun
			x.doubted, x.trusted = true, 0
		}
		return c.desync()
	case atMarker && p.isLast():
		return c.readMarker(x)
	case atMarker, p.kind == resp.Push:
		return nil
	case p.irregular && k.isUnusual(x, p) && c.checksReplies():
		if !k.doubted && p.kind == resp.Error {
			k.errorEnd = c.pending.meter.flow.Bytes + int64(len(p.bytes))
		}
		k.ofScript = k.ofScript || x.awaitsScript() || p.kind != resp.Error
		c.doubt(x)
		c.markAfterError()
	}
	if k.doubted && !x.doubted && !x.ended {
		x.doubted, x.trusted = true, x.received
	}
	return nil
}

// isUnusual reports whether an irregular piece of a reply to x is a reason for doubt.
func (k *replyCheck) isUnusual(x *RequestBatch, p *piece) bool {
	switch {
	case p.kind != resp.Error: // the error or the push message is inside the reply, which may never end
		return true
	case !p.isLast():
		return false
	case x.IsLogin: // the second command may have failed in the place of AUTH
		return x.received == 0 && !errtext.BadCredentials(k.errorText())
	}
	return x.awaitsScript() || !errtext.Routine(k.errorText())
}

func (x *RequestBatch) awaitsScript() bool {
	_, found := slices.BinarySearch(x.Scripts, x.received)
	return found
}

// errorText returns the text of the current reply if it is an error, and otherwise "".
func (k *replyCheck) errorText() string {
	if text, isError := bytes.CutPrefix(k.line, []byte{byte(resp.Error)}); isError {
		return string(bytes.TrimSpace(text))
	}
	return ""
}

var scriptErrorEnd = regexp.MustCompile(errtext.ScriptErrorEnd + `\r\n`)

// enclosesScriptError reports whether text of a message has the words that Redis appends to the error of a script, where they
// do not belong. Such an error can forge one reply and swallow another, so that the marker still arrives in its place. But
// whatever swallows a reply has to enclose these words.
func enclosesScriptError(text []byte, kind resp.Kind, x *RequestBatch) bool {
	at := scriptErrorEnd.FindIndex(text)
	return at != nil && (kind == resp.Push || at[1] < len(text) && x.head(x.received).command() != "exec")
}

// isMisplaced reports whether a piece has bytes of another reply. c.mu must be locked.
func (c *Conn) isMisplaced(x *RequestBatch, p *piece, atMarker bool) bool {
	const overlap = 64 // more than the length of what is searched
	k, token := &c.check, c.markers.token()
	k.recent = append(k.recent, p.bytes[:min(len(p.bytes), overlap)]...)
	for _, text := range [...][]byte{k.recent, p.bytes} {
		if k.ofScript && enclosesScriptError(text, p.kind, x) || !atMarker && token != nil && bytes.Contains(text, token) {
			return true
		}
		if len(text) > overlap {
			k.recent = append(k.recent[:0], text[len(text)-overlap:]...)
		}
	}
	return atMarker && p.seen > maxLine
}

// doubt withholds all replies from the current one on, which has arrived for x. c.mu must be locked.
func (c *Conn) doubt(x *RequestBatch) {
	if k := &c.check; !k.doubted {
		k.doubted, k.suspects.previous = true, k.previous.command()
		if x.received > 0 {
			k.suspects.previous = x.head(x.received - 1).command()
		}
		k.suspects.command = k.suspects.previous
		if x.marker == nil {
			k.suspects.command = x.head(x.received).command()
		}
	}
}

// desync returns the reason for closing the connection. c.mu must be locked.
func (c *Conn) desync() error { return new(c.check.suspects) }

// trust ends the doubt. It appends the batches whose callers must be woken to `completed`. c.mu must be locked.
func (c *Conn) trust(completed []*RequestBatch, now time.Time) []*RequestBatch {
	k := &c.check
	for _, x := range k.withheld {
		if !x.ended {
			x.clock.Ended, x.ended, x.doubted = now, true, false
			completed = append(completed, x)
		}
	}
	if x := c.pending.front(); x != nil && !x.ended {
		x.doubted = false
	}
	k.doubted, k.ofScript, k.suspects, k.withheld, k.errorEnd = false, false, DesyncError{}, nil, 0
	return completed
}

// failWithheld is called when the connection closes. If an error was the last thing that the node has sent, that error may say
// why, so its caller gets it. c.mu must be locked.
func (c *Conn) failWithheld(cause error, now time.Time) {
	k := &c.check
	_, isDesync := cause.(*DesyncError)
	for _, x := range append(k.withheld, c.pending.front()) {
		if x != nil && x.doubted && !x.ended {
			x.doubted = isDesync || k.errorEnd != c.pending.meter.flow.Bytes
			c.stopClock(x, now)
			x.fail(cause)
		}
	}
	k.withheld = nil
}

// A requestHead is the beginning of an encoded request.
type requestHead [48]byte

// head returns the beginning of request i.
func (x *RequestBatch) head(i int) (h requestHead) {
	at := 0
	if i > 0 {
		at = x.zeroCopy.withoutValues(x.Ends[i-1])
	}
	copy(h[:], x.Request[at:])
	return h
}

// command returns the first word of the command's name, because a caller may have passed the arguments in the same string.
func (h requestHead) command() string {
	if words := bytes.Fields(h[:]); len(words) > 2 {
		return string(bytes.ToLower(words[2]))
	}
	return ""
}
