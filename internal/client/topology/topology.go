// Package topology keeps the slot map of a cluster up to date.
//
// A [Tracker] loads the slot map from the nodes. When one node reports a change, the Tracker asks other nodes and
// believes the majority. If there is no majority, it believes the master with the highest config epoch. While a
// master is unavailable, the Tracker checks whether a replica has taken over. The Tracker can also ask nodes for
// their availability zones.
//
// The Tracker ignores nodes of other clusters. At the start, it chooses the cluster that most seeds belong to.
// Later it recognizes this cluster by the IDs of the nodes: see [Tracker.CheckNode].
//
// A master with replicas behind Sentinels is a slot map with one shard from another source: see [SentinelOptions].
//
// The package has no connections of its own. It queries nodes with a function in [Options].
package topology

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/slotmap"
)

// Options configure a Tracker. All functions must be safe for concurrent use, and all except Load are required.
type Options struct {
	// Seeds are the addresses (host:port) to query when no slot map is known yet. Later they are queried together with
	// the nodes of the slot map. At least one seed is required.
	Seeds []string

	// Load is an optional function that supplies the slot map. If it is set, the Tracker does not ask the nodes for
	// the map, and Seeds may be empty.
	Load func(ctx context.Context) (*slotmap.Map, error)

	// AllowStandalone makes the Tracker accept a server without cluster mode, if this server is the only seed. The slot
	// map then says that the server serves all slots.
	AllowStandalone bool

	// Standalone says that the only seed is a server without cluster mode. The Tracker does not ask it for a slot map.
	Standalone bool

	// PrefersStandalone, with AllowStandalone, takes a plain server for what it is even if it answers CLUSTER SLOTS.
	PrefersStandalone bool

	// AnyServer lets the seed of Standalone be any one server, such as a Sentinel or a node of a cluster.
	AnyServer bool

	// Sentinel, if set, makes the Tracker get the slot map from Sentinels.
	Sentinel *SentinelOptions

	// Endpoint is required with Standalone and AllowStandalone.
	Endpoint EndpointOptions

	// StandaloneAdvice is the setting that the error about a server without cluster mode recommends.
	StandaloneAdvice string

	// SkipClusterCheck makes the Tracker treat all servers as nodes of its cluster.
	SkipClusterCheck bool

	// NewClusterAfter is how long the Tracker waits before it switches to another cluster. It switches only if most
	// seeds belong to the other cluster, and no node of the old cluster sends a slot map. The default is 10 s.
	// With a negative value, the Tracker never switches.
	NewClusterAfter time.Duration

	// TryConnect opens a new connection to addr and closes it again. If Tracker.CheckNode rejects the connection, the
	// returned error must wrap the error of CheckNode.
	TryConnect func(ctx context.Context, addr string) error

	// Reconnect replaces the open connections to addr, so that Tracker.CheckNode is called again.
	Reconnect func(addr string)

	// OnForeignNode is called when the server at addr turns out not to belong to the cluster. The node ID may be empty.
	OnForeignNode func(addr, id string)

	// OnNewCluster is called when the Tracker switches to the cluster of the given seeds.
	OnNewCluster func(seeds []string)

	// Query sends cmd to the node at addr and returns cmd.Err(). An error reply from the node is a redis.Error.
	// Query must not queue behind other commands for the node, which may be stuck. It must return soon after ctx ends.
	Query func(ctx context.Context, addr string, cmd redis.Cmder) error

	// TimeToConnect returns how long a new connection to a healthy node may take.
	TimeToConnect func() time.Duration

	// Available reports whether the node at addr is neither down nor suspect. Nodes that are not available are queried
	// last. For a node that was never used, the result is true.
	Available func(addr string) bool

	// Temporary reports whether the error reply err is temporary, such as LOADING.
	Temporary func(err error) bool

	// NeedsTakeover reports whether a master in the current slot map needs a replacement.
	// This is true if the master is unavailable and callers want to send commands to it.
	NeedsTakeover func(master string) bool

	// Go runs f in a goroutine. When the client closes, it cancels ctx and waits for f to return.
	// On a closed client, Go does nothing.
	Go func(f func(ctx context.Context))

	// Refresh controls how often the slot map is loaded. Setting its MinInterval to -1 also disables the Tracker's own
	// limit of five queries per second.
	Refresh slotmap.CacheOptions
}

// A Tracker keeps the slot map of a cluster up to date. It is safe for concurrent use.
//
// The embedded Cache provides Close, and the methods to read, refresh and correct the map.
type Tracker struct {
	*slotmap.Cache
	opts Options

	// The field `known` holds the same slot map as t.Cache. A subscription to the Cache keeps it up to date.
	//
	// The code that loads a slot map must read this field instead of t.Cache. NewCache may start a load before it
	// returns, and at that point t.Cache is still nil.
	known atomic.Pointer[slotmap.Map]
	// The field `first` passes the initial slot map to the Cache. LoadFirst stores the map here, and the next call of
	// Tracker.source takes it.
	first atomic.Pointer[slotmap.Map]

	sentinels      sentinels
	endpoint       endpoint
	members        membership
	watchingSeeds  atomic.Bool               // the goroutine of watchSeeds is running
	nextCluster    atomic.Pointer[seedGroup] // cluster to switch to when the slot map is next loaded; usually nil
	admitBusyUntil atomic.Pointer[time.Time] // see AdmitBusyNodes

	checks    checks
	queries   rateLimit
	newMaster atomic.Pointer[string] // address of a replica that took over; the next load queries it first

	watching sync.Mutex
	watched  map[string]bool // masters whose replicas are being polled for a failover; guarded by the mutex `watching`
}

// New returns a Tracker that has no slot map yet. Call LoadFirst to load one.
func New(opts Options) *Tracker {
	opts.Seeds = slices.Compact(slices.Sorted(slices.Values(opts.Seeds))) // remove duplicates, so that no seed votes twice
	t := &Tracker{opts: opts, watched: make(map[string]bool)}
	t.members.servers = make(map[string]*server)
	if opts.Sentinel != nil {
		t.sentinels.changed = make(chan struct{})
		t.useSentinels(nil)
	}
	t.checks.master = rand.N(1 << 30)
	t.queries.unlimited = opts.Refresh.MinInterval < 0
	opts.Refresh.Timeout = cmp.Or(opts.Refresh.Timeout, -1) // see Tracker.source
	t.Cache = slotmap.NewCache(t.source, opts.Refresh)
	t.Subscribe(func(d slotmap.Delta) { t.known.Store(d.To) })
	return t
}

// LoadFirst loads the first slot map. If ctx ends first, the error says what went wrong with each seed.
//
// To get these details, LoadFirst queries the seeds itself, with ctx, and then hands the map to the Cache. If it only
// called Refresh, the error would say no more than that ctx has ended.
func (t *Tracker) LoadFirst(ctx context.Context) error {
	slots, err := t.load(ctx)
	if err != nil {
		return err
	}
	t.first.Store(slots)
	return t.Refresh(ctx)
}

// The method `source` loads the slot map. The slotmap.Cache uses this method as its slotmap.Source.
func (t *Tracker) source(ctx context.Context) (*slotmap.Map, error) {
	if slots := t.first.Swap(nil); slots != nil && t.known.Load() == nil { // a map that was loaded meanwhile may be newer
		return slots, nil
	}
	if t.opts.Refresh.Timeout == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, loadTimeout+t.opts.TimeToConnect())
		defer cancel()
	}
	return t.load(ctx)
}
