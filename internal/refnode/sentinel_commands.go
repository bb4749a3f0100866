package refnode

import (
	"fmt"
	"strconv"
	"time"
)

// sentinelHandlers take the place of the usual handlers on a Sentinel.
var sentinelHandlers = map[string]handler{
	"publish": func(r *request) { r.fail("ERR Only HELLO messages are accepted by Sentinel instances.") },
	"role":    (*request).sentinelRole,

	"sentinel|myid":                    func(r *request) { r.bulk(r.node.InstanceID()) },
	"sentinel|get-master-addr-by-name": (*request).masterAddr,
	"sentinel|masters":                 func(r *request) { r.instances("master", r.node.monitored.Master) },
	"sentinel|master":                  ofMaster(func(r *request, m *Monitored) { r.instance("master", m.Master) }),
	"sentinel|replicas":                ofMaster(func(r *request, m *Monitored) { r.instances("slave", m.Replicas...) }),
	"sentinel|slaves":                  ofMaster(func(r *request, m *Monitored) { r.instances("slave", m.Replicas...) }),
	"sentinel|sentinels":               ofMaster(func(r *request, m *Monitored) { r.instances("sentinel", m.Sentinels...) }),
	"sentinel|ckquorum":                ofMaster((*request).checkQuorum),
	"sentinel|failover":                (*request).refuseRoleChange,
}

// sentinelInfoSections are the sections of INFO on a Sentinel.
var sentinelInfoSections = []infoSection{
	{title: "Server", write: (*Node).infoServer},
	{title: "Clients", write: (*Node).infoClients},
	{title: "Stats", write: (*Node).infoStats},
	{title: "CPU", write: (*Node).infoCPU},
	{title: "Sentinel", write: (*Node).infoSentinel},
}

// ofMaster returns the handler for a subcommand whose argument is the name of the master.
func ofMaster(reply func(*request, *Monitored)) handler {
	return func(r *request) {
		if m := &r.node.monitored; r.arg(2) == m.Name {
			reply(r, m)
		} else {
			r.fail("ERR No such master with that name")
		}
	}
}

func (r *request) sentinelRole() {
	r.array(2)
	r.bulk("sentinel")
	r.array(1)
	r.bulk(r.node.monitored.Name)
}

func (r *request) masterAddr() {
	m := &r.node.monitored
	if r.arg(2) != m.Name {
		r.nullArray()
		return
	}
	r.array(2)
	r.bulks(splitAddr(m.Master.Addr))
}

func (r *request) checkQuorum(m *Monitored) {
	usable := 1
	for _, other := range m.Sentinels {
		if !other.Down {
			usable++
		}
	}
	if usable >= m.quorum() {
		r.simple(fmt.Sprintf("OK %d usable Sentinels. Quorum and failover authorization can be reached", usable))
		return
	}
	r.fail(fmt.Sprintf("NOQUORUM %d usable Sentinels. Not enough available Sentinels to reach the specified quorum for this master. "+
		"Not enough available Sentinels to reach the majority and authorize a failover", usable))
}

func (r *request) instances(kind string, all ...Instance) {
	r.array(len(all))
	for _, in := range all {
		r.instance(kind, in)
	}
}

// instance replies with the fields of an instance. The timeouts are the defaults of Redis, and have no effect.
func (r *request) instance(kind string, in Instance) {
	m := &r.node.monitored
	ip, port := splitAddr(in.Addr)
	flags, silence := kind, r.millisSince(in.downSince, in.Down)
	if in.Down {
		flags = "s_down," + kind + ",disconnected"
	}
	fields := []string{
		"name", m.nameOf(kind, in), "ip", ip, "port", port, "runid", in.ID, "flags", flags,
		"link-pending-commands", "0", "link-refcount", "1",
		"last-ping-sent", silence, "last-ok-ping-reply", silence, "last-ping-reply", silence,
	}
	if in.Down {
		fields = append(fields, "s-down-time", silence)
	}
	fields = append(fields, "down-after-milliseconds", "30000")
	if kind != "sentinel" {
		fields = append(fields, "info-refresh", silence, "role-reported", kind, "role-reported-time", "0")
	}
	switch kind {
	case "master":
		fields = append(fields, "config-epoch", strconv.FormatInt(m.Epoch, 10), "num-slaves", strconv.Itoa(len(m.Replicas)),
			"num-other-sentinels", strconv.Itoa(len(m.Sentinels)), "quorum", strconv.Itoa(m.quorum()),
			"failover-timeout", "180000", "parallel-syncs", "1")
	case "slave":
		masterIP, masterPort := splitAddr(m.Master.Addr)
		fields = append(fields, "master-link-down-time", r.millisSince(in.unlinkedSince, in.Unlinked),
			"master-link-status", map[bool]string{false: "ok", true: "err"}[in.Unlinked],
			"master-host", masterIP, "master-port", masterPort, "slave-priority", "100", "slave-repl-offset", "0",
			"replica-announced", "1")
	default:
		fields = append(fields, "last-hello-message", silence, "voted-leader", "?", "voted-leader-epoch", "0")
	}
	r.pairs(len(fields) / 2)
	r.bulks(fields...)
}

// millisSince returns the duration of a state, or "0" if the state does not hold.
func (r *request) millisSince(began time.Time, holds bool) string {
	if !holds {
		return "0"
	}
	return strconv.FormatInt(r.node.now().Sub(began).Milliseconds(), 10)
}

func (n *Node) infoSentinel(i *info) {
	m := &n.monitored
	i.add("sentinel_masters", 1)
	i.zeros("sentinel_tilt")
	i.add("sentinel_tilt_since_seconds", -1)
	i.zeros("sentinel_running_scripts", "sentinel_scripts_queue_length", "sentinel_simulate_failure_flags")
	status := map[bool]string{false: "ok", true: "sdown"}[m.Master.Down]
	i.add("master0", fmt.Sprintf("name=%s,status=%s,address=%s,slaves=%d,sentinels=%d",
		m.Name, status, m.Master.Addr, len(m.Replicas), len(m.Sentinels)+1))
}
