package conn

import (
	"slices"
)

// A queue is a FIFO of batches. A batch that is withdrawn (cancelled before it was written) stays in the queue
// until it reaches the front.
type queue struct {
	all       []*RequestBatch
	head      int
	withdrawn int   // number of withdrawn batches in all[head:]
	ranges    int   // number of the other batches that have Ranges
	meter     meter // measures what the batches wait for
}

// noteWithdrawn counts a batch that was withdrawn before it was sent. It removes all withdrawn batches from the
// queue when there are at least 1024 of them and they make up at least half of the queue.
func (q *queue) noteWithdrawn(x *RequestBatch) {
	q.withdrawn++
	if x.Flags.Has(Ranges) {
		q.ranges--
	}
	q.skipWithdrawn()
	if q.withdrawn < 1024 || q.withdrawn < (len(q.all)-q.head)/2 {
		return
	}
	q.all = slices.DeleteFunc(q.all[q.head:], func(x *RequestBatch) bool { return x.unsent })
	q.head, q.withdrawn = 0, 0
}

// front returns the first batch, or nil.
func (q *queue) front() *RequestBatch {
	if q.head < len(q.all) {
		return q.all[q.head]
	}
	return nil
}

// skipWithdrawn drops the withdrawn batches at the front.
func (q *queue) skipWithdrawn() {
	for q.withdrawn > 0 && q.all[q.head].unsent {
		q.drop()
	}
}

// len returns the number of batches that were not withdrawn.
func (q *queue) len() int { return len(q.all) - q.head - q.withdrawn }

func (q *queue) empty() bool { return q.head == len(q.all) }

func (q *queue) push(x *RequestBatch) {
	if q.head > len(q.all)/2 && q.head > 16 {
		n := copy(q.all, q.all[q.head:])
		clear(q.all[n:])
		q.all, q.head = q.all[:n], 0
	}
	q.all = append(q.all, x)
	if x.Flags.Has(Ranges) {
		q.ranges++
	}
}

// pop removes the first batch. The queue must not be empty.
func (q *queue) pop() {
	q.drop()
	if q.withdrawn > 0 {
		q.skipWithdrawn()
	}
}

// drop removes the first batch. If the queue becomes empty and its memory is large, drop frees this memory.
func (q *queue) drop() {
	if x := q.all[q.head]; x.unsent {
		q.withdrawn--
	} else if x.Flags.Has(Ranges) {
		q.ranges--
	}
	q.all[q.head] = nil
	q.head++
	switch {
	case q.head < len(q.all):
	case cap(q.all) > maxKeptQueue:
		q.all, q.head = nil, 0
	default:
		q.all, q.head = q.all[:0], 0
	}
}

// maxKeptQueue is the maximum capacity that a queue keeps when it becomes empty.
const maxKeptQueue = 4096

// each calls f for the batches in order, until f returns false. It skips withdrawn batches.
func (q *queue) each(f func(*RequestBatch) bool) {
	for _, x := range q.all[q.head:] {
		if !x.unsent && !f(x) {
			return
		}
	}
}
