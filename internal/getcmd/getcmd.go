// Package getcmd creates the GET command of go-redis in one allocation. go-redis makes three. Allocations are the
// largest cost of a hit of the client-side cache.
package getcmd

import (
	"context"
	"unsafe"

	"github.com/redis/go-redis/v9"
)

// A command holds a GET and its arguments.
type command struct {
	cmd  redis.StringCmd
	args [2]any
	key  string // args[1] points here, so it must not change
}

// New returns a GET that has not run yet.
func New(ctx context.Context, key string) *redis.StringCmd {
	c := new(command)
	cmd := redis.NewStringCmd(ctx, c.args[:]...)
	c.key, c.args[0], c.args[1] = key, "get", stringAt(&c.key)
	c.cmd = *cmd
	return &c.cmd
}

// stringAt returns any(*s) without an allocation. *s must not change afterwards.
//
// An interface value consists of a type and a pointer to the value. The usual conversion allocates a copy of the
// string's header for this pointer.
func stringAt(s *string) any {
	var v any = ""
	(*struct{ _, value unsafe.Pointer })(unsafe.Pointer(&v)).value = unsafe.Pointer(s)
	return v
}
