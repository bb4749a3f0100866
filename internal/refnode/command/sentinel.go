package command

import (
	"slices"

	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

// sharedWithSentinel lists the commands of a server that a Sentinel has too.
var sharedWithSentinel = []string{
	"acl", "auth", "client", "command", "hello", "info", "ping", "psubscribe", "publish", "punsubscribe", "role",
	"shutdown", "subscribe", "unsubscribe",
}

// sentinelArities has the subcommands of SENTINEL.
var sentinelArities = map[string]int{
	"ckquorum": 3, "config": -3, "debug": -2, "failover": 3, "flushconfig": 2, "get-master-addr-by-name": 3, "help": 2,
	"info-cache": -3, "is-master-down-by-addr": 6, "master": 3, "masters": 2, "monitor": 6, "myid": 2,
	"pending-scripts": 2, "remove": 3, "replicas": 3, "reset": 3, "sentinels": 3, "set": -5, "simulate-failure": -3,
	"slaves": 3,
}

// ForSentinel builds the command table of a Sentinel.
func ForSentinel(v dialect.Version) *Table {
	const categories = "admin slow dangerous"
	sentinel := Spec{Name: "sentinel", Arity: -2, Flags: Admin, Categories: categories}
	for name, arity := range sentinelArities {
		sub := Spec{Name: "sentinel|" + name, Arity: arity, Flags: Admin, Categories: categories}
		sentinel.Subcommands = withSpec(sentinel.Subcommands, sub)
	}
	specs := slices.DeleteFunc(specsOf(v), func(s Spec) bool { return !slices.Contains(sharedWithSentinel, s.Name) })
	return newTable(v, withSpec(specs, sentinel))
}
