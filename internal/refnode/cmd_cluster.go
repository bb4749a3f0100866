package refnode

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/refnode/view"
	"github.com/slotmesh/slotmesh/internal/shared/decimal"
	"github.com/slotmesh/slotmesh/internal/shared/sha"
)

// clusterHandlers are the subcommands of CLUSTER, except the subcommands that need the cluster
// bus.
var clusterHandlers = map[string]handler{
	"cluster|slots":                 func(r *request) { r.out = r.currentView().AppendSlots(r.out, r.session.proto) },
	"cluster|shards":                func(r *request) { r.out = r.currentView().AppendShards(r.out, r.session.proto) },
	"cluster|nodes":                 func(r *request) { r.verbatim(r.currentView().NodesText(r.node.now().UnixMilli())) },
	"cluster|info":                  (*request).clusterInfo,
	"cluster|myid":                  func(r *request) { r.bulk(r.node.view.Myself().ID) },
	"cluster|myshardid":             (*request).myShardID,
	"cluster|keyslot":               func(r *request) { r.int(int64(hashtag.SlotBytes(r.args[2]))) },
	"cluster|countkeysinslot":       (*request).countKeysInSlot,
	"cluster|getkeysinslot":         (*request).getKeysInSlot,
	"cluster|addslots":              changeSlots(view.ParseSlots, (*view.View).AddSlots),
	"cluster|delslots":              changeSlots(view.ParseSlots, (*view.View).DelSlots),
	"cluster|addslotsrange":         changeSlots(view.ParseRanges, (*view.View).AddSlots),
	"cluster|delslotsrange":         changeSlots(view.ParseRanges, (*view.View).DelSlots),
	"cluster|flushslots":            (*request).flushSlots,
	"cluster|setslot":               (*request).setSlot,
	"cluster|bumpepoch":             (*request).bumpEpoch,
	"cluster|replicas":              (*request).replicas,
	"cluster|slaves":                (*request).replicas,
	"cluster|count-failure-reports": (*request).failureReports,
}

// currentView updates the node's own replication offset in its view of the cluster, and returns the view.
func (r *request) currentView() *view.View {
	r.node.view.Myself().Offset = r.node.offset
	return r.node.view
}

// myShardID replies with a hash of the name of the shard, because the bus of Redis 7.0 carries no shard IDs.
func (r *request) myShardID() {
	master := r.node.view.Myself()
	if other, ok := r.node.view.Node(master.MasterID); ok {
		master = other
	}
	name := master.ID
	if r.node.cfg.ShardOf != nil {
		name = r.node.cfg.ShardOf(clientAddr(master))
	}
	r.bulk(sha.Hex([]byte(name)))
}

func (r *request) countKeysInSlot() {
	n, ok := decimal.Parse(r.args[2])
	switch {
	case !ok:
		r.fail("ERR value is not an integer or out of range")
	case n < 0 || n >= hashtag.Slots:
		r.fail("ERR Invalid slot")
	default:
		r.int(int64(r.node.keys.countInSlot(uint16(n))))
	}
}

func (r *request) getKeysInSlot() {
	slot, ok1 := decimal.Parse(r.args[2])
	most, ok2 := decimal.Parse(r.args[3])
	switch {
	case !ok1 || !ok2:
		r.fail("ERR value is not an integer or out of range")
		return
	case slot < 0 || slot >= hashtag.Slots || most < 0:
		r.fail("ERR Invalid slot or number of keys")
		return
	}
	keys := r.node.keys.slots[slot]
	n := min(most, int64(len(keys)))
	r.array(int(n))
	for key := range keys {
		n--
		if n < 0 {
			return
		}
		r.bulk(key)
	}
}

// changeSlots returns a handler that adds or removes slots. If one slot is invalid, the
// handler changes no slot.
func changeSlots(parse func([][]byte) ([]uint16, error), change func(*view.View, ...uint16) error) handler {
	return func(r *request) {
		slots, err := parse(r.args[2:])
		if errors.Is(err, view.ErrArity) {
			err = fmt.Errorf("wrong number of arguments for '%s' command", r.spec.Name)
		}
		if err == nil {
			err = change(r.node.view, slots...)
		}
		r.replyToChange(err)
	}
}

// replyToChange replies to a command that changes the view. If err is not nil, the reply is
// that error. Otherwise the node adapts to its new view.
func (r *request) replyToChange(err error) {
	if err != nil {
		r.fail("ERR " + err.Error())
		return
	}
	r.node.viewChanged()
	r.ok()
}

func (r *request) flushSlots() {
	r.replyToChange(r.node.view.FlushSlots(r.node.keys.count > 0))
}

// setSlot runs CLUSTER SETSLOT, which changes only the view of this node.
func (r *request) setSlot() { r.replyToChange(r.node.view.SetSlot(r.args[2:], r.node.hasKeys)) }

func (n *Node) hasKeys(slot uint16) bool { return n.keys.countInSlot(slot) > 0 }

func (r *request) bumpEpoch() {
	epoch, bumped := r.node.view.BumpEpoch()
	r.node.viewChanged()
	word := map[bool]string{true: "BUMPED ", false: "STILL "}[bumped]
	r.simple(word + strconv.FormatUint(epoch, 10))
}

func (r *request) replicas() {
	lines, err := r.currentView().Replicas(r.arg(2), r.node.now().UnixMilli())
	if err != nil {
		r.fail("ERR " + err.Error())
		return
	}
	r.array(len(lines))
	for _, line := range lines {
		r.bulk(line)
	}
}
