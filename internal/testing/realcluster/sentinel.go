package realcluster

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// MasterName is the name under which the Sentinels of Config.Sentinels monitor the master.
const MasterName = "main"

// Sentinels returns the addresses of the Sentinels. Methods such as Do, Kill and Pause accept them.
func (c *Cluster) Sentinels() (addrs []string) {
	for _, n := range c.sentinels {
		addrs = append(addrs, n.addr)
	}
	return addrs
}

// startSentinels makes the other servers replicas of the first, starts the Sentinels, and waits until they could fail
// over.
func (c *Cluster) startSentinels(ctx context.Context) error {
	if err := c.attachStandaloneReplicas(ctx); err != nil {
		return err
	}
	for range c.cfg.Sentinels {
		n := &node{host: localhost, args: []string{configName, "--sentinel"}}
		c.sentinels = append(c.sentinels, n)
		if err := c.launch(ctx, n); err != nil {
			return err
		}
	}
	return c.awaitSentinels(ctx)
}

func (c *Cluster) sentinelConfig(n *node) string {
	lines := append([]string{
		"bind " + n.host,
		fmt.Sprintf("sentinel monitor %s %s %d %d", MasterName, c.nodes[0].host, c.nodes[0].port, c.cfg.Sentinels/2+1),
		fmt.Sprintf("sentinel down-after-milliseconds %s %d", MasterName, c.cfg.NodeTimeout.Milliseconds()),
		fmt.Sprintf("sentinel failover-timeout %s 5000", MasterName), // a failed election is repeated after twice this time
	}, c.cfg.TLS.portLines(n.port)...)
	if c.cfg.Password != "" {
		lines = append(lines, "requirepass "+strconv.Quote(c.cfg.Password), "sentinel auth-pass "+MasterName+" "+strconv.Quote(c.cfg.Password))
	}
	return strings.Join(lines, "\n") + "\n"
}

// awaitReplicas waits until all other live servers are in sync with the given master.
func (c *Cluster) awaitReplicas(ctx context.Context, master *node) error {
	now, err := c.info(ctx, master, "replication")
	if err != nil {
		return err
	}
	want, _ := strconv.Atoi(now["master_repl_offset"])
	return poll(ctx, func(ctx context.Context) (done bool, why error) {
		for _, n := range slices.DeleteFunc(c.live(), func(n *node) bool { return n == master }) {
			info, err := c.info(ctx, n, "replication")
			offset, _ := strconv.Atoi(info["master_repl_offset"])
			if err != nil || info["master_link_status"] != "up" || info["master_port"] != strconv.Itoa(master.port) || offset < want {
				return false, fmt.Errorf("%s is not in sync with %s: %v", n.addr, master.addr, err)
			}
		}
		return true, nil
	})
}

// awaitSentinels waits until each Sentinel knows the other Sentinels and the state of all replicas.
func (c *Cluster) awaitSentinels(ctx context.Context) error {
	return poll(ctx, func(ctx context.Context) (done bool, why error) {
		for _, n := range c.sentinels {
			others, _ := c.call(ctx, n, "SENTINEL", "SENTINELS", MasterName)
			replicas, err := c.call(ctx, n, "SENTINEL", "REPLICAS", MasterName)
			if strings.Count(fmt.Sprint(others), "flags sentinel ") < len(c.sentinels)-1 ||
				strings.Count(fmt.Sprint(replicas), "master-link-status ok") < len(c.nodes)-1 {
				return false, fmt.Errorf("the Sentinel %s does not know all instances: %v", n.addr, err)
			}
		}
		return true, nil
	})
}

// SentinelMaster returns the master that the last Sentinel names.
func (c *Cluster) SentinelMaster(ctx context.Context) (string, error) {
	reply, err := c.call(ctx, c.sentinels[len(c.sentinels)-1], "SENTINEL", "GET-MASTER-ADDR-BY-NAME", MasterName)
	if pair, _ := reply.([]any); len(pair) == 2 {
		return net.JoinHostPort(fmt.Sprint(pair[0]), fmt.Sprint(pair[1])), nil
	}
	return "", fmt.Errorf("realcluster: no master in %v: %w", reply, err)
}

// SentinelFailover has the last Sentinel replace the master, once the replicas have all writes up to now. It returns when
// that Sentinel names another master. The old one is still a master then.
func (c *Cluster) SentinelFailover(ctx context.Context) (old, master string, err error) {
	if old, err = c.SentinelMaster(ctx); err != nil {
		return "", "", err
	}
	n, err := c.lookup(old)
	if err == nil {
		err = c.awaitReplicas(ctx, n)
	}
	if err != nil {
		return "", "", err
	}
	err = poll(ctx, func(ctx context.Context) (done bool, why error) {
		// Look at the state before the address. Otherwise the failover could end in between, and a second one would undo it.
		last := c.sentinels[len(c.sentinels)-1]
		state, why := c.call(ctx, last, "SENTINEL", "MASTER", MasterName)
		if why != nil {
			return false, why
		}
		if master, why = c.SentinelMaster(ctx); why != nil || master != old {
			return why == nil, why
		}
		if !strings.Contains(fmt.Sprint(state), "failover_in_progress") {
			_, why = c.call(ctx, last, "SENTINEL", "FAILOVER", MasterName)
		}
		return false, fmt.Errorf("%s is still the master: %v", old, why)
	})
	return old, master, err
}
