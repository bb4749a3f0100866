//go:build integration

package engine

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

func TestLongCommandsOfAClosedNodeEndWithoutAChange(t *testing.T) {
	e, closed := New(), make(chan struct{})
	e.Closed = closed
	run := func(line string) string {
		args := bytes.Fields([]byte(line))
		reply, _ := e.Exec(nil, Call{Name: string(args[0]), Args: args, Proto: resp.RESP2})
		return string(reply)
	}
	run("sadd s 1 2")
	run("set k text")
	before := e.Digest()
	close(closed)
	for _, line := range []string{
		"sort s store k", "sunionstore k s", "sinterstore k s", "sdiffstore k s", "zunionstore k 1 s", "bitop not k k", "keys *",
	} {
		require.Equal(t, "-ERR the node is closed\r\n", run(line), line)
		require.Equal(t, before, e.Digest(), line)
	}
}
