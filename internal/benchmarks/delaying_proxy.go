package main

import (
	"bytes"
	"io"
	"net"
	"time"
)

// proxyDelay is the minimum time that the proxy adds to a round trip. The proxy delays only the requests. It cannot
// delay requests and replies by half a millisecond each, because an idle Go program cannot sleep for less than a
// millisecond.
const proxyDelay = time.Millisecond

// startDelayingProxy starts a proxy for the node at addr. The proxy accepts connections until the listener is
// closed. It runs outside the worker processes, so it does not add to the measured processor time of a client.
func startDelayingProxy(addr string) (net.Listener, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go serveDelayed(client, addr)
		}
	}()
	return listener, nil
}

func serveDelayed(client net.Conn, addr string) {
	defer client.Close()
	node, err := net.DialTimeout("tcp", addr, time.Minute)
	if err != nil {
		return // the client sees that its connection is closed, and reports the error
	}
	go func() {
		defer node.Close()
		copyDelayed(node, client)
	}()
	_, _ = io.Copy(client, node)
}

// copyDelayed copies data until a read fails, and delays each byte by proxyDelay. It continues to read while
// earlier bytes wait to be written, so the delays do not add up.
func copyDelayed(to io.Writer, from io.Reader) {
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
			packets <- packet{bytes.Clone(buf[:n]), time.Now().Add(proxyDelay)}
		}
	}()
	for p := range packets {
		time.Sleep(time.Until(p.due))
		_, _ = to.Write(p.data) // the error can be ignored: serveDelayed notices a broken connection when it reads
	}
}
