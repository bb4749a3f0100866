package bus

import (
	"bytes"
	"errors"
	"io"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

// maxSize is the size limit of a bus packet. It is large enough for a PUBLISH with the longest possible
// channel name and payload.
const maxSize = headerSize + 8 + 1<<30

// ErrFraming means that a connection does not carry bus packets.
var ErrFraming = errors.New("not a packet of the cluster bus: wrong signature or length")

// Read returns the next message. As in Redis, it skips packets with an unknown version or with invalid contents.
func Read(r io.Reader) (*Message, error) {
	for {
		var prefix [prefixSize]byte
		if _, err := io.ReadFull(r, prefix[:]); err != nil {
			return nil, err
		}
		size := int64(order.Uint32(prefix[len(signature):]))
		if string(prefix[:len(signature)]) != signature || size < headerSize || size > maxSize {
			return nil, ErrFraming
		}
		// Grow the buffer as data arrives, so that a bogus length field cannot cause a huge allocation.
		body := bytes.NewBuffer(make([]byte, 0, min(size, 64<<10)+bytes.MinRead))
		if _, err := io.CopyN(body, r, size-prefixSize); err != nil {
			return nil, err
		}
		d := decoder{rest: body.Bytes()}
		if m := d.message(); !d.invalid && len(d.rest) == 0 {
			return m, nil
		}
	}
}

// A decoder reads the fields of a packet. After the end of the packet it returns zeros.
type decoder struct {
	rest    []byte
	invalid bool
}

func (d *decoder) message() *Message {
	m := new(Message)
	entries, extensions := d.header(m)
	switch m.Type {
	case Ping, Pong, Meet:
		for ; entries > 0 && !d.invalid; entries-- {
			m.Gossip = append(m.Gossip, d.gossip())
		}
		for ; extensions > 0 && !d.invalid; extensions-- {
			d.extension(m)
		}
	case Fail:
		m.Subject.ID = d.id()
	case Update:
		m.Subject = Claim{Epoch: d.uint64(), ID: d.id(), Slots: d.slots()}
	case Publish, PublishShard:
		channel, payload := d.uint32(), d.uint32()
		m.Channel, m.Payload = d.take(int(channel)), d.take(int(payload))
	case Module:
		d.rest = nil
	}
	return m
}

func (d *decoder) header(m *Message) (entries, extensions uint16) {
	d.require(d.uint16() == version)
	m.Address.Port, m.Type, entries = d.uint16(), Type(d.uint16()), d.uint16()
	d.require(m.Type <= PublishShard)
	m.CurrentEpoch, m.Sender.Epoch, m.Offset = d.uint64(), d.uint64(), int64(d.uint64())
	m.Sender.ID, m.Sender.Slots, m.MasterID = d.id(), d.slots(), d.text(idSize)
	m.Address.IP, extensions = d.text(ipSize), d.uint16()
	d.take(unusedSize)
	m.Address.BusPort, m.Flags = d.uint16(), Flags(d.uint16())
	last := d.take(4)
	m.Down, m.Paused, m.Forced = last[0] != 0, last[1]&bitPaused != 0, last[1]&bitForced != 0
	if last[1]&bitExtensions == 0 {
		extensions = 0
	}
	return entries, extensions
}

func (d *decoder) gossip() Gossip {
	g := Gossip{ID: d.id(), PingSent: d.uint32(), PongReceived: d.uint32()}
	g.Address, g.Flags = Address{d.text(ipSize), d.uint16(), d.uint16()}, Flags(d.uint16())
	d.take(4)
	return g
}

func (d *decoder) extension(m *Message) {
	size, kind, _ := int(d.uint32()), d.uint16(), d.uint16()
	d.require(size%8 == 0)
	if kind == hostnameExtension {
		m.Hostname = d.text(size - extensionHead)
	} else {
		d.take(size - extensionHead)
	}
}

func (d *decoder) require(valid bool) { d.invalid = d.invalid || !valid }

func (d *decoder) take(n int) (field []byte) {
	if n < 0 || n > len(d.rest) {
		d.invalid = true
		return make([]byte, slotsSize) // return zeros instead; slotsSize is enough, because no fixed-size field is larger
	}
	field, d.rest = d.rest[:n], d.rest[n:]
	return field
}

func (d *decoder) uint16() uint16       { return order.Uint16(d.take(2)) }
func (d *decoder) uint32() uint32       { return order.Uint32(d.take(4)) }
func (d *decoder) uint64() uint64       { return order.Uint64(d.take(8)) }
func (d *decoder) slots() *view.SlotSet { return new(view.SlotSet(d.take(slotsSize))) }

// text reads a name that is padded with zeros. Spaces and line ends in the name are invalid, because they
// would break nodes.conf.
func (d *decoder) text(size int) string {
	field, _, _ := bytes.Cut(d.take(size), []byte{0})
	text := string(field)
	d.require(!strings.ContainsFunc(text, func(c rune) bool { return c <= ' ' || c > '~' || c == ',' }))
	return text
}

func (d *decoder) id() string {
	id := string(d.take(idSize))
	d.require(view.ValidID(id))
	return id
}
