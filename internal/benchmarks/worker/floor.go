package worker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/benchmarks/clients"
	"github.com/slotmesh/slotmesh/slotmap"
)

// The type `floor` measures the minimum CPU cost of sending and receiving, without the work of a client. It sends
// requests that were encoded in advance, on one connection for each node. It only counts the replies.
type floor struct {
	slots *slotmap.Map
	nodes []*floorNode
}

func openFloor(ctx context.Context, config clients.Config) (runner, error) {
	slots, err := loadSlots(ctx, config.Addrs[0])
	if err != nil {
		return nil, err
	}
	f := &floor{slots: slots}
	for _, shard := range slots.Shards() {
		node, err := dialFloorNode(shard.Master.Addr)
		if err != nil {
			f.close()
			return nil, err
		}
		f.nodes = append(f.nodes, node)
	}
	return f, nil
}

func loadSlots(ctx context.Context, addr string) (*slotmap.Map, error) {
	client := redis.NewClient(&redis.Options{Addr: addr})
	defer client.Close()
	reply, err := client.Do(ctx, "cluster", "slots").Slice()
	if err != nil {
		return nil, err
	}
	return slotmap.Parse(reply, addr)
}

func (f *floor) close() {
	for _, n := range f.nodes {
		_ = n.conn.Close()
	}
}

// prepare returns the callers for the workload c. It returns one caller for each node, regardless of c.Callers. Each
// of them keeps several calls in flight, to simulate many callers.
//
// If c.Callers is 1, prepare instead returns a single caller that uses all nodes.
func (f *floor) prepare(c Cell) ([]caller, error) {
	names := c.Dataset().names()
	for _, n := range f.nodes {
		f.encode(n, c, names)
		if err := n.checkReply(); err != nil {
			return nil, err
		}
	}
	if c.Callers == 1 {
		return []caller{f.oneCaller(c)}, nil
	}
	var callers []caller
	for i, n := range f.nodes {
		perCall, calls := 1, shareOf(c.Callers, len(f.nodes), i)
		if c.ManyKeys() { // a call with many keys sends requests to all nodes
			perCall, calls = shareOf(c.Keys, len(f.nodes), i), c.Callers
		}
		if perCall*calls > 0 {
			callers = append(callers, func(count *counter) error { return n.stream(count, perCall, calls) })
		}
	}
	return callers, nil
}

// shareOf splits total as evenly as possible into `parts` parts, and returns the size of the part with the given
// index.
func shareOf(total, parts, index int) int { return (index+1)*total/parts - index*total/parts }

// encode encodes one request for each key that the node serves, up to 8 MB in total.
func (f *floor) encode(n *floorNode, c Cell, names []string) {
	n.requests, n.ends, n.next = nil, nil, 0
	value := valueOf(c.Size)
	for _, name := range names {
		if f.slots.Master(hashtag.Slot(name)) != n.addr || len(n.requests) > 8*megabyte {
			continue
		}
		args := []string{"GET", name}
		if !c.reads() {
			args = []string{"SET", name, value}
		}
		n.requests = appendRequest(n.requests, args)
		n.ends = append(n.ends, len(n.requests))
	}
	n.reply = "+OK\r\n"
	if c.reads() {
		n.reply = fmt.Sprintf("$%d\r\n%s\r\n", c.Size, value)
	}
}

func appendRequest(dst []byte, args []string) []byte {
	dst = fmt.Appendf(dst, "*%d\r\n", len(args))
	for _, arg := range args {
		dst = fmt.Appendf(dst, "$%d\r\n%s\r\n", len(arg), arg)
	}
	return dst
}

// oneCaller returns a caller that waits for the replies to each call before it makes the next call.
// A call with one key goes to a random node. A call with many keys goes to all nodes.
func (f *floor) oneCaller(c Cell) caller {
	return func(count *counter) error {
		if err := f.setDeadline(); err != nil {
			return err
		}
		for count.running() {
			nodes := f.nodes
			if !c.ManyKeys() {
				i := rand.IntN(len(f.nodes))
				nodes = f.nodes[i : i+1]
			}
			start := time.Now()
			if err := sendAndReceive(nodes, c.Keys); err != nil {
				return err
			}
			count.addLatency(time.Since(start))
			count.addKeys(c.Keys)
		}
		return nil
	}
}

// sendAndReceive spreads the requests evenly over the nodes and waits for all replies.
func sendAndReceive(nodes []*floorNode, requests int) error {
	for i, n := range nodes {
		if err := n.send(shareOf(requests, len(nodes), i)); err != nil {
			return err
		}
	}
	for i, n := range nodes {
		partial := 0
		for missing := shareOf(requests, len(nodes), i); missing > 0; {
			replies, err := n.receive(&partial)
			if err != nil {
				return err
			}
			missing -= replies
		}
	}
	return nil
}

func (f *floor) setDeadline() error {
	for _, n := range f.nodes {
		if err := n.conn.SetDeadline(time.Now().Add(callTimeout)); err != nil {
			return err
		}
	}
	return nil
}
