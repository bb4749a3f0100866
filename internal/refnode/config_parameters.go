package refnode

import (
	"math"
	"slices"

	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

// A parameter is a configuration parameter of Redis, which clients use with CONFIG GET and
// CONFIG SET.
type parameter struct {
	name      string
	alias     string    // older name; CONFIG still accepts it
	validate  validator // nil if CONFIG SET cannot change the parameter
	initial   string    // default value; not used if the field `load` is set
	fixed     bool      // Redis can change this parameter, but this node accepts only the current value
	secret    bool      // CONFIG GET and SLOWLOG do not show the value
	hidden    bool      // CONFIG GET needs the exact name; no pattern matches it
	protected bool      // CONFIG SET refuses to change the parameter, because enable-protected-configs is off

	load  func(*Node) string
	store func(n *Node, value string)
}

// parameters lists the CONFIG parameters that affect the cluster or need special handling. The rest are in
// plainParameters.
var parameters = []parameter{
	{name: "appendonly", initial: "no", validate: yesNo},
	{name: "bind", validate: anyText, fixed: true, load: func(n *Node) string { host, _ := splitAddr(n.addr); return host }},
	{name: "busy-reply-threshold", alias: "lua-time-limit", initial: "5000", validate: integer(0, math.MaxInt64)},
	viewFlag("cluster-allow-pubsubshard-when-down", func(s *view.Settings) *bool { return &s.AllowPubSubShardWhenDown }),
	viewFlag("cluster-allow-reads-when-down", func(s *view.Settings) *bool { return &s.AllowReadsWhenDown }),
	viewFlag("cluster-allow-replica-migration", func(s *view.Settings) *bool { return &s.AllowReplicaMigration }),
	{
		name: "cluster-announce-hostname", validate: hostname,
		load:  func(n *Node) string { return n.view.Myself().Hostname },
		store: func(n *Node, value string) { n.view.Myself().Hostname = value },
	},
	{name: "cluster-enabled", load: func(n *Node) string { return yesOrNo(!n.cfg.Standalone) }},
	{name: "cluster-link-sendbuf-limit", initial: "0", validate: memory(0)},
	{name: "cluster-migration-barrier", initial: "1", validate: integer(0, math.MaxInt32)},
	{name: "cluster-node-timeout", initial: "15000", validate: integer(0, math.MaxInt64)},
	{
		name: "cluster-preferred-endpoint-type", validate: oneOf("ip", "hostname", "unknown-endpoint"),
		load:  func(n *Node) string { return n.view.Settings().Endpoint.String() },
		store: storeEndpoint,
	},
	{
		name: "cluster-replica-no-failover", alias: "cluster-slave-no-failover", validate: yesNo,
		load:  func(n *Node) string { return yesOrNo(n.view.Myself().NoFailover) },
		store: func(n *Node, value string) { n.view.Myself().NoFailover = value == "yes" },
	},
	{
		name: "cluster-replica-validity-factor", alias: "cluster-slave-validity-factor",
		initial: "10", validate: integer(0, math.MaxInt32),
	},
	viewFlag("cluster-require-full-coverage", func(s *view.Settings) *bool { return &s.RequireFullCoverage }),
	{name: "client-output-buffer-limit", validate: checkOutputLimits, load: shownOutputLimits, store: storeOutputLimits},
	{name: "databases", initial: "16"},
	{name: "maxclients", initial: "10000", validate: integer(1, math.MaxUint32)},
	{name: "maxmemory", initial: "0", validate: memory(0)},
	{
		name: "maxmemory-policy", initial: "noeviction",
		validate: oneOf("volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl",
			"allkeys-lru", "allkeys-lfu", "allkeys-random", "noeviction"),
	},
	{
		name: "notify-keyspace-events", validate: eventClasses,
		load: shownEventClasses, store: func(n *Node, value string) { n.settings.events = value },
	},
	{name: "port", validate: integer(0, math.MaxUint16), fixed: true, load: func(n *Node) string { _, port := splitAddr(n.addr); return port }},
	{name: "proto-max-bulk-len", initial: "536870912", validate: memory(1 << 20)},
	{
		name: "repl-ping-replica-period", alias: "repl-ping-slave-period",
		initial: "10", validate: integer(1, math.MaxInt32),
	},
	{name: "repl-timeout", initial: "60", validate: integer(1, math.MaxInt32)},
	{name: "replica-read-only", alias: "slave-read-only", initial: "yes", validate: yesNo, fixed: true},
	{name: "requirepass", validate: anyText, secret: true, store: func(n *Node, value string) { n.users.RequirePassword(value) }},
	{name: "save", validate: savePoints},
	{name: "tcp-keepalive", initial: "300", validate: integer(0, math.MaxInt32)},
	{name: "timeout", initial: "0", validate: integer(0, math.MaxInt32)},
}

// viewFlag returns a yes/no configuration parameter whose value is stored in a field of view.Settings.
func viewFlag(name string, field func(*view.Settings) *bool) parameter {
	return parameter{
		name: name, validate: yesNo,
		load: func(n *Node) string {
			s := n.view.Settings()
			return yesOrNo(*field(&s))
		},
		store: func(n *Node, value string) {
			s := n.view.Settings()
			*field(&s) = value == "yes"
			n.view.SetSettings(s)
		},
	}
}

func storeEndpoint(n *Node, value string) {
	s := n.view.Settings()
	for _, kind := range []view.EndpointType{view.IP, view.Hostname, view.Unknown} {
		if kind.String() == value {
			s.Endpoint = kind
		}
	}
	n.view.SetSettings(s)
}

// The slice parameterNames contains all names and aliases in alphabetical order. The map
// parameterNamed contains the parameter for each name and alias.
var parameterNames, parameterNamed = nameParameters()

func nameParameters() (names []string, byName map[string]*parameter) {
	byName = map[string]*parameter{}
	for _, p := range slices.Concat(parameters, plainParameters) {
		for _, name := range []string{p.name, p.alias} {
			if name != "" && byName[name] == nil {
				names = append(names, name)
				byName[name] = &p
			}
		}
	}
	slices.Sort(names)
	return names, byName
}
