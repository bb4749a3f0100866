// Package getcmd creates a go-redis GET command with one allocation instead of three. This matters for the client-side
// cache, where allocations are the largest cost of a hit.
package getcmd

import (
	"context"
	"unsafe"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/resp"
)

// A command holds a GET and its arguments.
type command struct {
	cmd  redis.StringCmd
	args [2]any
	key  string // must not change, because args[1] points to this field
}

func newCommand(key string) *command {
	c := &command{key: key}
	c.args[0], c.args[1] = "get", stringAt(&c.key)
	return c
}

// New returns a new GET command for the key. It does not send the command.
func New(ctx context.Context, key string) *redis.StringCmd {
	c := newCommand(key)
	c.cmd = *redis.NewStringCmd(ctx, c.args[:]...)
	return &c.cmd
}

// Answered returns a GET whose result is a copy of value. The copy is necessary, because StringCmd.Bytes lets the user
// modify the result.
//
// The copy has its own allocation. If it shared one with the command, a user who keeps the result would also keep the
// command and ctx in memory.
func Answered(ctx context.Context, key string, value []byte) *redis.StringCmd {
	c, text := newCommand(key), ""
	// Both assignments are in one statement for speed: the CPU can copy the value while it is still storing the result
	// of NewStringCmd.
	c.cmd, text = *redis.NewStringCmd(ctx, c.args[:]...), resp.CopyText(value)
	c.cmd.SetVal(text)
	return &c.cmd
}

// stringAt returns any(*s) without an allocation. *s must not change afterwards.
//
// A normal conversion copies the string header to the heap, and the interface points to that copy. Here the interface
// points directly to *s.
func stringAt(s *string) any {
	var v any = ""
	(*struct{ _, value unsafe.Pointer })(unsafe.Pointer(&v)).value = unsafe.Pointer(s)
	return v
}
