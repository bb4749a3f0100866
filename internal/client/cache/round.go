package cache

import (
	"context"
	"time"
)

// A Round is the router's side of a Call. Its request i belongs to Reads[i].
type Round interface {
	// Tracks reports whether the node of request i can report changes, so that its reply may be cached.
	Tracks(i int) bool
	// Take answers request i with a cached reply, and reports whether the request is complete. It must copy the bytes that it keeps,
	// unless `share` is set.
	Take(i int, reply []byte, share bool) bool
	// Note counts a hit or a miss. Only a hit has an age.
	Note(keys int, hit bool, age time.Duration)
}

// Answer answers the requests that it can from the cache, and adds each of the others to Tracked, Plain or Waiting.
func (c *Call) Answer(r Round) {
	for i := range c.Reads {
		c.answer(r, i, true)
	}
}

// AwaitOthers calls Await for the requests in Waiting. The router must have sent the other requests, and finished their tickets.
func (c *Call) AwaitOthers(ctx context.Context) {
	until := WaitLimit(ctx)
	for _, i := range c.Waiting {
		c.Await(ctx, &c.Reads[i], until)
	}
}

// AnswerWaiting follows AwaitOthers. Afterwards Tracked and Plain have only those requests of Waiting that still lack a reply.
func (c *Call) AnswerWaiting(r Round) {
	c.Tracked, c.Plain = c.Tracked[:0], c.Plain[:0]
	for _, i := range c.Waiting {
		c.answer(r, i, false)
	}
}

func (c *Call) answer(r Round, i int, mayWait bool) {
	q := &c.Reads[i]
	reply, verdict := c.Lookup(q, r.Tracks(i))
	switch {
	case verdict == Hit && r.Take(i, reply, c.SharesValues() && !q.isList): // the reply to a list is in a buffer of c
		r.Note(q.Keys(), true, q.Age)
		return
	case verdict == Wait && mayWait:
		c.Waiting = append(c.Waiting, i)
		return
	case verdict == Fetch:
		c.Tracked = append(c.Tracked, i)
	default:
		c.Plain = append(c.Plain, i)
	}
	if verdict != Skip {
		r.Note(q.Keys(), false, 0)
	}
}
