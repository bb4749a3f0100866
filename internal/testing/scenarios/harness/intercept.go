//go:build integration

package harness

import (
	"io"
	"net"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// Intercept lets the given function answer the requests on new connections, one request at a time. The function
// returns either the reply, or "" to pass the request on to the node.
//
// Intercepted connections have no buffer: a Write blocks until the previous request has been answered.
func (n *Network) Intercept(answer func(addr string, args []string) (reply string)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.answer = answer
}

// intercept returns a connection for the client to use instead of `node`. Each request on that connection is passed to
// the function `answer`, which returns the reply. If `answer` returns "", the request is forwarded to the node.
func intercept(node net.Conn, answer func(args []string) string) net.Conn {
	ours, theirs := net.Pipe()
	go func() {
		defer node.Close()
		defer theirs.Close()
		requests := resp.NewReader(theirs)
		for {
			args, ok, err := requests.Next()
			if err != nil {
				return
			}
			if !ok {
				if requests.Fill() != nil {
					return
				}
				continue
			}
			reply := answer(texts(args))
			if reply == "" {
				if reply, err = forward(node, args); err != nil {
					return
				}
			}
			if _, err := io.WriteString(theirs, reply); err != nil {
				return
			}
		}
	}()
	return ours
}

func texts(args [][]byte) []string {
	list := make([]string, len(args))
	for i, arg := range args {
		list[i] = string(arg)
	}
	return list
}

// forward sends a request to a node and returns the unchanged reply.
func forward(node net.Conn, args [][]byte) (reply string, err error) {
	list := make([]any, len(args))
	for i, arg := range args {
		list[i] = arg
	}
	request, err := resp.AppendRequest(nil, list)
	if err != nil {
		return "", err
	}
	if _, err := node.Write(request); err != nil {
		return "", err
	}
	var scanner resp.Scanner
	var all []byte
	buf := make([]byte, 32<<10)
	for {
		n, err := node.Read(buf)
		all = append(all, buf[:n]...)
		if _, complete, scanErr := scanner.Scan(buf[:n]); complete || scanErr != nil {
			return string(all), scanErr
		}
		if err != nil {
			return "", err
		}
	}
}
