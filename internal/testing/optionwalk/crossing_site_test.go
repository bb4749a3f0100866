//go:build integration

package optionwalk

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// Events hit the shard of the tags `near` and `beside`, and only the slot of `near` moves. It moves to the master of `middle`.
var near, beside, middle, far = tagOf(0), tagOf(1), tagOf(6000), tagOf(12000)

func tagOf(slot uint16) string { return "{" + hashtag.ForSlot(slot) + "}" }

// Each of these keys has its name as its value, and nobody changes it. The first are so many that half of a slot has some of them.
var (
	fixedNear = []string{near + "fixed0", near + "fixed1", near + "fixed2", near + "fixed3", near + "fixed4", near + "fixed5", near + "fixed6", near + "fixed7"}
	fixedKeys = slices.Concat(fixedNear, []string{beside + "fixed", middle + "fixed", far + "fixed"})
)

var (
	largeKey, largeValue = near + "large", strings.Repeat("0123456789", 110_000) // above 1 MiB, the client treats a value as huge

	// Only the replica has this key, as if it had missed a DEL. So a read shows where it has run.
	lingeringPrefix = near + "lingering"
	lingeringKey    = lingeringPrefix + ":0"
)

// modestUser lacks INFO, among others.
const modestUser = "on >" + password + " ~* &* +@all -@dangerous"

// nodes is what embedded and real servers have in common.
type nodes interface {
	Addrs() []string
	Do(ctx context.Context, addr string, args ...any) (any, error)
	Kill(addr string) error
	Pause(addr string) error
	Resume(addr string) error
	Promote(ctx context.Context, replica string) error
	BeginMigration(ctx context.Context, slot uint16, to string) error
	MoveKeys(ctx context.Context, slot uint16, n int) (int, error)
	FinishMigration(ctx context.Context, slot uint16) error
	Close() error
}

// A site is a deployment in which each master has a replica. It serves one staging.
type site struct {
	endpoints
	ctx        context.Context
	deployment deployment
	nodes      nodes
	real       *realcluster.Cluster // one of these two is nil
	embedded   *clustertest.Cluster
	replica    string                   // of the first master
	helpers    map[any]*slotmesh.Client // by database; they prepare, feed and audit
	workers    []*worker

	mu  sync.Mutex
	err error // the first failure of the staging itself
}

// A siteStarter starts the servers for some cells.
type siteStarter func(s *site, c cell) error

func realServers(certificate *realcluster.TLS) siteStarter {
	return func(s *site, c cell) (err error) {
		cfg := realcluster.Config{
			Replicas: 1, NodeTimeout: 3 * second, Standalone: c.deployment == plain, Password: c.serverPassword(),
			ConfigLines: []string{"user app " + modestUser, "tcp-backlog 4096"},
		}
		if c.deployment == sentinel {
			cfg.Sentinels = 3
		}
		if c.event.hasNodeWithoutReplica {
			cfg.EmptyMasters = 1
		}
		if c.overTLS() {
			cfg.TLS, s.tlsConfig = certificate, certificate.Client
		}
		if s.real, err = realcluster.New(s.ctx, cfg); err != nil {
			return err
		}
		s.nodes, s.masters, s.sentinels, s.masterName = s.real, s.real.Masters(), s.real.Sentinels(), realcluster.MasterName
		s.first, s.replicas = s.masters[0], s.real.Addrs()[len(s.masters):2*len(s.masters)]
		s.do(s.replicas[0], "config", "rewrite") // it is then still a replica after a restart
		return nil
	}
}

func embeddedServers(s *site, c cell) (err error) {
	cfg := clustertest.Config{
		InMemory: true, Seed: 1, Replicas: 1, Standalone: c.deployment == plain,
		Password: c.serverPassword(), Users: map[string]string{"app": modestUser},
	}
	if c.deployment == sentinel {
		cfg.Sentinels = 1
	}
	if s.embedded, err = clustertest.New(cfg); err == nil {
		s.nodes, s.endpoints = s.embedded, endpointsOf(s.embedded)
	}
	return err
}

// fill stores the keys that calls only read.
func (s *site) fill(c cell) {
	s.replica, s.helpers = s.replicas[0], make(map[any]*slotmesh.Client)
	base := pick("Limits.Waiting=-1") // after a failover, all audits wait for the new master at once
	if c.overTLS() {
		base = append(base, withTLS.values...)
	}
	if c.option.logsIn {
		base = append(base, pick("Password="+password)...)
	}
	for _, vs := range []values{base, slices.Concat(base, pick("DB=3"))} {
		setup, ok := (&option{values: vs}).setupOn(s.deployment, false)
		if !ok {
			continue
		}
		helper := (&builder{setup: setup, endpoints: s.endpoints}).build().(*slotmesh.Client)
		s.helpers[setup.get("DB")] = helper
		for _, key := range fixedKeys {
			s.must(helper.Set(s.ctx, key, key, 0).Err())
		}
		s.must(helper.Set(s.ctx, largeKey, largeValue, 0).Err())
	}
	if s.real != nil {
		s.do(s.replica, "debug", "populate", 1, lingeringPrefix)
	}
}

func (s *site) close() {
	for _, helper := range s.helpers {
		_ = helper.Close()
	}
	s.must(s.nodes.Close())
}

// must records an error of the staging, whose results then do not count.
func (s *site) must(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = cmp.Or(s.err, err)
}

func (s *site) failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// do sends a command to a node, past the clients.
func (s *site) do(addr string, args ...any) any {
	reply, err := s.nodes.Do(s.ctx, addr, args...)
	if err != nil {
		s.must(fmt.Errorf("%v at %s: %w", args, addr, err))
	}
	return reply
}

func (s *site) doOnAll(args ...any) {
	for _, addr := range s.nodes.Addrs() {
		s.do(addr, args...)
	}
}

// awaitReply repeats a command until its reply contains a text.
func (s *site) awaitReply(addr, text string, args ...any) {
	for s.failure() == nil {
		reply, err := s.nodes.Do(s.ctx, addr, args...)
		if err == nil && strings.Contains(fmt.Sprint(reply), text) {
			return
		}
		if s.ctx.Err() != nil {
			s.must(fmt.Errorf("%v at %s has never returned %q", args, addr, text))
		}
		time.Sleep(50 * ms)
	}
}

// awaitReplicas waits until the replicas have all that was written so far.
func (s *site) awaitReplicas() {
	for i, tag := range []string{beside, middle, far}[:len(s.masters)] {
		s.must(s.helpers[nil].Set(s.ctx, tag+"marker", 1, 0).Err())
		s.awaitReply(s.replicas[i], "marker", "keys", "*marker")
	}
}

// awaitCalls lets an outage last until each worker that is not idle has begun and ended a call in it. A call that hangs shows later.
func (s *site) awaitCalls() {
	begun := time.Now()
	time.Sleep(outage)
	for _, w := range s.workers {
		for w.pace != idle && !w.hasCalledSince(begun) && time.Since(begun) < recoveryLimit {
			time.Sleep(50 * ms)
		}
	}
}

// silence keeps the first master and its replica from answering, as a slow command would at whichever node it runs.
func (s *site) silence(d time.Duration) (wait func()) {
	var silent sync.WaitGroup
	for _, addr := range []string{s.first, s.replica} {
		silent.Go(func() {
			if s.real != nil {
				_, _ = s.nodes.Do(s.ctx, addr, "debug", "sleep", d.Seconds()) // the event may kill the node
			} else {
				s.stop(addr, d)
			}
		})
	}
	return silent.Wait
}

func (s *site) stop(addr string, d time.Duration) {
	s.must(s.nodes.Pause(addr))
	time.Sleep(d)
	s.must(s.nodes.Resume(addr))
}

// countRuns returns a function that tells how often the first master, and any other node, has run markedScript with the key.
func (s *site) countRuns(key string) func() (atMaster, elsewhere int) {
	var counts []func() int
	for _, addr := range s.nodes.Addrs() {
		if s.embedded != nil {
			counts = append(counts, s.embedded.Fault(clustertest.Fault{Match: clustertest.Selector{Addr: addr, Key: key}, Count: -1}).Hits)
			continue
		}
		counts = append(counts, func() int {
			log, err := os.ReadFile(filepath.Join(s.dir(addr), "log"))
			s.must(err)
			return strings.Count(string(log), "has run "+key+"\n")
		})
	}
	return func() (atMaster, elsewhere int) {
		for _, count := range counts[1:] {
			elsewhere += count()
		}
		return counts[0](), elsewhere
	}
}

func (s *site) dir(addr string) string {
	dir, err := s.real.Dir(addr)
	s.must(err)
	return dir
}

// connect returns the client of a program with the option, and the function that closes it.
func (s *site) connect(o *option, control bool) (client redis.UniversalClient, end func()) {
	setup, _ := o.setupOn(s.deployment, control)
	inner := (&builder{setup: setup, endpoints: s.endpoints, control: control}).build()
	client = inner
	if o.bridge != nil && !control {
		client = o.bridge(inner.(*slotmesh.Client))
	}
	if o.hook != nil {
		client.AddHook(o.hook)
	}
	return client, func() {
		_ = client.Close()
		_ = inner.Close()
	}
}
