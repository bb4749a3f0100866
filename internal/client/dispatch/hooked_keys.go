package dispatch

import (
	"context"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
)

// HookedKeys learns what the hooks make of the keys of GET, MGET and DEL. A hook can derive a prefix from the context, so the same
// key of two callers need not be the same key in Redis.
type HookedKeys struct {
	mu    sync.Mutex
	calls []*HookedCall
}

// FollowKeys returns a context whose commands are reported to the HookedKeys.
func FollowKeys(ctx context.Context) (context.Context, *HookedKeys) {
	k := new(HookedKeys)
	return with(ctx, k), k
}

func (k *HookedKeys) add(c *HookedCall) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.calls = append(k.calls, c)
}

// Sent maps each key to the key that has passed the last hook. It lacks a key that a hook has refused or answered itself,
// or has sent in a way that hides its origin. A changed key is a copy, which may outlive the call.
func (k *HookedKeys) Sent() map[string]string {
	k.mu.Lock()
	defer k.mu.Unlock()
	names := make(map[string]string)
	for _, c := range k.calls {
		c.mu.Lock()
		for i, sent := range c.sent {
			if sent != c.given[i] {
				sent = strings.Clone(sent)
			}
			names[c.given[i]] = sent
		}
		c.mu.Unlock()
	}
	return names
}

func keysOf(cmds []redis.Cmder) []string {
	n := 0
	for _, cmd := range cmds {
		n += len(cmd.Args())
	}
	keys := make([]string, 0, n)
	for _, cmd := range cmds {
		args := cmd.Args()
		for _, arg := range args[min(1, len(args)):] {
			key, _ := command.ArgText(arg) // the router refuses an argument that has no text
			keys = append(keys, key)
		}
	}
	return keys
}
