package routing

import (
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/deployment"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/slotmap"
)

// group divides the requests of a round into one exchange per node, keeping their order. It appends the exchanges to
// the given slice. Requests that cannot be routed go into an exchange that is already marked as failed. If `only` is not nil,
// it selects the requests.
func (r *Router) group(snap *deployment.Snapshot, all *round, only []int, c *call, groups []*exchange) []*exchange {
	known := len(snap.Masters)
	if c.reads != ReadMaster {
		known = len(snap.Nodes)
	}
	var few [16]int
	// The exchange for snap.Nodes[i] is groups[indexes[i]-1]. If indexes[i] is 0, the node has no exchange yet.
	indexes := append(few[:0], make([]int, known)...)
	count := len(only)
	if only == nil {
		count = all.len()
	}
	for i := range count {
		if only != nil {
			i = only[i]
		}
		at, more := r.place(snap, c, all, i)
		if at < 0 {
			groups = r.groupElsewhere(snap, all, c, groups, i)
			continue
		}
		if indexes[at] == 0 {
			groups = append(groups, r.newExchange(all, c, snap.Nodes[at], nil))
			indexes[at] = len(groups)
		}
		e := groups[indexes[at]-1]
		e.add(i)
		if c.reads != ReadMaster {
			e.some, e.explores = e.some|more, e.explores || c.explores() // e may have been created for a write, which never explores
		}
	}
	return groups
}

// groupElsewhere adds request i to the exchange of its node. It handles the requests for which r.place found no node
// in snap.Nodes. Such a request may go to another node, for example to the target of a redirection. A request without
// any node is added to an exchange that is marked as failed.
func (r *Router) groupElsewhere(snap *deployment.Snapshot, all *round, c *call, groups []*exchange, i int) []*exchange {
	n, err := r.node(snap, -1, all, i)
	at := slices.IndexFunc(groups, func(e *exchange) bool { return e.Node == n && e.err == err })
	if at < 0 {
		at = len(groups)
		groups = append(groups, r.newExchange(all, c, n, err))
	}
	groups[at].add(i)
	return groups
}

// newExchange returns an empty exchange with the node n, for some requests of the given round. If the requests have no
// node, pass nil for n and the reason as err.
func (r *Router) newExchange(all *round, c *call, n *node.Node, err error) *exchange {
	e := r.exchanges.get(n)
	e.err, e.times, e.confirmation, e.requestBatch.Budget = err, &c.times, c.confirmation, c.budget
	e.counters = c.counters
	e.carry(all, c.reads, c.explores())
	return e
}

// place chooses the node for a request, normally by its slot. A redirected request goes to the redirection's target,
// and a request without keys goes to any master.
//
// It returns an index into snap.Nodes. It returns -1 if snap.Nodes has no suitable node, or if the op must run on one
// fixed node (see operation.only). Pass the result to r.node, which also handles -1.
//
// `more` are flags that the request has only at that node.
func (r *Router) place(snap *deployment.Snapshot, c *call, all *round, i int) (at int, more dispatch.Flags) {
	op := all.existingOp(i)
	if op != nil {
		if op.only() != nil {
			return -1, 0
		}
		if target, _ := op.target(); target != "" {
			if at, ok := snap.Index[target]; ok {
				return at, 0
			}
			return -1, 0
		}
	}
	switch slot := all.slot(i); {
	case slot != AnySlot:
		shard := snap.Slots.Index(uint16(slot))
		if c.reads == ReadMaster || shard < 0 || all.request(i).Flags&dispatch.FromReplica == 0 {
			return shard, 0
		}
		return c.reader(snap, shard, all.request(i).Flags, op)
	case len(snap.Masters) == 0:
		return -1, 0
	default:
		return r.any(snap, all.request(i), op), 0
	}
}

// nodeOf returns the node that would get op now.
func (r *Router) nodeOf(snap *deployment.Snapshot, c *call, op *operation) (*node.Node, error) {
	all := round{ops: []*operation{op}}
	at, _ := r.place(snap, c, &all, 0)
	return r.node(snap, at, &all, 0)
}

// any returns the position of a master for a request without keys. It prefers available masters, and
// selects them round robin. Only a PUBLISH has a first choice. op is that of q, or nil.
func (r *Router) any(snap *deployment.Snapshot, q *request, op *operation) int {
	first, ok := q.publishesAt(snap.Slots)
	if ok && op != nil && op.retry != nil {
		first += uint64(op.retry.retries)
	}
	if !ok {
		first = r.next.Add(1)
	}
	for i := range snap.Masters {
		if at := (first + uint64(i)) % uint64(len(snap.Masters)); snap.Masters[at].IsUp() {
			return int(at)
		}
	}
	return int(first % uint64(len(snap.Masters)))
}

// node returns the node for a request. The parameter `at` is the result of r.place, and normally the node is
// snap.Nodes[at].
//
// If `at` is -1, there are three cases:
//   - The op must run on one fixed node (see operation.only). That node is returned.
//   - The op was redirected to a node that is not in the slot map. That node is returned.
//   - No node can run the request. The error says why.
func (r *Router) node(snap *deployment.Snapshot, at int, all *round, i int) (*node.Node, error) {
	if at >= 0 {
		return snap.Nodes[at], nil
	}
	target := ""
	if op := all.existingOp(i); op != nil {
		if only := op.only(); only != nil {
			return only, nil
		}
		target, _ = op.target()
	}
	if target == "" {
		if slot := all.slot(i); slot != AnySlot && snap.Slots.Index(uint16(slot)) >= 0 {
			return nil, ErrNoReplica
		}
		return nil, ErrUncovered
	}
	if n := r.servers.Nodes.Follow(target); n != nil {
		return n, nil
	}
	return nil, errNodeLeft
}

func isPublish(cmd redis.Cmder) bool { return cmd != nil && cmd.Name() == "publish" }

// publishesAt returns the position of the master that should run a request without keys, if the request publishes a
// message. The position may exceed the number of masters.
//
// Messages keep their order only if they pass the same node. So each channel uses the master of its slot. The channel
// is still no key: any master can publish, so a retry goes to the next one, and a transaction may mix slots. A
// transaction runs at the master of its keys, or else at that of its first channel, so its messages can arrive out of order with others.
func (q *request) publishesAt(slots *slotmap.Map) (at uint64, ok bool) {
	cmd := q.Cmd
	if i := slices.IndexFunc(q.Tx, isPublish); i >= 0 {
		cmd = q.Tx[i]
	}
	if !isPublish(cmd) || len(cmd.Args()) < 2 {
		return 0, false
	}
	slot, err := command.KeySlot(cmd.Args()[1])
	return uint64(max(0, slots.Index(slot))), err == nil
}
