// Package clusternodes reads the reply to CLUSTER NODES. Each line of it describes one node:
//
//	ID ip:port@bus-port[,hostname][,name=value...] flags master ping pong config-epoch link slots...
//
// Servers and proxies that imitate Redis get some fields wrong. So a Line parses a field only when asked for it, and a
// malformed field fails only the callers that need it.
package clusternodes

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
)

// A Line is what the replying node knows about itself or about another node.
type Line struct {
	ID        string
	Flags     []string
	MasterID  string // empty for a master
	Pinged    bool   // the replying node waits for the answer to a ping
	LastPong  int64  // when the replying node last knew the node to be alive, in Unix milliseconds
	Connected bool

	address, epoch string
	slots          []string
}

// ParseLine splits a line into its fields, which are substrings of text. If fields are missing, the Line has only the ID.
func ParseLine(text string) (Line, error) {
	f := strings.Fields(text)
	if len(f) < 8 {
		id, _, _ := strings.Cut(text, " ")
		return Line{ID: id}, errors.New("fewer than 8 fields")
	}
	lastPong, _ := strconv.ParseInt(f[5], 10, 64)
	return Line{
		ID: f[0], address: f[1], Flags: strings.Split(f[2], ","), MasterID: strings.TrimPrefix(f[3], "-"),
		Pinged: f[4] != "0", LastPong: lastPong, epoch: f[6], Connected: f[7] == "connected", slots: f[8:],
	}, nil
}

// Lines returns the lines of a reply. It skips lines that lack fields.
func Lines(reply string) iter.Seq[Line] {
	return func(yield func(Line) bool) {
		for text := range strings.Lines(reply) {
			if l, err := ParseLine(text); err == nil && !yield(l) {
				return
			}
		}
	}
}

// Own returns the line about the replying node. It is a copy, so a caller that stores it does not keep the reply in memory.
func Own(reply string) (Line, error) {
	for text := range strings.Lines(reply) {
		if !strings.Contains(text, "myself") { // saves splitting the other lines of a large cluster
			continue
		}
		if l, _ := ParseLine(strings.Clone(text)); l.Has("myself") {
			return l, nil
		}
	}
	return Line{}, errors.New("no line is about the node itself")
}

// Has reports whether the node has a flag, such as "fail".
func (l Line) Has(flag string) bool { return slices.Contains(l.Flags, flag) }

// An Address says where a node listens.
type Address struct {
	IP            string // without brackets; empty if the replying node does not know it
	Hostname      string // the value of cluster-announce-hostname
	Port, BusPort int
}

// Address returns the node's address. With an error, it returns the parts that it could read: some servers omit the bus port.
func (l Line) Address() (Address, error) {
	var a Address
	addr, names, _ := strings.Cut(l.address, ",")
	if name, _, _ := strings.Cut(names, ","); !strings.Contains(name, "=") {
		a.Hostname = name
	}
	if ip, ports, ok := strings.CutLast(addr, ":"); ok { // net.SplitHostPort refuses an IPv6 address without brackets
		var port, busPort uint32 // a bus port that is only computed, as the port plus 10000, can exceed 16 bits
		_, err := fmt.Sscanf(ports, "%d@%d", &port, &busPort)
		a.IP, a.Port, a.BusPort = strings.Trim(ip, "[]"), int(port), int(busPort)
		if err == nil {
			return a, nil
		}
	}
	return a, fmt.Errorf("invalid address %.60q", l.address)
}

// Epoch returns the node's config epoch.
func (l Line) Epoch() (uint64, error) {
	epoch, err := strconv.ParseUint(l.epoch, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("invalid config epoch %.20q", l.epoch)
	}
	return epoch, nil
}

// A Range contains the slots from First to Last, including both.
type Range struct{ First, Last uint16 }

// Slots returns the slots that the node owns. With an error, it returns the ranges before the malformed one.
func (l Line) Slots() (ranges []Range, err error) {
	for _, field := range l.slots {
		if isOpenSlot(field) {
			continue
		}
		from, to, isRange := strings.Cut(field, "-")
		if !isRange {
			to = from
		}
		first, ok1 := parseSlot(from)
		last, ok2 := parseSlot(to)
		if !ok1 || !ok2 || first > last {
			return ranges, fmt.Errorf("invalid slots %.20q", field)
		}
		ranges = append(ranges, Range{first, last})
	}
	return ranges, nil
}

// OpenSlots returns the ID of the target of each migrating slot, and the ID of the source of each importing slot. Only
// a node's own line has them. Both maps are nil if no slot is open. With an error, they lack only the malformed slots.
func (l Line) OpenSlots() (migrating, importing map[uint16]string, err error) {
	for _, field := range l.slots {
		if !isOpenSlot(field) {
			continue
		}
		// The field is "[slot->-target]" or "[slot-<-source]".
		number, rest, _ := strings.Cut(strings.Trim(field, "[]"), "-")
		arrow, id, _ := strings.Cut(rest, "-")
		slot, ok := parseSlot(number)
		if !ok || id == "" || (arrow != ">" && arrow != "<") {
			err = fmt.Errorf("invalid open slot %.60q", field)
			continue
		}
		if migrating == nil {
			migrating, importing = make(map[uint16]string), make(map[uint16]string)
		}
		if arrow == ">" {
			migrating[slot] = id
		} else {
			importing[slot] = id
		}
	}
	return migrating, importing, err
}

func isOpenSlot(field string) bool { return strings.HasPrefix(field, "[") }

func parseSlot(text string) (slot uint16, ok bool) {
	n, err := strconv.ParseUint(text, 10, 14) // 16384 slots are 14 bits
	return uint16(n), err == nil
}

// A Claim is a master's report of its slots, together with its config epoch. The zero value claims no slot.
//
// The epoch is a version number. If two masters claim the same slot, the higher epoch wins, as in Redis itself.
type Claim struct {
	Epoch  uint64
	Ranges []Range
}

// Claim returns the node's claim. It is the zero value for a replica, and with an error.
func (l Line) Claim() (Claim, error) {
	if !l.Has("master") {
		return Claim{}, nil
	}
	epoch, err := l.Epoch()
	if err != nil {
		return Claim{}, err
	}
	ranges, err := l.Slots()
	if err != nil {
		return Claim{}, err
	}
	return Claim{epoch, ranges}, nil
}

// Serves reports whether the master claims the slot.
func (c Claim) Serves(slot uint16) bool {
	return slices.ContainsFunc(c.Ranges, func(r Range) bool { return r.First <= slot && slot <= r.Last })
}
