package refnode

import (
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

const noClusterMode = "ERR This instance has cluster support disabled"

// standaloneHandlers take the place of the usual handlers on a node without cluster mode.
var standaloneHandlers = map[string]handler{
	"select":    (*request).selectDatabase,
	"move":      (*request).move,
	"copy":      (*request).copyKey,
	"swapdb":    (*request).swapDatabases,
	"asking":    (*request).refuseClusterCommand,
	"readonly":  (*request).readMode,
	"readwrite": (*request).readMode,
	"replicaof": (*request).refuseRoleChange,
	"slaveof":   (*request).refuseRoleChange,
	"failover":  (*request).refuseRoleChange,
}

// handlerOf returns the handler of a command, or nil if this package has none.
func (n *Node) handlerOf(name string) handler {
	switch {
	case !n.cfg.Standalone:
	case n.cfg.Sentinel != nil && sentinelHandlers[name] != nil:
		return sentinelHandlers[name]
	case strings.HasPrefix(name, "cluster|"):
		return (*request).refuseClusterCommand
	case standaloneHandlers[name] != nil:
		return standaloneHandlers[name]
	}
	return handlers[name]
}

// mode returns the mode that HELLO and INFO report.
func (n *Node) mode() string {
	switch {
	case n.cfg.Sentinel != nil:
		return "sentinel"
	case n.cfg.Standalone:
		return "standalone"
	}
	return "cluster"
}

func (r *request) refuseClusterCommand() { r.fail(noClusterMode) }

func (r *request) refuseRoleChange() {
	r.fail("ERR " + title(r.spec) + " is not supported by clustertest: call Promote")
}

// readMode runs READONLY and READWRITE. Valkey accepts them without cluster mode.
func (r *request) readMode() {
	if r.node.cfg.Version.Kind == dialect.KindRedis {
		r.refuseClusterCommand()
		return
	}
	r.setFlag(&r.session.readonly, r.spec.Name == "readonly")
}
