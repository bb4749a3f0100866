package batch

import (
	"fmt"
	"slices"
	"strings"
	"unsafe"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// BytesCodec stores byte slices unchanged. You may modify the slices that it returns.
//
// [MSetAs] sends your slices without allocating copies, so do not change them until it has returned. Then you can reuse them, even
// after a cancellation or before [Outcomes.Retry]. Hooks get copies, which they may keep.
type BytesCodec struct {
	// Alloc returns the memory for a value of n bytes, for example from a pool. The value is the first n bytes of that slice, and
	// has its capacity. If the capacity is less than n, the key fails. By default, each value gets new memory.
	//
	// MGetAs calls Alloc on your goroutine, once for each position that has a value, when that value has arrived. Nothing uses
	// the memory after the call has returned.
	Alloc func(n int) []byte
}

// Encode returns a copy of the value.
func (BytesCodec) Encode(value []byte) (string, error) { return string(value), nil }

// Decode stores a copy of the data.
func (c BytesCodec) Decode(data string, value *[]byte) error {
	if c.Alloc == nil {
		*value = []byte(data)
		return nil
	}
	memory := c.Alloc(len(data))
	if cap(memory) < len(data) {
		return fmt.Errorf("BytesCodec.Alloc has returned room for %d bytes: want %d", cap(memory), len(data))
	}
	*value = append(memory[:0], data...)
	return nil
}

// asBytesCodec does not find a BytesCodec that another codec embeds, because that codec may have methods of its own.
func asBytesCodec(codec any) (c BytesCodec, ok bool) {
	if pointer, ok := codec.(*BytesCodec); ok {
		return *pointer, true
	}
	c, ok = codec.(BytesCodec)
	return c, ok
}

// byteReads implements MGetAs for a BytesCodec. It owns the replies that come straight from a connection, so it can make one the
// caller's value, or recycle it after copying. It only copies what comes from a hook, the cache or a retry.
type byteReads struct {
	codec   BytesCodec
	raw     *Values
	values  *TypedValues[[]byte]
	replies [][]byte // each at the last position whose value in `raw` points into it
}

func (b *byteReads) recycling() conn.Recycling {
	if b.codec.Alloc == nil {
		return conn.RecycleArrays
	}
	return conn.RecycleAll
}

// adopt is like reads.decode, for a reply that nothing else uses.
func (r *reads) adopt(keys []int, reply []byte) bool {
	if !r.decode(keys, reply, true) {
		return false
	}
	if len(reply) >= conn.MinOwnMemory {
		r.bytes.replies[slices.Max(keys)] = reply
	}
	return true
}

// received is Outcomes.received.
func (b *byteReads) received(i int) {
	data, found := b.raw.At(i)
	reply := b.replies[i]
	b.raw.vals[i], b.replies[i] = "", nil
	if found && reply != nil && b.codec.Alloc == nil && resp.Kind(reply[0]) == resp.Bulk {
		b.values.vals[i] = unsafe.Slice(unsafe.StringData(data), len(data))
		b.values.decoded(i, nil)
		return
	}
	if found {
		b.values.decoded(i, b.codec.Decode(data, &b.values.vals[i]))
	}
	conn.Recycle(reply)
}

// borrowingCodec replaces a BytesCodec during one MSetAs. Its strings change with the caller's slices, so whatever can outlive
// the call needs itemWrites.copyValue.
type borrowingCodec struct{ BytesCodec }

func (borrowingCodec) Encode(value []byte) (string, error) {
	return unsafe.String(unsafe.SliceData(value), len(value)), nil
}

// copyValue makes the value at position i independent of the caller's memory.
func (w *itemWrites) copyValue(i int) {
	if w.borrowed != nil && w.borrowed[i] {
		w.items[i].Value, w.borrowed[i] = strings.Clone(w.items[i].Value), false
	}
}

// returnValues ends the use of the caller's memory. Only the failed keys still need their values, for Retry.
func (w *itemWrites) returnValues() {
	for i := range w.borrowed {
		if _, failed := w.results.failed[i]; !failed {
			w.items[i].Value = ""
		}
		w.copyValue(i)
	}
	w.borrowed = nil
}
