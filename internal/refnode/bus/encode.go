package bus

import (
	"encoding/binary"

	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

const (
	signature = "RCmb"
	version   = 1

	hostnameExtension = 0
)

// These are sizes in the wire format, in bytes.
const (
	prefixSize    = 8 // signature and total length
	headerSize    = 2256
	gossipSize    = 104
	extensionHead = 8
	idSize        = 40
	ipSize        = 46
	slotsSize     = len(view.SlotSet{})
	unusedSize    = 32 // header bytes that embedded nodes do not use: the reserved bytes and the second client port
)

// These are the bits of the first byte of the message flags.
const (
	bitPaused byte = 1 << iota
	bitForced
	bitExtensions
)

var order = binary.BigEndian

// Size returns the length of the encoded message in bytes.
func (m *Message) Size() int {
	switch m.Type {
	case Ping, Pong, Meet:
		return headerSize + len(m.Gossip)*gossipSize + m.extensionSize()
	case Fail:
		return headerSize + idSize
	case Update:
		return headerSize + 8 + idSize + slotsSize
	case Publish, PublishShard:
		return headerSize + 8 + len(m.Channel) + len(m.Payload)
	default:
		return headerSize
	}
}

// extensionSize returns the encoded size of the hostname extension. The hostname is followed by at least
// one zero byte, and the size is padded to a multiple of 8.
func (m *Message) extensionSize() int {
	if m.Hostname == "" {
		return 0
	}
	return extensionHead + (len(m.Hostname)+8)&^7
}

// Append appends the message in the wire format of Redis.
func (m *Message) Append(b []byte) []byte {
	b = m.appendHeader(b)
	switch m.Type {
	case Ping, Pong, Meet:
		for i := range m.Gossip {
			b = m.Gossip[i].append(b)
		}
		if size := m.extensionSize(); size > 0 {
			b = appendShorts(order.AppendUint32(b, uint32(size)), hostnameExtension, 0)
			b = appendPadded(b, m.Hostname, size-extensionHead)
		}
	case Fail:
		b = appendPadded(b, m.Subject.ID, idSize)
	case Update:
		b = appendPadded(order.AppendUint64(b, m.Subject.Epoch), m.Subject.ID, idSize)
		b = append(b, m.Subject.Slots[:]...)
	case Publish, PublishShard:
		b = order.AppendUint32(b, uint32(len(m.Channel)))
		b = order.AppendUint32(b, uint32(len(m.Payload)))
		b = append(append(b, m.Channel...), m.Payload...)
	}
	return b
}

func (m *Message) appendHeader(b []byte) []byte {
	extensions := uint16(min(len(m.Hostname), 1))
	b = order.AppendUint32(append(b, signature...), uint32(m.Size()))
	b = appendShorts(b, version, m.Address.Port, uint16(m.Type), uint16(len(m.Gossip)))
	b = order.AppendUint64(b, m.CurrentEpoch)
	b = order.AppendUint64(b, m.Sender.Epoch)
	b = order.AppendUint64(b, uint64(m.Offset))
	b = appendPadded(b, m.Sender.ID, idSize)
	b = append(b, m.Sender.Slots[:]...)
	b = appendPadded(b, m.MasterID, idSize)
	b = appendPadded(b, m.Address.IP, ipSize)
	b = appendPadded(appendShorts(b, extensions), "", unusedSize)
	b = appendShorts(b, m.Address.BusPort, uint16(m.Flags))
	bits := bitIf(m.Paused, bitPaused) | bitIf(m.Forced, bitForced) | bitIf(extensions > 0, bitExtensions)
	return append(b, bitIf(m.Down, byte(1)), bits, 0, 0)
}

func (g *Gossip) append(b []byte) []byte {
	b = appendPadded(b, g.ID, idSize)
	b = order.AppendUint32(order.AppendUint32(b, g.PingSent), g.PongReceived)
	b = appendPadded(b, g.Address.IP, ipSize)
	return appendShorts(b, g.Address.Port, g.Address.BusPort, uint16(g.Flags), 0, 0)
}

func appendShorts(b []byte, values ...uint16) []byte {
	for _, v := range values {
		b = order.AppendUint16(b, v)
	}
	return b
}

// appendPadded appends exactly `size` bytes: the text, and then zeros.
func appendPadded(b []byte, text string, size int) []byte {
	b = append(b, make([]byte, size)...)
	copy(b[len(b)-size:], text)
	return b
}
