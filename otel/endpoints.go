package slotmeshotel

import (
	"context"
	"runtime"
	"strconv"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"
	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/routing"
	"github.com/slotmesh/slotmesh/slotmap"
)

// An answerer collects the nodes that have run the calls of one span. These calls may run at the same time.
type answerer struct {
	mu    sync.Mutex
	addr  string // "" if there were several nodes
	found bool
}

type answererKey struct{}

// noteAnswer is the function that the router calls with the address of the node that has run a call.
func noteAnswer(ctx context.Context, addr string) {
	a, ok := ctx.Value(answererKey{}).(*answerer)
	if !ok {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.found && a.addr != addr {
		addr = ""
	}
	a.addr, a.found = addr, true
}

// only returns the one node that has answered, or "".
func (a *answerer) only() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.addr
}

// masterOf returns the address of the master that serves all keys of cmds, or "" if there is no such master.
func masterOf(slots *slotmap.Map, cmds []redis.Cmder) (addr string) {
	switch shards := slots.Shards(); len(shards) {
	case 0:
		return ""
	case 1:
		return shards[0].Master.Addr
	}
	for _, cmd := range cmds {
		args := cmd.Args()
		keys, err := routing.Keys(args)
		if err != nil {
			return ""
		}
		for _, i := range keys {
			var master string
			switch key := args[i].(type) {
			case string:
				master = slots.Master(hashtag.Slot(key))
			case []byte:
				master = slots.Master(hashtag.Slot(string(key)))
			}
			if master == "" || (addr != "" && addr != master) {
				return ""
			}
			addr = master
		}
	}
	return addr
}

// databaseAttrs returns the attribute db.namespace.
func databaseAttrs(client *slotmesh.Client) []attribute.KeyValue {
	return []attribute.KeyValue{semconv.DBNamespace(strconv.Itoa(client.DB()))}
}

// callerAttrs describes the innermost function on the stack that belongs to neither this project nor go-redis.
func callerAttrs() []attribute.KeyValue {
	var stack [32]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(2, stack[:])])
	for more := true; more; {
		var f runtime.Frame
		if f, more = frames.Next(); !inClient(f.Function) {
			return []attribute.KeyValue{semconv.CodeFunctionName(f.Function), semconv.CodeFilePath(f.File), semconv.CodeLineNumber(f.Line)}
		}
	}
	return nil
}

// inClient reports whether a function can be on the stack between a caller and a hook.
func inClient(function string) bool {
	const module = "github.com/slotmesh/slotmesh"
	for _, prefix := range []string{
		module + ".", module + "/batch.", module + "/routing.", module + "/internal/", module + "/otel.", module + "/otel/redisotel.",
		"github.com/redis/go-redis/", "runtime.",
	} {
		if strings.HasPrefix(function, prefix) {
			return true
		}
	}
	return false
}
