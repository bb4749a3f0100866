// Package testbed runs the tests of package admin on embedded nodes and on real servers.
package testbed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// Password is the password of all test nodes. Because the nodes require it, every test also checks that the admin
// operations authenticate.
const Password = "s3cret"

// Shape describes the nodes of a test. With 0 masters there is no cluster, only spare nodes.
type Shape struct {
	Masters, Replicas, Spares int

	NodeTimeout time.Duration // defaults to a minute on real servers, so that a slow test machine does not trigger a failover
	Config      []string      // only for real servers
	Server      string        // the path of the real server; defaults to that of realcluster.Find
	Version     string        // the server that embedded nodes imitate
}

// Servers controls the nodes of a test, whether embedded or real.
type Servers interface {
	Do(ctx context.Context, addr string, args ...any) (any, error)
	Kill(addr string) error
	Restart(ctx context.Context, addr string) error
	Pause(addr string) error
	Resume(addr string) error
}

// A Bed is the cluster of one test.
type Bed struct {
	*testing.T
	Shape   Shape
	Admin   *admin.Admin
	Options admin.Options
	IsReal  bool
	Kills   int // number of Admin crashes that Interrupt has simulated

	// The addresses at the start. Replicas[i] belongs to Masters[i%len(Masters)].
	Masters, Replicas, Spares []string

	servers    map[string]Servers
	random     *rand.Rand
	extraCalls chan struct{} // each value lets the background load skip its pause before one call
	calling    *sync.RWMutex // the background load holds the read lock during each call
}

// Thorough reports whether to run the slow tests on real servers. They run in the soak, or if SLOTMESH_SERVER is set.
func Thorough() bool { return integration.Soak() || integration.ServerChosen() }

// Slow skips a test unless the run is [Thorough].
func Slow(t *testing.T) {
	if !Thorough() {
		t.Skip("a slow test; the tag soak or SLOTMESH_SERVER runs it")
	}
}

// Run runs a test on embedded nodes, and also on real servers if the run is [Thorough].
func (s Shape) Run(t *testing.T, test func(*Bed)) { s.run(t, test, Thorough()) }

// Everywhere runs a test on embedded nodes and on real servers.
func (s Shape) Everywhere(t *testing.T, test func(*Bed)) { s.run(t, test, true) }

func (s Shape) run(t *testing.T, test func(*Bed), alsoReal bool) {
	t.Parallel()
	t.Run("embedded", func(t *testing.T) { s.Embedded(t, test) })
	if alsoReal {
		t.Run("real", func(t *testing.T) { test(s.Real(t)) })
	}
}

// Embedded runs a test on embedded nodes in virtual time.
func (s Shape) Embedded(t *testing.T, test func(*Bed)) {
	integration.RequireEmbedded(t)
	synctest.Test(t, func(t *testing.T) { test(s.InMemory(t)) })
}

// Another starts a second cluster of the same kind.
func (b *Bed) Another(s Shape) *Bed {
	start := s.InMemory
	if b.IsReal {
		start = s.Real
	}
	other := start(b.T)
	other.random = b.random // share the random generator: a new one with the same seed would repeat the same crash points
	return other
}

// InMemory starts embedded nodes.
func (s Shape) InMemory(t *testing.T) *Bed {
	c := clustertest.Start(t, clustertest.Config{
		Elect: true, InMemory: true, Password: Password, NodeTimeout: s.NodeTimeout, Version: s.Version,
		Masters: max(1, s.Masters), Replicas: s.Replicas, Spares: s.Spares,
	})
	b := &Bed{T: t, servers: map[string]Servers{}, Options: admin.Options{Dialer: c.Dialer}}
	addrs := slices.Concat(c.Addrs()[:s.Masters*(1+s.Replicas)], c.Spares())
	for _, addr := range addrs {
		b.servers[addr] = c
	}
	b.open(s, addrs)
	return b
}

// Real starts real servers, and joins them with Create.
func (s Shape) Real(t *testing.T) *Bed {
	b := &Bed{T: t, IsReal: true, servers: map[string]Servers{}, Options: admin.Options{Dialer: new(net.Dialer).DialContext}}
	var addrs []string
	for range s.Masters*(1+s.Replicas) + s.Spares {
		addrs = append(addrs, b.StartSpare(s))
	}
	if s.NodeTimeout == 0 {
		b.Options.Timeout = 30 * time.Second
	}
	if b.open(s, addrs); s.Masters > 0 {
		b.Apply(b.Admin.Create(t.Context(), slices.Concat(b.Masters, b.Replicas), s.Replicas))
	}
	return b
}

// StartSpare starts a real server with the settings of s, and returns its address. It is in none of the Bed's lists.
func (b *Bed) StartSpare(s Shape) string {
	timeout := fmt.Sprint("cluster-node-timeout ", cmp.Or(s.NodeTimeout, time.Minute).Milliseconds())
	lines := append([]string{"cluster-enabled yes", timeout}, s.Config...)
	c := realcluster.Start(b.T, realcluster.Config{Standalone: true, Password: Password, ConfigLines: lines, Server: s.Server})
	b.servers[c.Addrs()[0]] = c
	return c.Addrs()[0]
}

func (b *Bed) open(s Shape, addrs []string) {
	b.Shape = s
	members := len(addrs) - s.Spares
	b.Masters, b.Replicas, b.Spares = addrs[:s.Masters], addrs[s.Masters:members], addrs[members:]
	b.Options.Addrs, b.Options.Password = addrs[:cmp.Or(members, len(addrs))], Password
	b.Options.Locate = func(addr string) (host, zone string) { return addr, "" }
	b.extraCalls, b.calling = make(chan struct{}, callsPerChange), new(sync.RWMutex)
	b.Admin, b.random = b.NewAdmin(b.Options), rand.New(rand.NewPCG(testseed.First(b.T), 0))
}

// NewAdmin returns an Admin that is closed at the end of the test.
func (b *Bed) NewAdmin(o admin.Options) *admin.Admin {
	a, err := admin.New(o)
	require.NoError(b, err)
	b.Cleanup(func() { _ = a.Close() })
	return a
}

// Server returns the Servers value that controls the node at addr.
func (b *Bed) Server(addr string) Servers { return b.servers[addr] }

// Kill stops the nodes immediately, as a crash would.
func (b *Bed) Kill(addrs ...string) {
	for _, addr := range addrs {
		assert.NoError(b, b.servers[addr].Kill(addr))
	}
}

// Do runs a command on the node at addr and returns the reply. The test fails if the command fails.
func (b *Bed) Do(addr string, args ...any) any {
	b.Helper()
	reply, err := b.servers[addr].Do(b.Context(), addr, args...)
	require.NoError(b, err, "%.60v at %s", args, addr)
	return reply
}

// ID returns the ID of a node.
func (b *Bed) ID(addr string) string { return b.Do(addr, "CLUSTER", "MYID").(string) }

// Try takes the two results of a planning method, such as Admin.Reshard. It returns err if planning failed. Otherwise
// it runs the plan and returns the error of Run.
func (b *Bed) Try(plan *admin.Plan, err error) error {
	if err != nil {
		return err
	}
	return Finish(b.Context(), plan, nil)
}

// Finish runs a plan. Unlike Plan.Run, it succeeds if deleted keys may be back: a test that causes failures checks the keys itself.
func Finish(ctx context.Context, plan *admin.Plan, progress func(admin.Progress)) error {
	if err := plan.Run(ctx, progress); !errors.Is(err, admin.ErrMayBeBack) {
		return err
	}
	return nil
}

// Apply runs a plan that must succeed, and returns the events that have a note.
func (b *Bed) Apply(plan *admin.Plan, err error) (notes []admin.Progress) {
	b.Helper()
	require.NoError(b, err)
	err = Finish(b.Context(), plan, func(p admin.Progress) {
		if p.Note != "" {
			notes = append(notes, p)
		}
	})
	require.NoError(b, err, plan.String())
	return notes
}

// Await waits until check returns nil.
func (b *Bed) Await(check func() error) {
	b.Helper()
	require.NoError(b, retry.Do(b.Context(), time.Minute, check))
}

// AwaitHealth waits until the health report of the cluster meets the given condition, and returns that report.
func (b *Bed) AwaitHealth(holds func(*admin.Health) bool) (h *admin.Health) {
	b.Helper()
	b.Await(func() error {
		if h = b.Health(); !holds(h) {
			return errors.New(h.String())
		}
		return nil
	})
	return h
}

// Health returns the current health of the cluster.
func (b *Bed) Health() *admin.Health {
	b.Helper()
	h, err := b.Admin.Health(b.Context())
	require.NoError(b, err)
	return h
}

// Finds reports whether h has a finding with one of the codes.
func Finds(h *admin.Health, codes ...string) bool {
	return slices.ContainsFunc(h.Findings, func(f admin.Finding) bool { return slices.Contains(codes, f.Code) })
}

// IsSound reports whether h has no finding, except that the cluster is small: some tests save time with two masters.
func IsSound(h *admin.Health) bool {
	return !slices.ContainsFunc(h.Findings, func(f admin.Finding) bool { return f.Code != "two-masters" })
}

// RequireSettled checks that no slot is migrating or importing, and that each slot has exactly one owner.
func (b *Bed) RequireSettled() {
	b.Helper()
	h := b.Health()
	require.False(b, Finds(h, "open-slot", "uncovered", "disagreement", "master-down"), h.String())
}

// SlotCounts returns the number of slots of each master. Masters without slots are left out.
func (b *Bed) SlotCounts() map[string]int {
	counts := map[string]int{}
	for _, n := range b.Health().Nodes {
		if len(n.Slots) > 0 {
			counts[n.Addr] = slotset.Count(n.Slots)
		}
	}
	return counts
}
