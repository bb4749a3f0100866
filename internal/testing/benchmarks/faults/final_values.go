package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// enableAppendOnlyFile makes a node write each command to its append-only file before it replies.
// So the file contains everything that the node has acknowledged, no matter how the process ends.
func (t *trial) enableAppendOnlyFile(ctx context.Context, addr string) error {
	for _, setting := range [][2]string{
		{"appendfsync", "no"}, // fsync is not needed: written data survives the end of the process
		{"auto-aof-rewrite-percentage", "0"},
		{"appendonly", "yes"},
	} {
		if _, err := t.cluster.Do(ctx, addr, "CONFIG", "SET", setting[0], setting[1]); err != nil {
			return err
		}
	}
	for {
		info, err := t.cluster.Do(ctx, addr, "INFO", "persistence")
		if err != nil {
			return err
		}
		text, _ := info.(string)
		if strings.Contains(text, "aof_rewrite_in_progress:0") && strings.Contains(text, "aof_rewrite_scheduled:0") {
			return nil
		}
		if err := sleep.For(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// checkIncrements compares the final values of all counters with the replies that the callers have
// received.
func (t *trial) checkIncrements(ctx context.Context) (increments, error) {
	var sum increments
	values, err := t.readLiveNodes(ctx)
	if err != nil {
		return sum, err
	}
	atLostMaster := map[string]int64{}
	if t.testCase.scenario.losesMaster {
		if atLostMaster, err = t.readLostMaster(ctx); err != nil {
			return sum, fmt.Errorf("read the file of the lost master: %w", err)
		}
	}
	for _, c := range t.allCounters() {
		value, ok := values[c.key]
		if !ok {
			return sum, fmt.Errorf("no node serves %s", c.key)
		}
		lostValue, ok := atLostMaster[c.key]
		if !ok || c.shard != 0 {
			lostValue = unknownValue
		}
		sum.add(c.finish(value, lostValue))
	}
	return sum, nil
}

func (t *trial) allCounters() (all []*counter) {
	for _, c := range t.load.callers {
		for _, list := range c.counters {
			all = append(all, list...)
		}
	}
	return all
}

// readLiveNodes returns the values of all counters, each from the node that serves it.
func (t *trial) readLiveNodes(ctx context.Context) (map[string]int64, error) {
	if err := t.cluster.WaitReady(ctx); err != nil {
		return nil, err
	}
	values := map[string]int64{}
	for _, addr := range t.cluster.Addrs() {
		if addr == t.lostNode() {
			continue
		}
		if err := readCounters(ctx, addr, t.allCounters(), values); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// lostNode returns the node that is still missing at the end of the scenario, or "" if no node is
// missing.
func (t *trial) lostNode() string {
	switch {
	case t.testCase.scenario.losesMaster:
		return t.master(0)
	case t.testCase.scenario.name == "replica":
		return t.replica(0)
	}
	return ""
}

// readLostMaster starts a server with the append-only file of the lost master, and reads the
// counters from this server.
func (t *trial) readLostMaster(ctx context.Context) (map[string]int64, error) {
	// Kill the lost master first. Its process may still exist, because some scenarios only suspend it
	// or cut its network link.
	if err := t.cluster.Kill(t.master(0)); err != nil {
		return nil, err
	}
	dir, err := t.cluster.Dir(t.master(0))
	if err != nil {
		return nil, err
	}
	server, err := realcluster.New(ctx, realcluster.Config{
		Standalone:  true,
		ConfigLines: []string{"dir " + strconv.Quote(dir), "appendonly yes"},
	})
	if err != nil {
		return nil, err
	}
	values := map[string]int64{}
	err = readCounters(ctx, server.Addrs()[0], t.allCounters(), values)
	return values, errors.Join(err, server.Close())
}

// readCounters asks one node for all counters. It adds the counters that the node serves to the map `values`.
// A missing key counts as 0.
func readCounters(ctx context.Context, addr string, all []*counter, values map[string]int64) error {
	client := redis.NewClient(&redis.Options{
		Addr: addr, Protocol: 2, ContextTimeoutEnabled: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
	defer client.Close()
	pipe := client.Pipeline()
	replies := make([]*redis.StringCmd, len(all))
	for i, c := range all {
		replies[i] = pipe.Get(ctx, c.key)
	}
	_, _ = pipe.Exec(ctx) // each reply has its own error
	for i, reply := range replies {
		value, err := reply.Int64()
		switch {
		case err == nil:
			values[all[i].key] = value
		case errors.Is(err, redis.Nil):
			values[all[i].key] = 0
		case !strings.HasPrefix(err.Error(), "MOVED "):
			return fmt.Errorf("read %s at %s: %w", all[i].key, addr, err)
		}
	}
	return nil
}
