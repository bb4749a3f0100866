// Package target reads the flag -addrs of the example programs, and checks that a client reaches these servers.
//
// The flag accepts lists of addresses and URLs. A service that has one URL passes it to [slotmesh.ParseURL].
package target

import (
	"context"
	"fmt"

	"github.com/slotmesh/slotmesh"
)

// Connect loads the first slot map of a client that was created from opts. It reports a wrong address, password or option
// after one attempt, whereas a command would wait for the servers to come up.
func Connect(ctx context.Context, client *slotmesh.Client, opts slotmesh.Options) error {
	if err := client.Refresh(ctx); err != nil {
		return err
	}
	if opts.Standalone && !opts.AllowStandalone {
		return checkPlainServer(ctx, opts)
	}
	return nil
}

// checkPlainServer verifies standalone=true, which Refresh believes without asking the server. At a node of a cluster, a
// program would see the keys of only one shard.
func checkPlainServer(ctx context.Context, opts slotmesh.Options) error {
	opts.AllowStandalone = true // this client asks
	probe := slotmesh.NewWith(&opts, nil)
	defer probe.Close()
	if err := probe.Refresh(ctx); err != nil {
		return err
	}
	if len(probe.SlotMap().Shards()) != 1 {
		return fmt.Errorf("%s is a node of a cluster: remove standalone=true", opts.Addrs[0])
	}
	return nil
}
