package realcluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/dialect"
)

// A master does not change its state from "fail" to "ok" in the first two seconds after its start. A replica has no
// such delay. So a future master starts as a replica, reaches the state "ok", and then becomes a master without
// leaving that state.
//
// This only saves time. If a node is not in the state "ok" when it becomes a master, the start takes the two seconds.

const (
	nodesFileName = "nodes.conf"
	fullCoverage  = "cluster-require-full-coverage"
)

// startsAsReplica reports whether n is a future master that can avoid the delay. Valkey cannot: it considers a master
// without an address failed, and after that it waits even longer.
func (c *Cluster) startsAsReplica(n *node) bool {
	if c.cfg.Standalone || c.cfg.MayGoDown || c.version.Kind == dialect.KindValkey {
		return false
	}
	return slices.Contains(c.nodes[:c.cfg.Masters], n)
}

// writeReplicaFile makes the node start as the replica of a master that has all slots. That master does not exist. It has
// no address, so the node never tries to connect to it.
func (n *node) writeReplicaFile() error {
	self, master := strings.Repeat("1", 40), strings.Repeat("2", 40)
	content := fmt.Sprintf("%s :0@0 myself,slave %s 0 0 0 connected\n", self, master) +
		fmt.Sprintf("%s :0@0 master,noaddr - 0 0 0 disconnected 0-%d\n", master, slots-1) +
		"vars currentEpoch 0 lastVoteEpoch 0\n"
	return os.WriteFile(filepath.Join(n.dir, nodesFileName), []byte(content), 0o600)
}

// becomeMaster resets a node to a new master with a random ID, and runs the commands
// that give it slots. The node must not require full coverage before it knows the other masters, so becomeMaster
// switches that off. It returns the previous value of the setting.
func (c *Cluster) becomeMaster(ctx context.Context, n *node, commands ...[]any) (coverage string, err error) {
	err = c.withClient(ctx, n, func(client *redis.Client) error {
		config, err := client.ConfigGet(ctx, fullCoverage).Result()
		if err != nil {
			return err
		}
		coverage = config[fullCoverage]
		// In a transaction, the node cannot notice that it has no slots after the reset.
		_, err = client.TxPipelined(ctx, func(tx redis.Pipeliner) error {
			tx.ConfigSet(ctx, fullCoverage, "no")
			tx.ClusterResetHard(ctx)
			for _, args := range commands {
				tx.Do(ctx, args...)
			}
			return nil
		})
		return err
	})
	if err != nil {
		return "", fmt.Errorf("make %s a master: %w", n.addr, err)
	}
	return coverage, nil
}
