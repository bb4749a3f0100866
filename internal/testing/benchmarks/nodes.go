package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

// measureManyNodes prints the memory and the connections that each client needs for a large cluster. The nodes are
// embedded ones, because so many real servers would fill the CPUs with their gossip.
func measureManyNodes(ctx context.Context, s *settings, w io.Writer) (err error) {
	cluster, err := clustertest.New(clustertest.Config{Masters: s.nodes})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	cell := worker.Cell{Command: "get", Keys: 1, Size: 64, Callers: 64, MaxKeys: s.maxKeys}
	config := clients.Config{Addrs: cluster.Addrs()[:min(3, s.nodes)], Timeout: time.Minute}
	fmt.Fprint(w, "| client | peak memory | connections |\n|---|--:|--:|\n")
	if err := cell.Dataset().Preload(ctx, config); err != nil {
		return fmt.Errorf("preload: %w", err)
	}
	for _, client := range s.clients {
		p, err := s.launcher.start(ctx, client, config, false)
		if err != nil {
			return err
		}
		sample, err := p.measure(worker.MeasureRequest{Cell: cell, Window: choose(s.slice == 0, 5*time.Second, s.slice)})
		open, countErr := countConnections(ctx, cluster)
		if p.close(); err != nil || countErr != nil {
			return errors.Join(err, countErr)
		}
		fmt.Fprintf(w, "| %s | %.0f MB | %d |\n", client.Name, sample.Memory/megabyte, open)
	}
	return nil
}

// countConnections returns how many connections the nodes have, besides those on which it asks.
func countConnections(ctx context.Context, cluster *clustertest.Cluster) (n int, err error) {
	for _, addr := range cluster.Addrs() {
		list, err := cluster.Do(ctx, addr, "client", "list")
		if err != nil {
			return 0, err
		}
		n += strings.Count(fmt.Sprint(list), "\n") - 1
	}
	return n, nil
}
