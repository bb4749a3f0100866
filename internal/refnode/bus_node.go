package refnode

import (
	"cmp"
	"math"
	"net"
	"strconv"

	"github.com/slotmesh/slotmesh/internal/refnode/bus"
	"github.com/slotmesh/slotmesh/internal/refnode/busnet"
	"github.com/slotmesh/slotmesh/internal/refnode/view"
	"github.com/slotmesh/slotmesh/internal/shared/decimal"
)

// clusterBus connects a node to its [bus.Machine]. The node's lock guards it.
type clusterBus struct {
	machine      *bus.Machine
	driver       busnet.Driver
	listener     net.Listener
	saved        string // the last text that BusConfig.Save has written
	pausesWrites bool   // a manual failover has paused the clients
}

// startBus starts the cluster bus. It is called before the node accepts clients.
func (n *Node) startBus(listener net.Listener) {
	cfg := n.cfg.Bus
	n.stream = newStream()
	n.bus = &clusterBus{
		machine:  bus.New(n.view, busData{n}, n.cfg.Seed, n.now().UnixMilli()),
		driver:   busnet.Driver{Context: n.ctx, Dial: cfg.Network.Dial, Go: n.spawn, Step: n.stepBus},
		listener: listener,
	}
	if me := n.view.Myself(); net.ParseIP(me.IP).IsUnspecified() {
		me.IP = "" // the node learns its own IP from the first message that another node sends it
	}
	n.configureBus()
	n.goroutines.Go(func() { n.bus.driver.Accept(listener) })
	n.goroutines.Go(func() {
		// Each node ticks in its own phase. In virtual time, the nodes would otherwise send their pings at the same
		// instant, and the scheduler would decide their order.
		const interval = bus.TickInterval / 1000.0
		for pause := interval * n.cfg.random(tickSequence).Float64(); n.stepBus(n.tick); pause = interval {
			n.sleep(pause)
		}
	})
}

// spawn starts a goroutine that Close will wait for. It returns false if the node is closed.
func (n *Node) spawn(f func()) bool { return n.sessions.unlessClosed(func() { n.goroutines.Go(f) }) }

// machine returns the bus.Machine, with its clock set to the current time. Call viewChanged after using the Machine.
func (n *Node) machine() *bus.Machine {
	n.bus.machine.SetTime(n.now().UnixMilli())
	n.bus.machine.Writing = n.script != nil
	return n.bus.machine
}

// stepBus calls the given function while holding the node's lock. It returns false if the node is closed.
func (n *Node) stepBus(step func(*bus.Machine)) bool {
	return n.ctx.Err() == nil && n.Change(func(*view.View) { step(n.machine()) }) == nil
}

// tick runs the periodic work of the cluster bus. As in Redis, this work is skipped while a script runs,
// but the node still answers pings.
func (n *Node) tick(m *bus.Machine) {
	if !n.isBusy() {
		n.configureBus()
		n.tickReplication()
		m.Tick()
	}
}

func (n *Node) configureBus() {
	n.bus.driver.BufferLimit = n.busNumber("cluster-link-sendbuf-limit")
	n.bus.machine.Settings = bus.Settings{
		NodeTimeout:      min(n.busNumber("cluster-node-timeout"), math.MaxUint32), // capped, because the bus multiplies the timeout and the product must not overflow
		ValidityFactor:   min(n.busNumber("cluster-replica-validity-factor"), 1<<30),
		ReplPingPeriod:   n.busNumber("repl-ping-replica-period") * 1000,
		MigrationBarrier: int(n.busNumber("cluster-migration-barrier")),
		AnnounceIP:       n.parameter("cluster-announce-ip"),
	}
	me := n.view.Myself()
	me.IP = cmp.Or(n.bus.machine.Settings.AnnounceIP, me.IP)
	me.Port = cmp.Or(int(n.busNumber("cluster-announce-port")), portOf(n.listener))
	me.BusPort = cmp.Or(int(n.busNumber("cluster-announce-bus-port")), portOf(n.bus.listener))
}

// busNumber returns the value of a numeric parameter.
func (n *Node) busNumber(name string) int64 {
	number, _ := decimal.Parse(n.parameter(name))
	return number
}

// flushBus applies changes of the view. It starts or stops replication if necessary, and then performs the pending
// actions of the bus.Machine.
func (n *Node) flushBus(changes view.Changes) {
	n.updateRole(changes)
	out := n.machine().Flush(changes)
	n.pauseForFailover(n.bus.machine.PausesWrites())
	if err := n.saveView(); err != nil {
		// Stop the node before other nodes learn of the unsaved change, because a restart would undo the change. For
		// example, the node could send a vote, restart, and then vote a second time in the same epoch.
		n.logEvent("stops, because it cannot save its cluster state: " + err.Error())
		n.cancel()
		n.cfg.OnShutdown(err)
	}
	n.bus.driver.Perform(out.Actions)
	for _, e := range out.Events {
		n.logEvent(e.String())
	}
	for _, m := range out.Published {
		n.deliver(nil, Message{Channel: m.Channel, Payload: m.Payload, Sharded: m.Type == bus.PublishShard})
	}
}

func (n *Node) pauseForFailover(pause bool) {
	if n.bus.pausesWrites == pause {
		return
	}
	n.bus.pausesWrites = pause
	n.renewPause()
	if !pause {
		n.deleteHiddenKeys()
	}
}

func (n *Node) saveView() error {
	if n.cfg.Bus.Save == nil {
		return nil
	}
	text := n.view.ConfigText()
	if text == n.bus.saved {
		return nil
	}
	n.bus.saved = text
	return n.cfg.Bus.Save(text)
}

func (n *Node) logEvent(text string) {
	if n.cfg.Bus.OnEvent != nil {
		n.cfg.Bus.OnEvent(text)
	}
}

func clientAddr(n *view.Node) string { return net.JoinHostPort(n.IP, strconv.Itoa(n.Port)) }

// busData implements [bus.Data].
type busData struct{ node *Node }

func (d busData) HasKeys(slot uint16) bool { return d.node.hasKeys(slot) }
func (d busData) Offset() int64            { return d.node.offset }

func (d busData) MasterContact() int64 {
	if l := d.node.stream.master; l != nil && !l.contactAt.IsZero() {
		return l.contactAt.UnixMilli()
	}
	return 0
}
