//go:build !linux

package proxy

import (
	"bytes"
	"errors"
	"io"
	"net"
	"time"
)

// A Proxy delays the requests to all nodes of a cluster, and passes the replies on at once. It is only as accurate as
// Go's timers are on this system.
type Proxy struct {
	Addrs     map[string]string // node address -> proxy address
	delay     delay
	listeners []net.Listener
}

// Start starts a proxy for the nodes.
func Start(nodes []string) (*Proxy, error) {
	p := &Proxy{Addrs: map[string]string{}}
	for _, node := range nodes {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, errors.Join(err, p.Close())
		}
		p.Addrs[node], p.listeners = listener.Addr().String(), append(p.listeners, listener)
		go func() {
			for {
				client, err := listener.Accept()
				if err != nil {
					return
				}
				go p.serve(client, node)
			}
		}()
	}
	return p, nil
}

// Close stops accepting connections.
func (p *Proxy) Close() (err error) {
	for _, listener := range p.listeners {
		err = errors.Join(err, listener.Close())
	}
	return err
}

func (p *Proxy) serve(client net.Conn, addr string) {
	defer client.Close()
	node, err := net.DialTimeout("tcp", addr, time.Minute)
	if err != nil {
		return // the client sees that its connection is closed, and reports the error
	}
	go func() {
		defer node.Close()
		p.copyDelayed(node, client)
	}()
	_, _ = io.Copy(client, node)
}

// copyDelayed copies data until a read fails, and delays each byte by p.delay. It continues to read while
// earlier bytes wait to be written, so the delays do not add up.
func (p *Proxy) copyDelayed(to io.Writer, from io.Reader) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 256)
	go func() {
		defer close(packets)
		for buf := make([]byte, 64<<10); ; {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			packets <- packet{bytes.Clone(buf[:n]), p.delay.due(time.Now())}
		}
	}()
	for next := range packets {
		time.Sleep(time.Until(next.due))
		_, _ = to.Write(next.data) // the error can be ignored: serve notices a broken connection when it reads
	}
}
