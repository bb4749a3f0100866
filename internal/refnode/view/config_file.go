package view

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const varsFormat = "vars currentEpoch %d lastVoteEpoch %d"

// ConfigText returns the contents of nodes.conf. The caller can compare the text with the previous one to find out
// whether the file must be written again. To make this comparison useful, the text leaves out ping times and link
// states, which change often.
func (v *View) ConfigText() string {
	ranges := v.rangesByOwner()
	var text []byte
	for _, n := range v.nodes {
		if n.Handshake {
			continue
		}
		shown := n
		if n != v.me {
			shown = new(*n)
			shown.PingSent, shown.PongReceived, shown.Connected, shown.PFail = 0, 0, true, false
		}
		text = append(v.appendNode(text, shown, ranges[n], 0), '\n')
	}
	return string(fmt.Appendf(text, varsFormat+"\n", v.epoch, v.voteEpoch))
}

// A configLine is the line of one node in nodes.conf.
type configLine struct {
	Node
	myself bool
	ranges []string
}

// ParseConfig builds a view from the text of nodes.conf. The text may come from [View.ConfigText] or redis-server.
func ParseConfig(text string) (*View, error) {
	var lines []configLine
	var epoch, voteEpoch uint64
	for i, line := range strings.Split(text, "\n") {
		var err error
		switch fields := strings.Fields(line); {
		case len(fields) == 0:
		case fields[0] == "vars":
			_, err = fmt.Sscanf(line, varsFormat, &epoch, &voteEpoch)
		default:
			var l configLine
			err = l.parse(fields)
			lines = append(lines, l)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	v, err := fromLines(lines)
	if err != nil {
		return nil, err
	}
	v.RaiseEpoch(epoch)
	v.voteEpoch = voteEpoch
	return v, nil
}

func fromLines(lines []configLine) (*View, error) {
	me := slices.IndexFunc(lines, func(l configLine) bool { return l.myself })
	if me < 0 {
		return nil, errors.New("no node has the flag myself")
	}
	v := New(lines[me].Node)
	for _, l := range lines {
		v.Meet(l.Node)
	}
	for _, l := range lines {
		for _, field := range l.ranges {
			if err := v.loadSlots(v.byID[l.ID], field); err != nil {
				return nil, fmt.Errorf("slots %q of node %s: %w", field, l.ID, err)
			}
		}
	}
	return v, nil
}

// ValidID reports whether id has the form of a node ID.
func ValidID(id string) bool {
	return len(id) == 40 && !strings.ContainsFunc(id, func(c rune) bool { return (c < '0' || c > '9') && (c < 'a' || c > 'z') })
}

func (l *configLine) parse(fields []string) (err error) {
	if len(fields) < 8 || !ValidID(fields[0]) {
		return errors.New("a node needs an ID of 40 characters and 7 more fields")
	}
	l.ID, l.ranges = fields[0], fields[8:]
	has := func(flag string) bool { return slices.Contains(strings.Split(fields[2], ","), flag) }
	l.myself, l.Fail, l.NoAddr, l.NoFailover = has("myself"), has("fail"), has("noaddr"), has("nofailover")
	if has("slave") {
		l.MasterID = fields[3] // ignore the config epoch: on a replica's line, that field shows the epoch of the master
	} else if l.ConfigEpoch, err = strconv.ParseUint(fields[6], 10, 64); err != nil {
		return fmt.Errorf("config epoch: %w", err)
	}
	return l.parseAddress(fields[1])
}

func (l *configLine) parseAddress(field string) error {
	addr, names, _ := strings.Cut(field, ",")
	l.Hostname, _, _ = strings.Cut(names, ",")
	ip, ports, _ := strings.CutLast(addr, ":")
	if _, err := fmt.Sscanf(ports, "%d@%d", &l.Port, &l.BusPort); err != nil {
		return fmt.Errorf("address %q is not ip:port@busport", addr)
	}
	l.IP = ip
	return nil
}

// loadSlots adds the slots in one field of a nodes.conf line to the view. The field holds a single slot, a range
// of slots, or a slot that is migrating or importing.
func (v *View) loadSlots(owner *Node, field string) error {
	for arrow, open := range map[string]map[uint16]*Node{"->-": v.migrating, "-<-": v.importing} {
		if number, id, ok := strings.Cut(strings.Trim(field, "[]"), arrow); ok {
			slot, err := parseSlot([]byte(number))
			if err == nil {
				open[slot], err = v.Known(id)
			}
			return err
		}
	}
	first, last, ok := strings.Cut(field, "-")
	if !ok {
		last = first
	}
	r, err := parseRange([]byte(first), []byte(last))
	for slot := r.First; err == nil && slot <= r.Last; slot++ {
		v.bind(slot, owner)
	}
	return err
}
