//go:build integration

package optionwalk

import (
	"fmt"
	"slices"

	"github.com/slotmesh/slotmesh"
)

// A cell of the crossing is a program, and what happens to its servers.
type cell struct {
	deployment deployment
	event      *event
	option     *option
	call       *call
	pace       pace
}

// A pace says what a client does during the event.
type pace string

const (
	busy     pace = "busy"     // it makes all kinds of calls, all the time
	idle     pace = "idle"     // it has worked before the event, and gets more work only afterwards
	starting pace = "starting" // it is created during the event
)

func (d deployment) String() string {
	return map[deployment]string{cluster: "cluster", plain: "standalone", sentinel: "Sentinel"}[d]
}

func (c cell) String() string {
	return fmt.Sprintf("%v/%s/%s/%s/%s", c.deployment, c.event.name, c.option.name, c.call.name, c.pace)
}

// allCells returns the whole cross product, without the cells that cannot exist.
func allCells() (cells []cell) {
	for _, d := range []deployment{cluster, sentinel, plain} {
		for _, e := range crossedEvents {
			for _, o := range crossedOptions {
				if _, ok := o.setupOn(d, false); !ok || e.on&d == 0 {
					continue
				}
				for _, k := range crossedCalls {
					for _, p := range []pace{busy, idle, starting} {
						cells = append(cells, cell{d, e, o, k, p})
					}
				}
			}
		}
	}
	return slices.DeleteFunc(cells, func(c cell) bool { return !c.exists() })
}

func (c cell) exists() bool {
	from := c.option.readFrom()
	lacksReplica := c.event.hasNodeWithoutReplica || c.event.killsMaster || c.event.killsReplica
	switch {
	case c.call.not&c.deployment != 0, c.call.notBridge && c.option.bridge != nil:
		return false
	case from == slotmesh.ReadReplica && lacksReplica: // the option demands that these reads fail
		return false
	case c.call.slowness == spins: // it takes a core, so it only confirms what the silence shows
		return c.pace == busy && c.event == noEvent && (from != slotmesh.ReadMaster || c.option == crossedOptions[0])
	case c.call.slowness == silenced: // the slow call is the one that the event interrupts
		return c.pace == busy
	}
	return true
}

func (c cell) overTLS() bool { return c.option == withTLS }

func (c cell) losesWrites() bool { return c.event.losesWrites&c.deployment != 0 }

// mayBeStale reports whether the way of reading allows a read at a replica.
func (c cell) mayBeStale() bool {
	if from := c.option.readFrom(); from != slotmesh.PreferMaster {
		return from != slotmesh.ReadMaster
	}
	return c.event.stopsMaster || c.call.slowness != quick
}

// serverPassword returns the password that the servers demand, if any.
func (c cell) serverPassword() string {
	if c.option.logsIn {
		return password
	}
	return ""
}

// siteKey is equal for the cells that can share their servers.
func (c cell) siteKey() string {
	key := fmt.Sprint(c.deployment, "/", c.event.name)
	switch {
	case c.call.slowness == spins:
		return key + "/" + c.option.name + "/" + c.call.name
	case c.call.slowness == silenced:
		key += "/slow"
	}
	if c.overTLS() {
		key += "/TLS"
	}
	if c.option.logsIn {
		key += "/password"
	}
	return key
}

// maxCellsOfSite keeps the pause between the calls of a worker well below the length of an outage.
const maxCellsOfSite = 1600

// bySite divides cells into the groups that are staged together.
func bySite(cells []cell, most int) (groups [][]cell) {
	var keys []string
	sharing := make(map[string][]cell)
	for _, c := range cells {
		key := c.siteKey()
		if sharing[key] == nil {
			keys = append(keys, key)
		}
		sharing[key] = append(sharing[key], c)
	}
	for _, key := range keys {
		all := sharing[key]
		parts := (len(all) + most - 1) / most
		groups = slices.AppendSeq(groups, slices.Chunk(all, (len(all)+parts-1)/parts))
	}
	return groups
}
