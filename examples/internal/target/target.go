// Package target turns the flag -addrs of the example programs into the two arguments of [slotmesh.NewWith].
//
// The flag accepts every kind of server, and all parameters of [slotmesh.ParseURL]. A service knows its servers, so it
// needs none of this: it fills in the options of go-redis itself.
package target

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
)

// Servers says how to reach the servers of a program.
type Servers struct {
	slotmesh.Options // a zero field keeps the default of the constructor

	poolTimeout, lifetimeJitter time.Duration // only the options of go-redis export these
}

// At returns the servers at addrs, which need no further options.
func At(addrs []string) Servers { return Servers{Options: slotmesh.Options{Addrs: addrs}} }

// ClusterOptions returns the first argument of [slotmesh.NewWith]. The second must call [Servers.Adjust].
func (s Servers) ClusterOptions() *redis.ClusterOptions {
	return &redis.ClusterOptions{Addrs: s.Addrs, PoolTimeout: s.poolTimeout, ConnMaxLifetimeJitter: s.lifetimeJitter}
}

// Adjust copies the options that are set in s. Assigning the whole struct would erase the defaults of the constructor.
func (s Servers) Adjust(o *slotmesh.Options) {
	copySetFields(reflect.ValueOf(o).Elem(), reflect.ValueOf(s.Options))
	o.Addrs = s.Addrs // an empty list must be an error, and not go-redis's default address
}

func copySetFields(to, from reflect.Value) {
	for field, value := range from.Fields() {
		switch {
		case !field.IsExported() || value.IsZero():
		case value.Kind() == reflect.Struct:
			copySetFields(to.FieldByIndex(field.Index), value)
		default:
			to.FieldByIndex(field.Index).Set(value)
		}
	}
}

// Connect loads the first slot map of a new client for s. It reports a wrong address, password or option after one attempt,
// whereas a command would wait for the servers to come up.
func (s Servers) Connect(ctx context.Context, client *slotmesh.Client) error {
	if err := client.Refresh(ctx); err != nil {
		return err
	}
	if s.Standalone && !s.AllowStandalone {
		return s.checkPlainServer(ctx)
	}
	return nil
}

// checkPlainServer verifies standalone=true, which Refresh believes without asking the server. At a node of a cluster, a
// program would see the keys of only one shard.
func (s Servers) checkPlainServer(ctx context.Context) error {
	s.AllowStandalone = true // this client asks
	probe := slotmesh.NewWith(s.ClusterOptions(), s.Adjust)
	defer probe.Close()
	if err := probe.Refresh(ctx); err != nil {
		return err
	}
	if len(probe.SlotMap().Shards()) != 1 {
		return fmt.Errorf("%s is a node of a cluster: remove standalone=true", s.Addrs[0])
	}
	return nil
}
