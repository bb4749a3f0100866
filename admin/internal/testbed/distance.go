package testbed

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// A Bus has a relay in front of the bus port of each real server, so that it can delay the messages of one node.
type Bus struct {
	oneWay  time.Duration
	distant atomic.Value // the ID of a node
}

// SetDistant delays all messages from and to the node with this ID, and no longer those of another node.
func (bus *Bus) SetDistant(id string) { bus.distant.Store(id) }

// RelayBus makes real servers talk to each other through a Bus. Call it before they meet.
func (b *Bed) RelayBus(oneWay time.Duration) *Bus {
	bus := &Bus{oneWay: oneWay}
	for _, addr := range b.Spares {
		_, self, err := survey.ParseView(fmt.Sprint(b.Do(addr, "CLUSTER", "NODES")))
		require.NoError(b, err)
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(b, err)
		b.Cleanup(func() { _ = listener.Close() })
		go func() {
			for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
				go bus.relay(near, self)
			}
		}()
		b.Do(addr, "CONFIG", "SET", "cluster-announce-bus-port", listener.Addr().(*net.TCPAddr).Port)
	}
	return bus
}

// relay serves one link, until either node closes it.
func (bus *Bus) relay(near net.Conn, to *survey.Entry) {
	defer near.Close()
	far, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", to.BusPort))
	if err != nil {
		return
	}
	defer far.Close()
	const senderStart, senderEnd = 40, 80 // the place of the ID in the header of a message
	in := bufio.NewReader(near)
	header, err := in.Peek(senderEnd)
	if err != nil {
		return
	}
	sender := string(header[senderStart:])
	delay := func() time.Duration {
		if id := bus.distant.Load(); id == sender || id == to.ID {
			return bus.oneWay
		}
		return 0
	}
	go func() { copyLate(near, far, delay); _ = near.Close() }()
	copyLate(far, in, delay)
}

func copyLate(to io.Writer, from io.Reader, delay func() time.Duration) {
	type packet struct {
		data []byte
		due  time.Time
	}
	queue := make(chan packet, 1024)
	go func() {
		defer close(queue)
		buffer := make([]byte, 32<<10)
		for n, err := from.Read(buffer); err == nil; n, err = from.Read(buffer) {
			queue <- packet{bytes.Clone(buffer[:n]), time.Now().Add(delay())}
		}
	}()
	for p := range queue {
		time.Sleep(time.Until(p.due))
		_, _ = to.Write(p.data) // the reader of the other direction notices a closed link
	}
}
