package slotmap

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/shared/slotbits"
)

// ErrBadReply is wrapped by all errors of [Parse]. It means that no cluster node would send such a reply.
var ErrBadReply = errors.New("bad CLUSTER SLOTS reply")

// maxNodes limits the addresses in one reply, because a client keeps a connection pool for each of them. It is far
// above the size of real clusters.
const maxNodes = hashtag.Slots

var errTooManyNodes = fmt.Errorf("more than %d nodes", maxNodes)

// maxListings limits how often one reply lists nodes, and with that the memory for their defects. A reply lists a shard again
// for each of its ranges, so the limit admits 64 nodes in each shard even if each slot is a range.
const maxListings = 64 * hashtag.Slots

// Parse converts a reply to CLUSTER SLOTS into a Map, and does not keep the reply. `origin` is the host:port of the
// node that answered. It supplies the host of nodes that are listed without one.
//
// The reply must have the types that go-redis returns for an untyped command: int64, string, nil, []any and
// map[any]any. An empty reply is valid. Nodes without a usable address are left out, so the slots of such a master are
// [Map.Uncovered].
//
// An error wraps [ErrBadReply] and names the position of the defect, such as a wrong type, a number out of range, a
// slot in two entries, one ID at two addresses, or more than 16,384 nodes.
func Parse(reply []any, origin string) (*Map, error) {
	p := parser{
		origin:  origin,
		draft:   newDraft(),
		masters: make(map[string]int),
		nodes:   make(map[string]Node),
		addrs:   make(map[string]string),
		listed:  make(map[replicaOf]bool),
	}
	for i, v := range reply {
		if err := p.entry(i, v); err != nil {
			return nil, fmt.Errorf("%w: entry %d: %w", ErrBadReply, i, err)
		}
	}
	p.dropMasters()
	if p.bad.error != nil {
		p.bad.rest = p.draft.build()
		return nil, new(p.bad)
	}
	return p.draft.build(), nil
}

// badReplicas is the error for a reply whose only defects are in the entries of replicas. A client can do without those.
type badReplicas struct {
	error   // the first defect, with its position
	rest    *Map
	defects []error
}

func (e *badReplicas) Unwrap() error { return e.error }

// WithoutReplicas returns the Map without these replicas, and their defects. The text of a defect does not depend on its
// position in the reply.
func (e *badReplicas) WithoutReplicas() (rest *Map, defects []error) { return e.rest, e.defects }

// A parser reads one reply. Entries may come in any order, and those with the same master address are merged. Replies
// vary between servers and cloud services, so it also accepts the following:
//   - Node IDs and metadata may be missing, and metadata may have unknown fields.
//   - Several IDs may have the same address. The first ID is kept.
//   - A replica may be listed twice.
//   - A node may be listed both as a replica and as a master. It counts as a master.
type parser struct {
	origin   string
	draft    *draft
	ranges   []Range            // the slots of each entry so far
	claimed  slotbits.Set       // all slots of these entries
	masters  map[string]int     // maps the address of a master to its position in draft.shards
	nodes    map[string]Node    // maps an address to the first node that is listed with it
	addrs    map[string]string  // maps a node ID to an address
	listed   map[replicaOf]bool // the replicas that draft.shards already contains
	listings int                // number of nodes in the entries so far, with repetitions
	bad      badReplicas
}

// A replicaOf identifies a replica of one shard.
type replicaOf struct {
	shard int // position in draft.shards
	addr  string
}

func (p *parser) entry(i int, v any) error {
	fields, ok := v.([]any)
	if !ok {
		return fmt.Errorf("want a list, got %s", describe(v))
	}
	if len(fields) < 3 {
		return fmt.Errorf("want first slot, last slot and master, got %s", describe(v))
	}
	slots, err := parseRange(fields[0], fields[1])
	if err != nil {
		return err
	}
	if err := p.claim(slots); err != nil {
		return fmt.Errorf("slots %v: %w", slots, err)
	}
	if err := p.shard(i, slots, fields[2:]); err != nil {
		return fmt.Errorf("slots %v: %w", slots, err)
	}
	return nil
}

func parseRange(first, last any) (Range, error) {
	a, err := parseInt(first, 0, hashtag.Slots-1)
	if err != nil {
		return Range{}, fmt.Errorf("first slot: %w", err)
	}
	b, err := parseInt(last, 0, hashtag.Slots-1)
	if err != nil {
		return Range{}, fmt.Errorf("last slot: %w", err)
	}
	if a > b {
		return Range{}, fmt.Errorf("first slot %d is above last slot %d", a, b)
	}
	return Range{First: uint16(a), Last: uint16(b)}, nil
}

// claim assigns the slots to the next entry of the reply. It returns an error if a slot already belongs to another entry.
func (p *parser) claim(slots Range) error {
	if slot, twice := p.claimed.FirstIn(slots); twice {
		other := slices.IndexFunc(p.ranges, func(r Range) bool { return r.First <= slot && slot <= r.Last })
		return fmt.Errorf("slot %d is in entry %d as well", slot, other)
	}
	p.claimed.AddRanges(slots)
	p.ranges = append(p.ranges, slots)
	return nil
}

// shard parses the nodes of an entry and assigns the slots to them. The first node is the master.
func (p *parser) shard(entry int, slots Range, list []any) error {
	p.listings += len(list)
	if p.listings > maxListings {
		return fmt.Errorf("nodes are listed more than %d times", maxListings)
	}
	nodes := make([]Node, len(list))
	for i, v := range list {
		n, err := p.node(v)
		switch {
		case err == nil:
			nodes[i] = n
		case i == 0, err == errTooManyNodes:
			return fmt.Errorf("%s: %w", role(i), err)
		default:
			p.bad.defects = append(p.bad.defects, fmt.Errorf("replica of %s: %w", nodes[0].Addr, err))
			if p.bad.error == nil {
				p.bad.error = fmt.Errorf("%w: entry %d: slots %v: %s: %w", ErrBadReply, entry, slots, role(i), err)
			}
		}
	}
	master, replicas := nodes[0], nodes[1:]
	if master.Addr == "" {
		return nil
	}
	at, ok := p.masters[master.Addr]
	if !ok {
		at = len(p.draft.shards)
		p.masters[master.Addr] = at
		p.draft.shards = append(p.draft.shards, Shard{Master: master})
	}
	fill(p.draft.m.index[:], slots, uint16(at+1))
	s := &p.draft.shards[at]
	for _, n := range replicas {
		if key := (replicaOf{at, n.Addr}); n.Addr != "" && !p.listed[key] {
			p.listed[key] = true
			s.Replicas = append(s.Replicas, n)
		}
	}
	return nil
}

func role(i int) string {
	if i == 0 {
		return "master"
	}
	return "replica " + strconv.Itoa(i)
}

// dropMasters removes a node from the lists of replicas if its address is also listed as a master.
func (p *parser) dropMasters() {
	for i := range p.draft.shards {
		s := &p.draft.shards[i]
		s.Replicas = slices.DeleteFunc(s.Replicas, func(n Node) bool {
			_, master := p.masters[n.Addr]
			return master
		})
	}
}

func parseInt(v any, low, high int64) (int, error) {
	n, ok := v.(int64)
	if !ok {
		return 0, fmt.Errorf("want an integer, got %s", describe(v))
	}
	if n < low || n > high {
		return 0, fmt.Errorf("%d is not in %d..%d", n, low, high)
	}
	return int(n), nil
}

// describe returns a short description of a value in the reply, on one line.
func describe(v any) string {
	switch v := v.(type) {
	case nil:
		return "NULL"
	case string:
		return fmt.Sprintf("%.100q", v)
	case int64:
		return strconv.FormatInt(v, 10)
	case error:
		return fmt.Sprintf("the error %.100q", v.Error())
	case []any:
		return fmt.Sprintf("a list of %d", len(v))
	case map[any]any:
		return fmt.Sprintf("a map of %d", len(v))
	default:
		return fmt.Sprintf("a %T", v)
	}
}
