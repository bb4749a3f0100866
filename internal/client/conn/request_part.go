package conn

// A batch can be sent in parts, one after the other on the same connection. Each part is a batch of its own, so its replies are checked
// before the next part leaves. The whole batch is never submitted, and only collects the results.

// NextPart returns a batch with the requests of x that follow the answered ones, up to but without request `to`.
func (x *RequestBatch) NextPart(to int) *RequestBatch {
	from, start := x.Answered(), 0
	if from > 0 {
		start = x.Ends[from-1]
	}
	const inherited = EndsSoon | NeedsIdleCheck | MayPop | Lockstep | OnlyReads
	part := &RequestBatch{Flags: x.Flags & inherited, Block: x.Block, Deadline: x.Deadline, Budget: x.Budget}
	part.PopsEnd = min(max(0, x.PopsEnd-from), to-from)
	if x.Budgets != nil {
		part.Budgets = x.Budgets[from:to]
	}
	part.appendBytes(x, span{start, x.Ends[to-1]})
	for _, end := range x.Ends[from:to] {
		part.Ends = append(part.Ends, end-start)
	}
	for _, i := range x.Scripts {
		if from <= i && i < to {
			part.Scripts = append(part.Scripts, i-from)
		}
	}
	return part
}

// appendBytes appends some requests of another batch, without copying their zero-copy values. The offsets are those of Ends.
func (x *RequestBatch) appendBytes(of *RequestBatch, requests span) {
	z := of.zeroCopy
	at := z.withoutValues(requests.from)
	for i := 0; z != nil && i < len(z.values); i++ {
		if v := z.values[i]; requests.from <= v.from && v.to <= requests.to {
			next := z.withoutValues(v.from)
			x.Request, at = append(x.Request, of.Request[at:next]...), next
			x.AppendZeroCopy(z.value(i))
		}
	}
	x.Request = append(x.Request, of.Request[at:z.withoutValues(requests.to)]...)
}

// Collect adds the result of a part from NextPart to x. Call it after Wait has returned for the part.
func (x *RequestBatch) Collect(part *RequestBatch) {
	t := x.Timing()
	if x.lastPart == nil {
		*t = Timing{Began: part.clock.Began}
	}
	t.Ended, t.Lost = part.clock.Ended, t.Lost+part.clock.Lost
	t.Own = Flow{t.Own.Bytes + part.clock.Own.Bytes, t.Own.Took + part.clock.Own.Took}

	r := &x.replies
	r.complete = append(r.complete, part.replies.complete...)
	r.largest, r.announced = max(r.largest, part.replies.largest), part.replies.announced
	x.lastPart = part
}
