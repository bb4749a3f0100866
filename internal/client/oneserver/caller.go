package oneserver

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/routing"
)

// With ReadOnly, a redis.ClusterClient reads from replicas, but the node client from its MasterForKey or ForEachMaster does not.
// Both send the same bytes on the same connections, so only the call stack tells them apart. A virtual replica would do so too,
// but ForEachShard would then count each key and hear each event twice.
//
// The call stack can mislead. The reads of a redis.ClusterClient can go to masters after its SetCommandInfoResolver, or if a hook
// from its OnNewNode calls `next` in another goroutine. If such a hook reads through MasterForKey, that read can go to a replica.

// KeepNodeClientsAtMasters lets only the calls of a redis.ClusterClient read from replicas or from the cache. An unknown caller
// reads from masters. Call it before the first Write.
func (c *Conn) KeepNodeClientsAtMasters() { c.session.checksCaller = true }

// placeReads returns the context for cmds. It must run in the goroutine that calls Read.
func (s *session) placeReads(ctx context.Context, cmds []redis.Cmder) context.Context {
	watching := s.watch != nil // a value from a replica or the cache may be older than WATCH
	if watching || (s.checksCaller && slices.ContainsFunc(cmds, mayUseReplica) && !calledByClusterClient()) {
		return redis.WithoutCache(routing.WithReadFrom(ctx, routing.ReadMaster))
	}
	return ctx
}

// mayUseReplica is false for the commands that run at a master with every ReadFrom, such as writes.
func mayUseReplica(cmd redis.Cmder) bool {
	info, known := command.LookupArgs(cmd.Args())
	return !known || info.Flags&(command.ReadOnly|command.Keyless) != 0 // behind Sentinels, a replica may answer PING
}

func calledByClusterClient() bool {
	var stack [48]uintptr
	return slices.ContainsFunc(stack[:runtime.Callers(2, stack[:])], isInClusterClient)
}

// inClusterClient caches the results of isInClusterClient, because finding the names takes about as long as unwinding the stack.
// It has at most one entry for each call site of the program.
var inClusterClient sync.Map

func isInClusterClient(pc uintptr) bool {
	if is, ok := inClusterClient.Load(pc); ok {
		return is.(bool)
	}
	is := strings.HasPrefix(runtime.FuncForPC(pc-1).Name(), "github.com/redis/go-redis/v9.(*ClusterClient).process")
	inClusterClient.Store(pc, is)
	return is
}
