//go:build integration

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/internal/shared/serverinfo"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// A site has the servers of one year, and runs ops as an unattended script does.
type site struct {
	*testing.T
	config  []string
	servers map[string]*realcluster.Cluster
	seeds   []string
	client  *slotmesh.Client
	lasting int // the keys that must survive everything are value:0 to value:lasting-1
}

// A filling fills a cluster, and returns what its clients go on doing, or nil.
type filling func(*site) (traffic func(ctx context.Context, turn int))

// Nothing is in danger in these years, so no command may fail or need a flag.
func TestYearOfOrdinaryWork(t *testing.T) {
	integration.RequireSoak(t)
	for name, kind := range map[string]struct {
		config []string
		fill   filling
	}{
		"full cache": {[]string{"maxmemory 16mb", "maxmemory-policy allkeys-lru"}, fullCache},
		"full store": {[]string{"maxmemory 24mb", "maxmemory-policy noeviction"}, fullStore},
		"sessions":   {[]string{"appendonly yes"}, sessions},
		"empty":      {nil, func(*site) func(context.Context, int) { return nil }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &site{T: t, config: kind.config, servers: map[string]*realcluster.Cluster{}}
			s.year(kind.fill)
		})
	}
}

func (s *site) year(fill filling) {
	backups, nights := s.TempDir(), 0
	night := func() (backup string) {
		nights++
		backup = filepath.Join(backups, strconv.Itoa(nights))
		s.ops("backup", "-yes", backup)
		s.ops("verify", backup)
		s.ops("prune", "-last", "2", "-yes", backups)
		s.ops("info")
		s.requireHealthy()
		return backup
	}
	nodes := s.create(1)
	stop := s.keepBusy(fill(s))
	night()

	master, replica := s.start(), s.start()
	s.ops("add", "-yes", master)
	s.ops("add", "-replica-of", master, "-yes", replica)
	s.ops("rebalance", "-yes")
	night()
	s.ops("reshard", "-count", "50", "-yes", nodes[2])
	s.ops("fix", "-yes")

	// An upgrade of one shard.
	all := s.health().Nodes
	first := all[slices.IndexFunc(all, func(n admin.Node) bool { return n.Addr == nodes[0] })]
	successor := all[slices.IndexFunc(all, func(n admin.Node) bool { return n.MasterID == first.ID })].Addr
	s.restart(successor)
	s.ops("failover", "-yes", successor)
	s.restart(first.Addr)
	night()

	s.ops("remove", "-yes", master, replica)
	s.ops("rebalance", "-yes")
	backup := night()
	stop()
	s.requireLastingKeys()

	// The data goes to a new cluster of the same size, and from there to a third one.
	source := s.create(0)[0]
	s.ops("restore", "-yes", backup)
	s.requireLastingKeys()
	s.create(0)
	s.ops("import", "-yes", "redis://"+source)
	s.requireLastingKeys()
}

func (s *site) ops(args ...string) {
	s.Helper()
	var out strings.Builder
	code := run(s.Context(), append(args, "-addrs", strings.Join(s.seeds, ",")), &out, &out)
	require.Equal(s, exitOK, code, "ops %v\n%s", args, &out)
}

func (s *site) health() (h admin.Health) {
	var stdout, stderr strings.Builder
	run(s.Context(), []string{"health", "-json", "-addrs", strings.Join(s.seeds, ",")}, &stdout, &stderr)
	require.NoError(s, json.Unmarshal([]byte(stdout.String()), &h), stderr.String())
	return h
}

// requireHealthy accepts the warnings that are true of a full store, and of a cluster on one machine.
func (s *site) requireHealthy() {
	s.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		h := s.health()
		h.Findings = slices.DeleteFunc(h.Findings, func(f admin.Finding) bool {
			return f.Severity == admin.Warning && slices.Contains([]string{"same-place", "majority", "memory"}, f.Code)
		})
		if len(h.Findings) == 0 && len(h.Nodes) > 0 {
			return
		}
		require.True(s, time.Now().Before(end), h.String())
	}
}

func (s *site) start() (addr string) {
	lines := append([]string{"cluster-enabled yes", "cluster-node-timeout 15000", "repl-backlog-size 1mb"}, s.config...)
	c := realcluster.Start(s.T, realcluster.Config{Standalone: true, ConfigLines: lines})
	s.servers[c.Addrs()[0]] = c
	return c.Addrs()[0]
}

// create makes a cluster of three shards, to which the later commands go.
func (s *site) create(replicas int) (nodes []string) {
	for range 3 * (1 + replicas) {
		nodes = append(nodes, s.start())
	}
	s.seeds = nodes[:3]
	s.ops(append([]string{"create", "-replicas", strconv.Itoa(replicas), "-yes"}, nodes...)...)
	client := slotmesh.NewWith(&slotmesh.Options{Addrs: s.seeds}, nil)
	s.Cleanup(func() { _ = client.Close() })
	s.client = client
	return nodes
}

func (s *site) restart(addr string) {
	require.NoError(s, s.servers[addr].Restart(s.Context(), addr))
	s.requireHealthy()
}

func (s *site) keepBusy(traffic func(context.Context, int)) (stop func()) {
	ctx, cancel := context.WithCancel(s.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for turn := 0; traffic != nil && sleep.For(ctx, 5*time.Millisecond) == nil; turn++ {
			traffic(ctx, turn)
		}
	})
	stop = func() { cancel(); running.Wait() }
	s.Cleanup(stop)
	return stop
}

// value returns 2,000 bytes that depend on the number, and cannot be compressed.
func value(number int) string {
	bytes := make([]byte, 2000)
	_, _ = rand.NewChaCha8([32]byte{byte(number), byte(number >> 8), byte(number >> 16)}).Read(bytes)
	return string(bytes)
}

func (s *site) write(first, count int) {
	pipe := s.client.Pipeline()
	for i := first; i < first+count; i++ {
		pipe.Set(s.Context(), fmt.Sprint("value:", i), value(i), 0)
	}
	_, err := pipe.Exec(s.Context())
	require.NoError(s, err)
}

func (s *site) requireLastingKeys() {
	s.Helper()
	for i := range s.lasting {
		require.True(s, s.client.Get(s.Context(), fmt.Sprint("value:", i)).Val() == value(i), "value:%d", i)
	}
}

// figures returns a field of INFO for each of the first masters.
func (s *site) figures(name string) (numbers []int64) {
	for _, addr := range s.seeds {
		text, err := s.servers[addr].Do(s.Context(), addr, "INFO")
		require.NoError(s, err)
		for field, value := range serverinfo.All(text.(string)) {
			if number, err := strconv.ParseInt(value, 10, 64); field == name && err == nil {
				numbers = append(numbers, number)
			}
		}
	}
	return numbers
}

func fullCache(s *site) func(context.Context, int) {
	for next := 0; slices.Min(s.figures("evicted_keys")) < 1000; next += 100 {
		s.write(next, 100)
	}
	client := s.client
	return func(ctx context.Context, turn int) { client.Set(ctx, fmt.Sprint("page:", turn), value(turn), 0) }
}

func fullStore(s *site) func(context.Context, int) {
	for limit := s.figures("maxmemory")[0]; slices.Max(s.figures("used_memory")) < limit*93/100; s.lasting += 100 {
		s.write(s.lasting, 100)
	}
	client := s.client
	return func(ctx context.Context, turn int) { client.Incr(ctx, fmt.Sprint("visits:", turn%100)) }
}

func sessions(s *site) func(context.Context, int) {
	s.lasting = 1000
	s.write(0, s.lasting)
	client := s.client
	return func(ctx context.Context, turn int) {
		life, cart := time.Duration(1+turn%300)*100*time.Millisecond, fmt.Sprint("cart:", turn)
		client.Set(ctx, fmt.Sprint("session:", turn), turn, life)
		client.HSet(ctx, cart, "item", turn)
		if client.HPExpire(ctx, cart, life, "item").Err() != nil { // the server has no expiring fields
			client.PExpire(ctx, cart, life)
		}
	}
}
