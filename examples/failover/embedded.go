package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

// latency is the delay of each reply of the embedded nodes. Without this delay, there would rarely
// be a call in flight when the master dies.
const latency = 5 * time.Millisecond

// nodeTimeout is how long the master must be silent before the other nodes suspect it.
const nodeTimeout = 2 * time.Second

// embedded shows a failover on a new cluster in this process.
func embedded(ctx context.Context, set settings, cfg clustertest.Config, out io.Writer) (err error) {
	cfg.Masters, cfg.Replicas = 3, 1
	plan := "This program kills a master, and promotes its replica itself."
	if set.down == 0 {
		cfg.Elect, cfg.NodeTimeout = true, nodeTimeout
		plan = fmt.Sprintf("This program kills a master, and the nodes elect its replica: node timeout %v, full coverage not required.", nodeTimeout)
	}
	c, err := clustertest.New(cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	for _, addr := range c.Addrs() {
		// Keep the other shards available. By default, all nodes reply CLUSTERDOWN from the moment a master is
		// marked as failed until its replica is elected.
		_, err := c.Do(ctx, addr, "config", "set", "cluster-require-full-coverage", "no")
		if err = errors.Join(err, c.Latency(addr, latency)); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "Started a cluster in this process: %d masters, each with a replica. Use -addrs for an existing cluster.\n%s\n\n", cfg.Masters, plan)
	t, err := newDemo(ctx, set, slotmesh.Options{Addrs: c.Addrs(), Dialer: c.Dialer}, out)
	if err != nil {
		return err
	}
	f := &failover{demo: t, cluster: c, shard: t.shards[0]}
	return t.run(ctx, f.scenario)
}

// failover causes the failover on a cluster that runs in this process.
type failover struct {
	*demo
	cluster *clustertest.Cluster
	shard   *shard
}

// scenario kills the master one fifth of the way into the demo. It restarts that node halfway between the replica's
// promotion and the end of the demo.
func (f *failover) scenario(ctx context.Context) error {
	if !f.clock.waitUntil(ctx, f.set.duration/5) {
		return nil
	}
	if err := f.kill(); err != nil {
		return err
	}
	replace := f.awaitElection
	if f.set.down != 0 {
		f.clock.waitUntil(ctx, f.set.duration/5+f.set.down)
		replace = f.promote
	}
	// Replace the master even if the demo was interrupted. At the end, the program reads all counters, so every shard
	// must have a master.
	if err := replace(context.WithoutCancel(ctx)); err != nil {
		return err
	}
	if !f.clock.waitUntil(ctx, (f.promoted+f.set.duration)/2) {
		return nil
	}
	if err := f.restart(context.WithoutCancel(ctx)); err != nil {
		return err
	}
	f.clock.waitUntil(ctx, f.set.duration)
	return nil
}

func (f *failover) awaitElection(ctx context.Context) error {
	for start := time.Now(); time.Since(start) < time.Minute; time.Sleep(time.Millisecond) {
		if master, err := f.cluster.Owner(ctx, 0); err == nil {
			f.promoted = f.clock.now()
			f.display.log("cluster", fmt.Sprintf("Elected %s as the master of %v", master, f.shard))
			return nil
		}
	}
	return errors.New("the nodes have elected no master within a minute")
}

func (f *failover) kill() error {
	f.display.log("program", fmt.Sprintf("Kill %s, the master of %v", f.shard.master, f.shard))
	return f.cluster.Kill(f.shard.master)
}

func (f *failover) promote(ctx context.Context) error {
	replica := f.shard.replicas[0]
	f.display.log("program", fmt.Sprintf("Promote %s, the replica of %v", replica, f.shard))
	f.promoted = f.clock.now()
	return f.cluster.Promote(ctx, replica)
}

// restart starts the old master again. It then sets the simulated latency again, because a restart clears it.
func (f *failover) restart(ctx context.Context) error {
	old := f.shard.master
	f.display.log("program", fmt.Sprintf("Restart %s, now a replica of %s", old, f.shard.replicas[0]))
	return errors.Join(f.cluster.Restart(ctx, old), f.cluster.Latency(old, latency))
}
