//go:build integration

package cost

import (
	"bufio"
	"fmt"
	"maps"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
)

// startNodes starts three masters that answer by the name of a command alone. An embedded node would cost more than the client.
func startNodes(t *testing.T) (addrs []string) {
	const masters = 3
	var listeners []net.Listener
	slots := fmt.Sprintf("*%d\r\n", masters)
	for i := range masters {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
		listeners, addrs = append(listeners, l), append(addrs, l.Addr().String())
		slots += fmt.Sprintf("*3\r\n:%d\r\n:%d\r\n*3\r\n$9\r\n127.0.0.1\r\n:%d\r\n$40\r\n%040d\r\n",
			hashtag.Slots*i/masters, hashtag.Slots*(i+1)/masters-1, l.Addr().(*net.TCPAddr).Port, i)
	}
	for i, l := range listeners {
		replies := map[string]string{
			"get": fmt.Sprintf("$%d\r\n%s\r\n", len(value), value), "set": "+OK\r\n", "pttl": ":-1\r\n", "ping": "+PONG\r\n",
			"client": "+OK\r\n", "hello": "%2\r\n$5\r\nproto\r\n:3\r\n$4\r\nrole\r\n$6\r\nmaster\r\n",
			"blpop": fmt.Sprintf("*2\r\n$1\r\nq\r\n$%d\r\n%s\r\n", len(value), value), "slots": slots, "myid": fmt.Sprintf("$40\r\n%040d\r\n", i),
		}
		for name, reply := range maps.Clone(replies) {
			replies[strings.ToUpper(name)] = reply
		}
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				go serve(c, replies)
			}
		}()
	}
	return addrs
}

// serve answers with the reply for the first word of a request that has one. No argument may contain a line break.
func serve(c net.Conn, replies map[string]string) {
	defer c.Close()
	in, out := bufio.NewReaderSize(c, 1<<18), bufio.NewWriterSize(c, 1<<18)
	for {
		header, err := in.ReadSlice('\n')
		if err != nil {
			return
		}
		words := 0
		for _, digit := range header[1 : len(header)-2] {
			words = 10*words + int(digit-'0')
		}
		reply := ""
		for range words {
			_, _ = in.ReadSlice('\n') // the length
			word, err := in.ReadSlice('\n')
			if err != nil {
				return
			}
			if reply == "" {
				reply = replies[string(word[:len(word)-2])]
			}
		}
		if reply == "" {
			reply = "-ERR unknown command\r\n"
		}
		_, _ = out.WriteString(reply)
		if in.Buffered() == 0 {
			_ = out.Flush()
		}
	}
}
