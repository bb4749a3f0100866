// Package batch runs commands over many keys that may be anywhere in a cluster, and reports what happened to each key.
//
//	values, err := batch.MGet(ctx, client, keys)
//	if values == nil {
//		return err // bad arguments: nothing was sent
//	}
//	for key, v := range values.All() {
//		fmt.Println(key, v.Data, v.OK, v.Err) // a missing key has neither OK nor Err
//	}
//
// The client's own MGet, MSet and Del are enough for a few keys. This package offers more:
//
//   - Read: [MGet], or [MGetAs] and [HMGetAs] for your own types.
//   - Write or delete: [MSet], [MSetEx], [MSetAs], [HSetAs] and [Del].
//   - Run any commands: [Do], or [Transactions] for several commands per key.
//   - Control what is sent: [Strategy], [Limits] and [NewPlan].
//
// The guide has recipes and a test: https://github.com/slotmesh/slotmesh/blob/main/docs/guide/batches.md.
//
// # Calls
//
// A call is atomic only if its keys share a slot. Otherwise other clients can see it half done, and it can stay so
// after a failure.
//
// The context limits the whole call. To outlast a failover, give it a deadline of 30 s. The client's options for
// timeouts, retries and replica reads apply. Its hooks see the commands as pipelines, in a large call several at once.
//
// # Results and errors
//
// A result has one entry for each key, in the order of the call, duplicates included. It can refer to the slice that
// you passed, so do not change that slice while you use the result. It is safe for concurrent use, except during
// [Outcomes.Retry].
//
// If keys have failed, the error is a [*PartialError], and the result still has the other keys. A missing key is not a
// failure.
//
// After bad arguments, nothing is sent, and the result is nil. An empty list is a bad argument, and gives [ErrNoKeys].
// The methods of a nil result report no keys, and each position as not executed.
//
// # Iterators
//
// [MGetSeq], [MSetSeq], [MSetAsSeq] and [UnlinkSeq] are for more keys than fit into memory. They send nothing until you
// iterate, and yield the keys in the order of the input. The input runs on your goroutine, up to two windows ahead: see
// [WithWindow]. An empty input yields nothing, and a bad argument yields only an empty key with the error.
//
// If the input pauses, the keys that it has given are sent once the window before them has ended. But your loop gets their results
// only when the input goes on or ends, so the input must not wait for them.
//
// If a key fails, the loop continues. Each window waits again for an unavailable node, so leave the loop or use
// slotmesh.WithMaxWait. Leaving cancels the requests in flight and waits for them. Their writes might have run.
//
// If the context ends or the client is closed, an iterator yields an error for each key that it has taken and not
// finished, and stops.
package batch
