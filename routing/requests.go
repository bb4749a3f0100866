package routing

import (
	"context"
)

// Requests is a batch of up to a million requests. The keys of each request are in one slot. The type that implements
// Requests encodes the requests and decodes their replies itself.
//
// This is cheaper than creating an Op for each request. The router creates an Op only for a request whose first
// attempt fails, which is rare.
type Requests interface {
	// Name returns the lower-case name of the command that was split into the requests.
	Name() string
	// Len returns the number of requests, which is at least 1.
	Len() int
	// Slot returns the slot of request i.
	Slot(i int) uint16
	// Flags says how each request may be sent. The flag Exclusive is not allowed.
	Flags() OpFlags
	// Append appends request i to dst in the wire format.
	Append(dst []byte, i int) ([]byte, error)
	// Take decodes the raw reply to request i, and reports whether the request is complete. It returns false if the reply
	// is an error or has an unexpected type.
	//
	// With keep = true, the reply's memory will not be reused, so decoded strings may point into it.
	Take(i int, reply []byte, keep bool) bool
	// Op returns request i as an Op, which will hold the result. It is called at most once per request, and only if the
	// first attempt did not complete the request.
	Op(i int) *Op
}

// Many is the former name of Requests.
//
// Deprecated: use Requests.
type Many = Requests

// RunMany sends a batch of requests and waits until all are complete. Each result is delivered either to batch.Take or
// to the request's Op. Routing and retries work as described for Run.
func (r *Router) RunMany(ctx context.Context, batch Requests) {
	c := r.calls.get()
	c.batch = batchRound{batch, batch.Flags()}
	if r.cache == nil || !r.runManyCached(ctx, c) {
		_ = r.run(ctx, c, &c.batch)
	}
	r.calls.put(c)
}

// Ops returns all requests as ops, for callers that can use Run but not RunMany.
func Ops(batch Requests) []*Op {
	ops := make([]*Op, batch.Len())
	for i := range ops {
		ops[i] = batch.Op(i)
	}
	return ops
}
