package rdb

import (
	"encoding/binary"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/decimal"
	"github.com/slotmesh/slotmesh/internal/shared/stream"
)

const rawIDSize = 16

// stream reads a stream. The type byte typ selects the version of the format.
func (r *reader) stream(typ byte) *stream.Stream {
	s := &stream.Stream{}
	for n := r.count(rawIDSize); n > 0 && r.err == nil; n-- {
		r.block(s)
	}
	length, lastID := r.length(), r.id()
	if length != uint64(s.Length) || (lastID != stream.MaxID && s.Range(lastID.Next(), stream.MaxID, 1) != nil) {
		r.fail("the length or the last ID of a stream does not match its entries")
	}
	s.SetLastID(lastID)
	s.Added = s.Length
	if typ >= typeStream2 {
		r.id() // skip the stream's first ID, which can be derived from the entries
		s.MaxDeletedID, s.Added = r.id(), int64(r.length())
	}
	for n := r.count(1); n > 0 && r.err == nil; n-- {
		if !s.AddGroup(r.group(s, typ)) {
			r.fail("duplicate consumer group")
		}
	}
	if typ >= fileStream4 {
		r.skipProducers()
	}
	return s
}

// skipProducers is like [fileInput.skipProducers].
func (r *reader) skipProducers() {
	r.length()
	r.length()
	for range r.count(2) {
		r.bytes()
		for range r.count(3) {
			r.bytes()
			r.id()
		}
	}
	r.length()
	r.length()
}

func (r *reader) id() stream.ID { return stream.ID{Millis: r.length(), Seq: r.length()} }

func (r *reader) rawID(b []byte) stream.ID {
	if len(b) != rawIDSize {
		r.fail("stream ID of %d bytes", len(b))
		return stream.ID{}
	}
	return stream.ID{Millis: binary.BigEndian.Uint64(b), Seq: binary.BigEndian.Uint64(b[8:])}
}

// block reads one block and appends it to s. See blockItems for the layout.
func (r *reader) block(s *stream.Stream) {
	base := r.rawID(r.bytes())
	in := blockReader{r, r.decodeInner(r.bytes(), nil, (*reader).listpack)}
	live, deleted := in.number(), in.number()
	fields := in.take(in.number())
	in.number() // skip the 0 that ends the header
	b := &stream.Block{}
	for len(in.items) > 0 && r.err == nil {
		e := in.entry(base, fields)
		if len(e.Pairs) == 0 || !s.LastID.Before(e.ID) {
			r.fail("stream entry %v is empty or out of order", e.ID)
		}
		s.Bytes += b.Append(e)
		s.LastID = e.ID
	}
	if len(b.Entries) == 0 || b.Live() != live || int64(len(b.Entries)) != live+deleted {
		r.fail("wrong number of stream entries")
		return
	}
	s.Blocks, s.Length = append(s.Blocks, b), s.Length+live
}

// A blockReader reads the items of a block. It stores its errors in the reader of the whole payload.
type blockReader struct {
	payload *reader
	items   []string
}

func (b *blockReader) take(n int64) (items []string) {
	if n < 0 || n > int64(len(b.items)) {
		b.payload.fail("stream block is too short")
		return nil
	}
	items, b.items = b.items[:n:n], b.items[n:]
	return items
}

func (b *blockReader) number() int64 {
	n, ok := decimal.Parse(strings.Join(b.take(1), ""))
	if !ok {
		b.payload.fail("stream block has text in place of a number")
	}
	return n
}

func (b *blockReader) entry(base stream.ID, fields []string) (e stream.Entry) {
	flags := b.number()
	e.Deleted = flags&entryDeleted != 0
	e.ID = stream.ID{Millis: base.Millis + uint64(b.number()), Seq: base.Seq + uint64(b.number())}
	if flags&entrySameFields == 0 {
		e.Pairs = b.take(2 * b.number())
	} else {
		for i, value := range b.take(int64(len(fields))) {
			e.Pairs = append(e.Pairs, fields[i], value)
		}
	}
	b.number() // skip the entry's item count, which is only needed to read the listpack backwards
	return e
}

func (r *reader) group(s *stream.Stream, typ byte) *stream.Group {
	g := &stream.Group{Name: r.str(), LastID: r.id()}
	g.EntriesRead = s.CountUpTo(g.LastID)
	if typ >= typeStream2 {
		g.EntriesRead = int64(r.length())
	}
	unowned := map[stream.ID]bool{}
	for range r.count(rawIDSize) {
		p := stream.Pending{ID: r.rawID(r.take(rawIDSize)), DeliveredAt: r.int(8), Deliveries: int64(r.length())}
		g.PutPending(p)
		unowned[p.ID] = true
	}
	for range r.count(1) {
		r.consumer(g, typ, unowned)
	}
	if typ >= fileStream5 && r.length() > 0 {
		r.err, r.rest = errReleased, nil
	}
	if len(unowned) > 0 {
		r.fail("pending entry without a consumer")
	}
	return g
}

func (r *reader) consumer(g *stream.Group, typ byte, unowned map[stream.ID]bool) {
	c, created := g.Join(r.str(), r.int(8))
	if !created {
		r.fail("duplicate consumer")
	}
	c.ActiveAt = c.SeenAt
	if typ >= typeStream3 {
		c.ActiveAt = r.int(8)
	}
	for range r.count(rawIDSize) {
		id := r.rawID(r.take(rawIDSize))
		if !unowned[id] {
			r.fail("entry %v of a consumer is not pending in its group", id)
			return
		}
		delete(unowned, id)
		g.FindPending(id).Consumer = c.Name
	}
}
