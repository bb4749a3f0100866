// Package newcmd creates the go-redis commands for GET and SET with one allocation instead of three. Allocations are
// the largest cost of a hit in the client-side cache, and a tenth of the cost of a small command.
package newcmd

import (
	"context"
	"time"
	"unsafe"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/resp"
)

// A getCommand holds a GET and its arguments.
type getCommand struct {
	cmd  redis.StringCmd
	args [2]any
	key  string // must not change, because args[1] points to this field
}

func newGet(key string) *getCommand {
	c := &getCommand{key: key}
	c.args[0], c.args[1] = "get", stringAt(&c.key)
	return c
}

// Get returns a new GET command for the key. It does not send the command.
func Get(ctx context.Context, key string) *redis.StringCmd {
	c := newGet(key)
	c.cmd = *redis.NewStringCmd(ctx, c.args[:]...)
	return &c.cmd
}

// AnsweredGet returns a GET whose result is a copy of value. The copy is necessary, because StringCmd.Bytes lets the user
// modify the result.
//
// The copy has its own allocation. If it shared one with the command, a user who keeps the result would also keep the
// command and ctx in memory.
func AnsweredGet(ctx context.Context, key string, value []byte) *redis.StringCmd {
	c, text := newGet(key), ""
	// Both assignments are in one statement for speed: the CPU can copy the value while it is still storing the result
	// of NewStringCmd.
	c.cmd, text = *redis.NewStringCmd(ctx, c.args[:]...), resp.CopyText(value)
	c.cmd.SetVal(text)
	return &c.cmd
}

// A setCommand holds a SET and its arguments.
type setCommand struct {
	cmd  redis.StatusCmd
	args [5]any
	key  string // must not change, because args[1] points to this field
}

// Set returns a new SET command, with the arguments that the method Set of go-redis uses. It does not send the
// command. The expiration must be 0, or at least a millisecond.
func Set(ctx context.Context, key string, value any, expiration time.Duration) *redis.StatusCmd {
	c := &setCommand{key: key}
	c.args[0], c.args[1], c.args[2] = "set", stringAt(&c.key), value
	args := c.args[:]
	switch {
	case expiration == 0:
		args = args[:3]
	case expiration%time.Second == 0:
		args[3], args[4] = "ex", int64(expiration/time.Second)
	default:
		args[3], args[4] = "px", expiration.Milliseconds()
	}
	c.cmd = *redis.NewStatusCmd(ctx, args...)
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
