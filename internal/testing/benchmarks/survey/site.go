package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/proxy"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/servers"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

const usualShards = 3

// siteKind says which servers a job needs. The zero value means a cluster of three masters.
type siteKind struct {
	shards     int
	replicas   int // of each master
	tls        bool
	standalone bool
	sentinels  int
	// forOps is for jobs that run programs. These cannot be given a dialer, and MIGRATE must be delayed too. So in their
	// delayed cells, the nodes announce the ports of the proxy as their own.
	forOps         bool
	announcesProxy bool // set by the cell
}

// A site provides the servers and their proxy for one cell after the other. Only one kind of servers runs at a time, because
// idle servers use CPU time too.
type site struct {
	delay, jitter time.Duration

	kind    siteKind
	cluster *servers.Cluster // nil while there are no servers
	proxy   *proxy.Process
	// admin and nodes prepare and inspect the data. nodes has a client for each server, the masters first.
	admin redis.UniversalClient
	nodes []*redis.Client
	// changed is set by a job that has moved slots. The next cell then gets new servers.
	changed bool
}

// prepare provides empty servers of the given kind.
func (s *site) prepare(ctx context.Context, kind siteKind) error {
	if s.cluster != nil && s.kind == kind && !s.changed {
		return s.flush(ctx)
	}
	if err := s.close(); err != nil {
		return err
	}
	return s.start(ctx, kind)
}

func (s *site) start(ctx context.Context, kind siteKind) (err error) {
	s.kind = kind
	config := realcluster.Config{Masters: kind.shards, Replicas: kind.replicas, Standalone: kind.standalone, Sentinels: kind.sentinels}
	if s.cluster, err = servers.Start(ctx, config, kind.tls); err != nil {
		return err
	}
	if s.proxy, err = proxy.StartProcess(slices.Concat(s.cluster.Addrs(), s.cluster.Sentinels()), s.delay, s.jitter); err != nil {
		return err
	}
	options := s.options()
	options.ReadTimeout, options.WriteTimeout = lapTimeout, lapTimeout
	s.admin = redis.NewUniversalClient(options)
	for _, addr := range s.cluster.Addrs() {
		s.nodes = append(s.nodes, redis.NewClient(&redis.Options{Addr: addr, TLSConfig: options.TLSConfig, ReadTimeout: lapTimeout, MaxRetries: -1}))
	}
	if kind.announcesProxy {
		return s.announceProxy(ctx)
	}
	return nil
}

// options returns the options that lead a client straight to the servers.
func (s *site) options() *redis.UniversalOptions {
	o := &redis.UniversalOptions{TLSConfig: s.cluster.Config.TLS()}
	if s.kind.sentinels > 0 {
		o.Addrs, o.MasterName = s.cluster.Sentinels(), realcluster.MasterName
	} else {
		masters := s.cluster.Masters()
		o.Addrs = masters[:min(len(masters), usualShards)]
	}
	return o
}

func (s *site) masters() []*redis.Client { return s.nodes[:len(s.cluster.Masters())] }

// announced returns the address under which the other nodes know a node.
func (s *site) announced(node *redis.Client) string {
	if s.kind.announcesProxy {
		return s.proxy.Addrs[node.Options().Addr]
	}
	return node.Options().Addr
}

// announceProxy makes each node pass for its proxy.
func (s *site) announceProxy(ctx context.Context) (err error) {
	for _, node := range s.nodes {
		_, port, _ := net.SplitHostPort(s.announced(node))
		err = errors.Join(err, node.ConfigSet(ctx, "cluster-announce-port", port).Err())
	}
	// A second MEET tells the new port at once. The next regular ping can be a minute away.
	for _, node := range s.nodes {
		for _, other := range s.nodes {
			if host, port, _ := net.SplitHostPort(other.Options().Addr); other != node {
				err = errors.Join(err, node.ClusterMeet(ctx, host, port).Err())
			}
		}
	}
	if err != nil {
		return err
	}
	return await(ctx, "the nodes to learn the ports of the proxy", func() bool {
		return !slices.ContainsFunc(s.nodes, func(node *redis.Client) bool {
			view := node.ClusterNodes(ctx).Val()
			return strings.Count(view, "\n") != len(s.nodes) || strings.Contains(view, "disconnected") ||
				slices.ContainsFunc(s.nodes, func(other *redis.Client) bool { return !strings.Contains(view, s.announced(other)+"@") })
		})
	})
}

func (s *site) flush(ctx context.Context) (err error) {
	for _, master := range s.masters() {
		err = errors.Join(err, master.FlushAll(ctx).Err())
	}
	return err
}

// size returns the number of keys on all masters.
func (s *site) size(ctx context.Context) (keys int) {
	for _, master := range s.masters() {
		keys += int(must1(master.DBSize(ctx).Result()))
	}
	return keys
}

// awaitReplicas waits until the replicas have all earlier writes.
func (s *site) awaitReplicas(ctx context.Context) {
	offset := func(node *redis.Client) int {
		return must1(strconv.Atoi(node.InfoMap(ctx, "replication").Item("Replication", "master_repl_offset")))
	}
	masters := s.masters()
	for i, replica := range s.nodes[len(masters):] {
		want := offset(masters[i%len(masters)])
		must(await(ctx, "a replica", func() bool { return offset(replica) >= want }))
	}
}

// close stops the servers. The site can then start others.
func (s *site) close() (err error) {
	for _, node := range s.nodes {
		_ = node.Close()
	}
	if s.admin != nil {
		_ = s.admin.Close()
	}
	if s.proxy != nil {
		err = s.proxy.Close()
	}
	if s.cluster != nil {
		err = errors.Join(err, s.cluster.Close())
	}
	*s = site{delay: s.delay, jitter: s.jitter}
	return err
}

// await waits until `done` returns true.
func await(ctx context.Context, what string, done func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, lapTimeout)
	defer cancel()
	for !done() {
		if err := sleep.For(ctx, 2*time.Millisecond); err != nil {
			return fmt.Errorf("wait for %s: %w", what, err)
		}
	}
	return nil
}
