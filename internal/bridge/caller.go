package bridge

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/marks"
	"github.com/slotmesh/slotmesh/routing"
)

// A redis.ClusterClient and the node client from its MasterForKey or ForEachMaster send the same bytes on the same connections,
// but they address different nodes. Only the call stack tells them apart. A virtual replica would do so for reads, but ForEachShard
// would then count each key and hear each event twice.
//
// The call stack can mislead. A redis.ClusterClient counts as OneNode after its SetCommandInfoResolver, or if a hook from its
// OnNewNode calls `next` in another goroutine. If such a hook reads through MasterForKey, that read can go to a replica.

// A Caller is the part of a redis.ClusterClient that sends a command.
type Caller uint8

// These are the callers.
const (
	OneNode      Caller = iota // a node client outside of a loop, as from MasterForKey; also an unknown caller
	EachMaster                 // the node client in the function of ForEachMaster
	EachNode                   // the node client in the function of ForEachShard
	WholeCluster               // the redis.ClusterClient itself
)

// ServeClusterClient says that the outer client is a redis.ClusterClient. If the Backend reads from replicas, the node clients of
// the outer client still read from masters. Call it before the first Write.
func (c *Conn) ServeClusterClient(readsReplicas bool) {
	c.session.hasNodeClients, c.session.checksReads = true, readsReplicas
}

// placeReads returns the context for cmds. It must run in the goroutine that calls Read.
func (s *session) placeReads(ctx context.Context, cmds []redis.Cmder) context.Context {
	watching := s.watch != nil // a value from a replica may be older than WATCH
	if watching || (s.checksReads && slices.ContainsFunc(cmds, mayUseReplica) && FindCaller() != WholeCluster) {
		return routing.WithReadFrom(ctx, routing.ReadMaster)
	}
	return ctx
}

// mayUseReplica is false for the commands that run at a master with every ReadFrom, such as writes.
func mayUseReplica(cmd redis.Cmder) bool {
	info, known := command.LookupArgs(cmd.Args())
	return !known || info.Flags&(command.ReadOnly|command.Keyless) != 0 // behind Sentinels, a replica may answer PING
}

// checkNodeClient returns an error if cmds come from a node client, and would reach other nodes than it has addressed. Otherwise
// it returns their context. It must run in the goroutine that calls Read.
func (s *session) checkNodeClient(ctx context.Context, cmds []redis.Cmder) (context.Context, error) {
	if !s.hasNodeClients || !slices.ContainsFunc(cmds, func(cmd redis.Cmder) bool { return reachOf(cmd) != sameForAll }) {
		return ctx, nil
	}
	from := FindCaller()
	if from == WholeCluster {
		return ctx, nil
	}
	pings := false
	for _, cmd := range cmds {
		reach := reachOf(cmd)
		pings = pings || reach == checksHealth
		misses := (reach == describesOne && s.watch == nil) || (reach == changesAll && from == OneNode) // watched keys name the node
		if misses && s.backend.HasSeveralMasters(ctx) {
			return ctx, fmt.Errorf("%w: %s on a node client is meant for one node: use ForEachMaster", routing.ErrUnsupported, strings.ToUpper(cmd.Name()))
		}
	}
	if from == EachMaster {
		ctx = marks.With(ctx, func(m *marks.Marks) { m.SkipsReplicas = true })
	}
	if pings {
		return ctx, s.backend.PingNodes(ctx, from == EachNode)
	}
	return ctx, nil
}

// A reach says what a command does if its node client stands for all nodes.
type reach uint8

const (
	sameForAll   reach = iota // it has keys, or its reply covers all nodes
	checksHealth              // it proves nothing unless all nodes answer
	describesOne              // the replies of several nodes do not make one reply
	asksAll                   // its reply covers the replicas, unless the loop is over the masters
	changesAll                // it is right only in a loop over the nodes
)

func reachOf(cmd redis.Cmder) reach {
	args := cmd.Args()
	info, known := command.LookupArgs(args)
	if !known {
		return sameForAll
	}
	switch info.Name {
	case "ping":
		return checksHealth
	case "info":
		if len(args) == 1 || slices.ContainsFunc(args[1:], isSectionWithCounts) {
			return describesOne
		}
		return sameForAll
	case "eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro":
		if len(args) > 2 && args[2] == "0" {
			return describesOne
		}
	case "script|load", "wait", "waitaof": // a further copy of a script does no harm, and WAIT follows its writes
		return sameForAll
	}
	switch {
	case info.Request != command.AllShards && info.Request != command.AllNodes:
		return sameForAll
	case !command.OnlyReads(info, args):
		return changesAll
	case info.Request == command.AllNodes:
		return asksAll
	default:
		return sameForAll
	}
}

// isSectionWithCounts is false for the sections of INFO that say what a server is. Libraries read them at their start, and any
// master's fields serve for that. From the other sections, a loop over the nodes would take one master's figures for the sum.
func isSectionWithCounts(section any) bool {
	return !isWord(section, "server") && !isWord(section, "cluster") && !isWord(section, "modules")
}

// FindCaller returns the caller that the innermost method of redis.ClusterClient on the stack stands for.
func FindCaller() Caller {
	var stack [48]uintptr
	for skip := 2; ; skip += len(stack) {
		n := runtime.Callers(skip, stack[:])
		for _, pc := range stack[:n] {
			if from := callerAt(pc); from != OneNode {
				return from
			}
		}
		if n < len(stack) {
			return OneNode
		}
	}
}

// callers caches the results of callerAt, because finding the names takes about as long as unwinding the stack.
// It has at most one entry for each call site of the program.
var callers sync.Map

func callerAt(pc uintptr) Caller {
	if from, ok := callers.Load(pc); ok {
		return from.(Caller)
	}
	from := OneNode
	switch method, ok := strings.CutPrefix(runtime.FuncForPC(pc-1).Name(), "github.com/redis/go-redis/v9.(*ClusterClient)."); {
	case !ok:
	case strings.HasPrefix(method, "process"):
		from = WholeCluster
	case strings.HasPrefix(method, "ForEachMaster"):
		from = EachMaster
	case strings.HasPrefix(method, "ForEachShard"):
		from = EachNode
	}
	callers.Store(pc, from)
	return from
}
