package topology

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/client/errtext"
	"github.com/slotmesh/slotmesh/slotmap"
)

// isStandalone reports whether err, the reply to a CLUSTER command, proves that cluster mode is disabled.
func isStandalone(err error) bool {
	return err != nil && errtext.NoClusterMode(err.Error())
}

// acceptsStandalone reports whether the client may use the server at addr, which has no cluster mode.
//   - The server must be the only seed. Several standalone servers would each hold different keys.
//   - The client must not know a cluster yet. A standalone server never replaces a cluster.
func (t *Tracker) acceptsStandalone(addr string) bool {
	if !t.opts.AllowStandalone || len(t.opts.Seeds) != 1 || t.opts.Seeds[0] != addr {
		return false
	}
	known := t.known.Load().Nodes()
	return len(known) == 0 || len(known) == 1 && known[0].Addr == addr
}

// replacesOnlyNode reports whether a cluster with the nodes `theirs` may take the place of ours at once. With
// AllowStandalone, a cluster of one node is treated like a standalone server, which has no identity either. Dragonfly
// presents itself as such a cluster, with a new ID after each start.
func (t *Tracker) replacesOnlyNode(ours, theirs nodeIDs) bool {
	return t.opts.AllowStandalone && len(t.opts.Seeds) == 1 && len(ours) == 1 && len(theirs) == 1
}

// withoutSlots handles the server at addr after it has refused CLUSTER SLOTS for good.
//
// Each product has its own words for a missing cluster mode, and an ACL may hide the command. So the words do not
// decide, but the mode that HELLO reports.
func (t *Tracker) withoutSlots(ctx context.Context, addr string, refusal error) (*slotmap.Map, error) {
	mode := "standalone"
	if !isStandalone(refusal) {
		hello, err := t.queryAny(ctx, addr, "hello")
		if t.mayAnswerLater(err) {
			return nil, fmt.Errorf("%s: %w", addr, err)
		}
		mode = textOf(hello, "mode")
	}
	switch {
	case mode == "sentinel":
		return nil, fmt.Errorf("%s: %w: %w", addr, errSentinel, refusal)
	case mode != "cluster" && t.acceptsStandalone(addr):
		return oneShard(addr)
	case mode == "standalone":
		return nil, fmt.Errorf("%s: not a cluster node, so it needs %s and must be the only address: %w", addr, t.opts.StandaloneAdvice, refusal)
	default:
		return nil, fmt.Errorf("%s: %w", addr, refusal)
	}
}

// imitatesCluster reports whether the server at addr is a plain one, although it has sent the slot map of a cluster with
// one node, as miniredis does. HELLO alone cannot tell: a proxy may call itself standalone and still enforce slots.
func (t *Tracker) imitatesCluster(ctx context.Context, addr string) bool {
	known := t.known.Load()
	wasPlain := t.IsEndpoint(known)
	if !t.opts.PrefersStandalone || known != nil && !wasPlain {
		return false
	}
	hello := redis.NewCmd(ctx, "hello", 2) // miniredis needs the version
	err := t.opts.Query(ctx, addr, hello)
	standalone := textOf(hello.Val(), "mode") == "standalone"
	if standalone {
		err = t.opts.Query(ctx, addr, redis.NewCmd(ctx, "exists", "slotmesh:a", "slotmesh:b")) // in two slots
	}
	if t.mayAnswerLater(err) {
		return wasPlain
	}
	return standalone && err == nil
}

var errSentinel = errors.New("this is a Sentinel: use NewFailoverClient, or set MasterName in the options of New or NewUniversalClient")

// loadStandalone returns the slot map for Options.Standalone. The first load checks the server.
func (t *Tracker) loadStandalone(ctx context.Context) (*slotmap.Map, error) {
	addr := t.opts.Seeds[0]
	if t.opts.AnyServer || t.known.Load() != nil {
		return oneShard(addr)
	}
	ctx, cancel := t.limitQuery(ctx)
	defer cancel()
	cmd := redis.NewCmd(ctx, "hello")
	err := t.opts.Query(ctx, addr, cmd)
	switch mode := textOf(cmd.Val(), "mode"); {
	case t.mayAnswerLater(err):
		return nil, loadError{fmt.Errorf("%s: %w", addr, err)}
	case mode == "sentinel":
		return nil, wrongServerError{fmt.Errorf("%s: %w", addr, errSentinel)}
	case mode == "cluster":
		// Managed services offer clusters of one shard, which programs use like a plain server.
		slots := redis.NewSliceCmd(ctx, "cluster", "slots")
		if err := t.opts.Query(ctx, addr, slots); t.mayAnswerLater(err) {
			return nil, loadError{fmt.Errorf("%s: %w", addr, err)}
		}
		if m, err := parseSlots(slots.Val(), addr); err != nil || len(m.Shards()) != 1 {
			return nil, wrongServerError{fmt.Errorf("%s is a node of a cluster: remove Options.Standalone", addr)}
		}
	}
	return oneShard(addr)
}

// Moved is like MovedAll, for one slot.
func (t *Tracker) Moved(slot uint16, addr string, from *slotmap.Map) bool {
	return t.MovedAll([]slotmap.Moved{{Slot: slot, Addr: addr}}, from) > 0
}

// MovedAll stores redirections in the slot map, except with Options.Standalone. There the map must keep its one server,
// or else a command such as FLUSHALL could reach another node of that server's cluster.
func (t *Tracker) MovedAll(moved []slotmap.Moved, from *slotmap.Map) int {
	if t.opts.Standalone {
		return 0
	}
	return t.Cache.MovedAll(moved, from)
}

// A wrongServerError means that the options are for another kind of server.
type wrongServerError struct{ error }

// Permanent tells package routing that further attempts to load the slot map will fail too.
func (wrongServerError) Permanent() bool { return true }

// oneShard returns a slot map in which one master serves all slots.
func oneShard(master string, replicas ...string) (*slotmap.Map, error) {
	entry := []any{int64(0), int64(hashtag.Slots - 1)}
	for _, addr := range append([]string{master}, replicas...) {
		if strings.HasPrefix(addr, "/") { // a Unix socket: slotmap.Parse takes the path from the origin
			entry = append(entry, []any{"", int64(0)})
			continue
		}
		host, service, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		port, err := strconv.ParseInt(service, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("port of %s: %w", addr, err)
		}
		entry = append(entry, []any{host, port})
	}
	return slotmap.Parse([]any{entry}, master)
}
