package compose

import (
	"fmt"
	"slices"

	"github.com/slotmesh/slotmesh/internal/client/decode"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A streamsPoll merges the replies for single streams. It works on their wire format, so the caller's command may have any type.
type streamsPoll struct {
	kind       resp.Kind // type of a reply that lists streams: an array in RESP2, and a map in RESP3
	streams    [][]byte  // each has the name of a stream, followed by its entries
	hasEntries bool      // false if the streams only report that a consumer has no pending entries

	null       []byte
	errorReply []byte // the first error reply, such as NOGROUP
	failure    error  // the most serious error among the streams that have no reply
	severity   int    // of failure, or 0
}

// add takes the reply for the next stream.
func (p *streamsPoll) add(reply []byte) error {
	kind, n, size := resp.ReadCollection(reply)
	switch {
	case resp.IsError(reply):
		if p.errorReply == nil {
			p.errorReply = reply
		}
		return nil
	case resp.IsNull(reply):
		p.null = reply
		return nil
	case kind != 0 && n == 0:
		return nil
	}
	stream := reply[size:]
	if kind == resp.Array {
		_, _, size = resp.ReadCollection(stream)
		stream = stream[size:]
	}
	var entries int
	if err := decode.Cut(stream, 2, func(_ int, last []byte) { _, entries, _ = resp.ReadCollection(last) }); err != nil {
		return fmt.Errorf("want one stream with its entries: %w", err)
	}
	p.kind, p.streams, p.hasEntries = kind, append(p.streams, stream), p.hasEntries || entries > 0
	return nil
}

// The severities of the failures of a poll. A lost reply is the worst, because the caller must not believe that nothing was taken.
const (
	transient = iota + 1
	permanent
	lostReply
)

// fail notes a stream that has no reply.
func (p *streamsPoll) fail(err error, f Failure) {
	severity := permanent
	if f.Transient {
		severity = transient
	} else if f.Outcome == Unknown {
		severity = lostReply
	}
	if severity > p.severity {
		p.failure, p.severity = err, severity
	}
}

// result returns the reply to the whole command. Entries hide all errors, because a caller drops the reply of a failed call.
// A reply without entries requires that every stream has answered.
func (p *streamsPoll) result() (reply []byte, err error) {
	switch {
	case p.hasEntries:
		return p.list(), nil
	case p.errorReply != nil && p.severity <= transient:
		return p.errorReply, nil
	case p.failure != nil:
		return nil, p.failure
	case len(p.streams) > 0:
		return p.list(), nil
	case p.null != nil:
		return p.null, nil
	default:
		return resp.RESP2.AppendNullArray(nil), nil
	}
}

// list encodes the streams as one reply.
func (p *streamsPoll) list() []byte {
	if p.kind == resp.Map {
		return slices.Concat(resp.RESP3.AppendMap(nil, len(p.streams)), slices.Concat(p.streams...))
	}
	reply := resp.AppendArray(nil, len(p.streams))
	for _, stream := range p.streams {
		reply = append(resp.AppendArray(reply, 2), stream...)
	}
	return reply
}
