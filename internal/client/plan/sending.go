package plan

import "errors"

// A hook may return without having sent a pipeline, or while another goroutine still sends it, as after a timeout. Until a
// command of a batch has its result, one of these errors tells the two cases apart. ErrSending needs a context from
// WithPlaced, which a batch passes unless it only reads.
var (
	// ErrNotSent is set by package batch, before the hooks run.
	ErrNotSent = errors.New("not sent")
	// ErrSending replaces it when the command has passed the last hook.
	ErrSending = errors.New("a hook has returned before the reply arrived")
)
