package topology

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A cluster is a fake cluster in memory that replies to the queries of a Tracker. The slots are divided into equal
// parts, and node i is the master of part i. A test can change what a node replies.
type cluster struct {
	mu       sync.Mutex
	addrs    []string
	replicas map[int][]string                   // maps a master's index to its replicas; every node lists them in its slot map
	answers  map[string]func(redis.Cmder) error // maps an address to the function that replies for this node, if any
	received []string                           // received commands, each in the form "address command"
	// reports maps a node's address to the slot map that the node reports. A slot map is a list with one
	// node index for each equal part of the slots. For example, {2, 0} means that node 2 serves the first part, and
	// node 0 serves the second part. If the list is nil, the node replies with an error.
	reports   map[string][]int
	claims    map[string]string // maps an address to this node's reply to CLUSTER NODES
	roles     map[string]string // maps an address to the role that this node reports
	unwell    map[string]bool   // nodes for which Available returns false
	takeovers map[string]bool   // masters for which NeedsTakeover returns true

	closed  context.Context
	close   context.CancelFunc
	running sync.WaitGroup
}

// errReply is an error reply of a node.
type errReply string

func (e errReply) Error() string { return string(e) }
func (errReply) RedisError()     {}

func newCluster(masters int) *cluster {
	c := &cluster{
		replicas:  map[int][]string{},
		answers:   map[string]func(redis.Cmder) error{},
		claims:    map[string]string{},
		roles:     map[string]string{},
		unwell:    map[string]bool{},
		takeovers: map[string]bool{},
	}
	for i := range masters {
		c.addrs = append(c.addrs, fmt.Sprintf("10.0.0.%d:7000", i+1))
	}
	c.closed, c.close = context.WithCancel(context.Background())
	return c
}

// options returns Options without a rate limit for queries. The first node is the only seed.
func (c *cluster) options() Options {
	return Options{
		Seeds:         c.addrs[:1],
		TryConnect:    func(context.Context, string) error { return nil },
		Reconnect:     func(string) {},
		OnForeignNode: func(string, string) {},
		Query:         c.query,
		TimeToConnect: func() time.Duration { return 0 },
		Available:     func(addr string) bool { return !c.is(c.unwell, addr) },
		Silent:        func(string) bool { return false },
		Temporary:     func(err error) bool { return strings.HasPrefix(err.Error(), "LOADING") },
		NeedsTakeover: func(master string) bool { return c.is(c.takeovers, master) },
		Go: func(f func(context.Context)) {
			if c.closed.Err() == nil {
				c.running.Go(func() { f(c.closed) })
			}
		},
		Refresh: slotmap.CacheOptions{MinInterval: -1, Period: -1},
	}
}

func (c *cluster) is(set map[string]bool, addr string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return set[addr]
}

func (c *cluster) set(set map[string]bool, addr string, value bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	set[addr] = value
}

// inBubble runs the function `test` in virtual time, with a Tracker that has loaded its first slot map.
func inBubble(t *testing.T, masters int, test func(t *testing.T, c *cluster, tracker *Tracker)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(masters)
		c.run(t, c.options(), test)
	})
}

// run runs the function `test` with a Tracker that has loaded its first slot map.
func (c *cluster) run(t *testing.T, opts Options, test func(t *testing.T, c *cluster, tracker *Tracker)) {
	t.Helper()
	tracker := New(opts)
	defer func() {
		c.close()
		tracker.Close()
		c.running.Wait()
	}()
	require.NoError(t, tracker.LoadFirst(t.Context()))
	test(t, c, tracker)
}

func (c *cluster) query(ctx context.Context, addr string, cmd redis.Cmder) error {
	err := c.answer(ctx, addr, cmd)
	cmd.SetErr(err)
	return err
}

func (c *cluster) answer(ctx context.Context, addr string, cmd redis.Cmder) error {
	name := cmd.Name()
	if name == "cluster" {
		name = cmd.Args()[1].(string)
	}
	c.mu.Lock()
	c.received = append(c.received, addr+" "+name)
	own := c.answers[addr]
	c.mu.Unlock()
	if own != nil {
		return own(cmd)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch name {
	case "slots":
		masters, ok := c.reports[addr]
		switch {
		case c.reports == nil:
			cmd.(*redis.SliceCmd).SetVal(c.slots(c.all()))
		case ok:
			cmd.(*redis.SliceCmd).SetVal(c.slots(masters))
		default:
			return errReply("LOADING Redis is loading the dataset in memory")
		}
	case "nodes":
		text, ok := c.claims[addr]
		if !ok {
			return errReply("ERR not told")
		}
		cmd.(*redis.StringCmd).SetVal(text)
	case "role":
		cmd.(*redis.SliceCmd).SetVal([]any{c.roles[addr]})
	default:
		return errReply("ERR unknown command")
	}
	return nil
}

func (c *cluster) all() []int {
	all := make([]int, len(c.addrs))
	for i := range all {
		all[i] = i
	}
	return all
}

// slots returns a reply to CLUSTER SLOTS in which the node masters[i] serves part i of the slots.
func (c *cluster) slots(masters []int) []any {
	var reply []any
	for part, master := range masters {
		entry := []any{int64(part * hashtag.Slots / len(masters)), int64((part+1)*hashtag.Slots/len(masters) - 1), c.node(c.addrs[master])}
		for _, addr := range c.replicas[master] {
			entry = append(entry, c.node(addr))
		}
		reply = append(reply, entry)
	}
	return reply
}

func (c *cluster) node(addr string) []any {
	host, port, _ := net.SplitHostPort(addr)
	number, _ := strconv.Atoi(port)
	return []any{host, int64(number), id(addr)}
}

// id returns the node ID of the node at addr.
func id(addr string) string {
	return fmt.Sprintf("%040s", strings.NewReplacer(".", "", ":", "").Replace(addr))
}

// report sets the slot map that each node reports. Node i reports maps[i], in the format of cluster.reports. Nodes
// without an entry reply with LOADING.
func (c *cluster) report(maps map[int][]int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reports = map[string][]int{}
	for i, masters := range maps {
		c.reports[c.addrs[i]] = masters
	}
}

// claim makes node i report that it serves the given slots, with the given config epoch.
func (c *cluster) claim(i, epoch int, slots string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.claims[c.addrs[i]] = fmt.Sprintf("%s %s@17000 myself,master - 0 0 %d connected %s\n", id(c.addrs[i]), c.addrs[i], epoch, slots)
}

// count returns the number of queries with the given name that the nodes have received.
func (c *cluster) count(name string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := 0
	for _, r := range c.received {
		if strings.HasSuffix(r, " "+name) {
			n++
		}
	}
	return n
}

// slot returns the first slot of range i. The slots are divided into equal ranges, one for each node.
func (c *cluster) slot(i int) uint16 { return uint16(i * hashtag.Slots / len(c.addrs)) }

// masters returns the index of the node that serves each slot range.
func (c *cluster) masters(slots *slotmap.Map) (masters []int) {
	for part := range c.addrs {
		masters = append(masters, slices.Index(c.addrs, slots.Master(c.slot(part))))
	}
	return masters
}
