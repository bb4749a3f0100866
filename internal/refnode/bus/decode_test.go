package bus

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

// The tests in this file cover encoding, decoding and malformed packets. Package bussim tests the protocol, and
// package mixedcluster tests the wire format against real servers.

var idA, idB, idC = strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40)

func samples() (all []*Message) {
	claim, at := Claim{idB, 7, &view.SlotSet{1: 5}}, Address{"127.0.0.1", 7001, 17001}
	for _, m := range []Message{
		{Type: Ping, Hostname: "8.letter", Gossip: []Gossip{{idC, at, 1, 2, flagMaster | flagPFail}}, Paused: true},
		{Type: Pong, MasterID: idA, Down: true},
		{Type: Meet},
		{Type: Fail, Subject: Claim{ID: idC}},
		{Type: Publish, Channel: []byte("channel"), Payload: []byte("text")},
		{Type: VoteRequest, Forced: true},
		{Type: Update, Subject: claim},
		{Type: FailoverStart},
	} {
		m.Sender, m.Address, m.CurrentEpoch, m.Offset = claim, at, 9, 100
		all = append(all, &m)
	}
	return all
}

func TestMessagesSurviveTheWire(t *testing.T) {
	for _, m := range samples() {
		got, err := Read(bytes.NewReader(m.Append(nil)))
		require.NoError(t, err)
		require.Equal(t, m, got)
	}
}

func TestInvalidPacketsAreSkipped(t *testing.T) {
	ping, next := samples()[0], samples()[1]
	for name, at := range map[string]int{
		"version": 9, "type": 13, "gossip count": 15, "sender": 40, "IP": 2168, "extension length": headerSize + gossipSize,
	} {
		packet := ping.Append(nil)
		packet[at] = ' '
		got, err := Read(bytes.NewReader(next.Append(packet)))
		require.NoError(t, err, name)
		require.Equal(t, next, got, name)
	}
}

func TestWrongFramingEndsTheLink(t *testing.T) {
	for input, want := range map[string]error{
		"*1\r\n$4\r\nPING\r\n": ErrFraming, "RCmb\x00\x00\x00\x08": ErrFraming, "RCmb\xff\xff\xff\xff": ErrFraming,
		"RCmb\x10\x00\x00\x00short": io.EOF,
	} {
		_, err := Read(strings.NewReader(input))
		require.ErrorIs(t, err, want)
	}
}

type noData struct{}

func (noData) HasKeys(uint16) bool  { return false }
func (noData) Offset() int64        { return 0 }
func (noData) MasterContact() int64 { return 0 }

// Whatever packets a node receives, it must not crash, and it must still be able to restart from its nodes.conf.
func FuzzReceive(f *testing.F) {
	for pair := range slices.Chunk(samples(), 2) {
		f.Add(pair[1].Append(pair[0].Append(nil)))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		v := view.New(view.Node{ID: idA})
		v.Meet(view.Node{ID: idB, IP: "127.0.0.1", Port: 7001, BusPort: 17001})
		require.NoError(t, v.AddSlots(8))
		m, in := New(v, noData{}, 1, 1e12), bytes.NewReader(input)
		links := []*Link{m.Accept(&Endpoints{"127.0.0.1", "127.0.0.1"}), m.Adopt(idB)}
		for msg, err := Read(in); err == nil; msg, err = Read(in) {
			m.SetTime(m.now + 5000)
			m.Receive(links[msg.Offset&1], msg)
			m.Tick()
			m.Flush(v.TakeChanges())
		}
		_, err := view.ParseConfig(v.ConfigText())
		require.NoError(t, err)
	})
}
