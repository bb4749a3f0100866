package slotmesh

import (
	"context"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/routing"
	"github.com/slotmesh/slotmesh/slotmap"
)

// keepNodeClient is how long a node's client stays open after its address has left the cluster. Callers may still
// use the client during this time. A new role or ID does not count, because subscriptions must outlast a failover.
const keepNodeClient = time.Minute

// A nodeKey names a node's client. A new cluster at the same addresses gets new clients, because the connections of the
// former ones may still lead to the old cluster.
type nodeKey struct {
	cluster int // counts the changes of the cluster
	addr    string
}

// nodeClients contains the go-redis clients for single nodes, one for each address as in go-redis. It creates a
// client when a caller first needs it.
type nodeClients struct {
	router *routing.Router
	create func(addr string) *redis.Client
	follow sync.Once // used to subscribe only once to changes of the slot map
	pops   popKeeper

	mu      sync.Mutex
	cluster int // of the current slot map; see nodeKey
	clients map[nodeKey]*nodeClient
	others  map[io.Closer]func() bool // clients of one caller, such as those for MONITOR; the function stops watching the caller's context
	onNew   []func(*redis.Client)
	closed  bool
	closing sync.WaitGroup // counts the clients that are being closed because their nodes have left
}

// A nodeClient holds the go-redis client for one node. The go-redis client is created on first use.
type nodeClient struct {
	create sync.Once
	redis  atomic.Pointer[redis.Client] // nil before the creation and after close
	closed atomic.Bool
	expiry *time.Timer // timer that closes the client; nil while the node is in the slot map; guarded by nodeClients.mu
}

func newNodeClients(router *routing.Router, create func(addr string) *redis.Client) *nodeClients {
	return &nodeClients{router: router, create: create, clients: make(map[nodeKey]*nodeClient), others: make(map[io.Closer]func() bool)}
}

// onNewNode registers a function that is called with each new client.
func (s *nodeClients) onNewNode(fn func(*redis.Client)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onNew = append(s.onNew[:len(s.onNew):len(s.onNew)], fn)
}

// get returns the client for a node. It creates the client if there is none.
func (s *nodeClients) get(addr string) (*redis.Client, error) {
	s.follow.Do(func() { s.router.Subscribe(s.changed) })
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil, ErrClosed
	}
	key := nodeKey{s.cluster, addr}
	n := s.clients[key]
	if n == nil {
		n = new(nodeClient)
		s.clients[key] = n
	} else if n.expiry != nil && n.expiry.Stop() { // a master without slots is not in the slot map
		n.expiry.Reset(keepNodeClient)
	}
	onNew := s.onNew
	s.mu.Unlock()
	n.create.Do(func() { // do not hold s.mu here: the callbacks in onNew may call methods that lock s.mu
		client := s.create(addr)
		if client == nil { // from ClusterOptions.NewClient, or during Close
			return
		}
		n.redis.Store(client)
		for _, fn := range onNew {
			fn(client)
		}
	})
	if n.closed.Load() {
		n.close() // the first call may have come before the client existed
	}
	if client := n.redis.Load(); client != nil {
		return client, nil
	}
	return nil, ErrClosed
}

// changed is called with each new slot map. If an address has left the map, its client is closed after
// the delay keepNodeClient. If it comes back before then, the client stays open.
func (s *nodeClients) changed(d slotmap.Delta) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if isOtherCluster(d.From, d.To) {
		s.cluster++
	}
	current := make(map[nodeKey]bool)
	for _, role := range rolesOf(d.To) {
		current[nodeKey{s.cluster, role.addr}] = true
	}
	for key, n := range s.clients {
		switch {
		case s.closed:
		case !current[key] && n.expiry == nil:
			n.expiry = time.AfterFunc(keepNodeClient, func() { s.expire(key, n) })
		case current[key] && n.expiry != nil:
			n.expiry.Stop()
			n.expiry = nil
		}
	}
}

// isOtherCluster reports whether two slot maps have node IDs, and none in common.
func isOtherCluster(from, to *slotmap.Map) bool {
	if from == nil {
		return false
	}
	former := make(map[string]bool)
	for _, n := range from.Nodes() {
		if n.ID != "" {
			former[n.ID] = true
		}
	}
	return len(former) > 0 && !slices.ContainsFunc(to.Nodes(), func(n slotmap.Node) bool { return n.ID == "" || former[n.ID] })
}

// expire closes the node client n, unless its node has reappeared in the slot map in the meantime.
func (s *nodeClients) expire(key nodeKey, n *nodeClient) {
	s.mu.Lock()
	if s.closed || n.expiry == nil {
		s.mu.Unlock()
		return
	}
	delete(s.clients, key)
	s.closing.Add(1)
	s.mu.Unlock()
	defer s.closing.Done()
	n.close()
}

// close closes the go-redis client. It does not wait for a creation, which runs users' functions that may be its caller.
func (n *nodeClient) close() {
	n.closed.Store(true)
	if client := n.redis.Swap(nil); client != nil {
		_ = client.Close()
	}
}

// close closes all clients, and waits until they are closed.
func (s *nodeClients) close() {
	s.mu.Lock()
	s.closed = true
	all, others := s.clients, s.others
	s.clients, s.others = nil, nil
	s.mu.Unlock()
	for c, stop := range others {
		stop()
		_ = c.Close()
	}
	for _, n := range all {
		if n.expiry != nil {
			n.expiry.Stop()
		}
		n.close()
	}
	s.closing.Wait()
}

// closeAfter ensures that c is closed when ctx ends or s is closed. If s is
// already closed, closeAfter closes c at once and returns ErrClosed.
func (s *nodeClients) closeAfter(ctx context.Context, c io.Closer) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		_ = c.Close()
		return ErrClosed
	}
	s.others[c] = context.AfterFunc(ctx, func() {
		s.mu.Lock()
		delete(s.others, c)
		s.mu.Unlock()
		_ = c.Close()
	})
	return nil
}
