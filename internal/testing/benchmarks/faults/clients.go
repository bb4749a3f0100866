package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/routing"
)

// counterClient increments and reads counters.
type counterClient interface {
	incr(ctx context.Context, key string) (int64, error)
	// get reads a counter. A missing key is not an error.
	get(ctx context.Context, key string) error
	// notExecuted reports whether err proves that the server did not execute an INCR.
	notExecuted(err error) bool
	close()
}

// clientKind describes a client library. The benchmark uses it with its default options.
type clientKind struct {
	name   string
	module string // Go module of the client; reports show its version; "" for slotmesh
	open   func(ctx context.Context, addrs []string) (counterClient, error)
}

const slotmeshName = "slotmesh"

var clientKinds = []clientKind{
	{"go-redis", "github.com/redis/go-redis/v9", openGoRedis},
	{"rueidis", "github.com/redis/rueidis", openRueidis},
	{slotmeshName, "", openSlotmesh},
}

func clientNames() []string {
	names := make([]string, len(clientKinds))
	for i, c := range clientKinds {
		names[i] = c.name
	}
	return names
}

// parseClients returns the clients in a comma-separated list, or all clients if the list is empty.
func parseClients(list string) ([]clientKind, error) {
	if list == "" {
		return clientKinds, nil
	}
	var clients []clientKind
	for name := range strings.SplitSeq(list, ",") {
		i := slices.Index(clientNames(), name)
		if i < 0 {
			return nil, fmt.Errorf("no client %q, there are %s", name, strings.Join(clientNames(), ", "))
		}
		clients = append(clients, clientKinds[i])
	}
	return clients, nil
}

type slotmeshCounters struct{ client *slotmesh.Client }

func openSlotmesh(ctx context.Context, addrs []string) (counterClient, error) {
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: addrs})
	if err := client.Refresh(ctx); err != nil { // connect before the trial
		_ = client.Close()
		return nil, err
	}
	return slotmeshCounters{client}, nil
}

func (c slotmeshCounters) incr(ctx context.Context, key string) (int64, error) {
	return c.client.Incr(ctx, key).Result()
}

func (c slotmeshCounters) get(ctx context.Context, key string) error {
	return ignoreMissing(c.client.Get(ctx, key).Err())
}

func (slotmeshCounters) notExecuted(err error) bool {
	if e, ok := errors.AsType[*slotmesh.Error](err); ok {
		return e.Outcome == routing.NotExecuted
	}
	return isErrorReply(err)
}

func (c slotmeshCounters) close() { _ = c.client.Close() }

type goRedisCounters struct{ client *redis.ClusterClient }

func openGoRedis(_ context.Context, addrs []string) (counterClient, error) {
	return goRedisCounters{redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs})}, nil
}

func (c goRedisCounters) incr(ctx context.Context, key string) (int64, error) {
	return c.client.Incr(ctx, key).Result()
}

func (c goRedisCounters) get(ctx context.Context, key string) error {
	return ignoreMissing(c.client.Get(ctx, key).Err())
}

func (goRedisCounters) notExecuted(err error) bool { return isErrorReply(err) || isDialError(err) }

func (c goRedisCounters) close() { _ = c.client.Close() }

type rueidisCounters struct{ client rueidis.Client }

func openRueidis(_ context.Context, addrs []string) (counterClient, error) {
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: addrs})
	if err != nil {
		return nil, err
	}
	return rueidisCounters{client}, nil
}

func (c rueidisCounters) incr(ctx context.Context, key string) (int64, error) {
	return c.client.Do(ctx, c.client.B().Incr().Key(key).Build()).ToInt64()
}

func (c rueidisCounters) get(ctx context.Context, key string) error {
	err := c.client.Do(ctx, c.client.B().Get().Key(key).Build()).Error()
	if rueidis.IsRedisNil(err) {
		return nil
	}
	return err
}

func (rueidisCounters) notExecuted(err error) bool {
	_, reply := rueidis.IsRedisErr(err)
	return reply || isDialError(err)
}

func (c rueidisCounters) close() { c.client.Close() }

func ignoreMissing(err error) error {
	if errors.Is(err, redis.Nil) {
		return nil
	}
	return err
}

func isErrorReply(err error) bool {
	_, ok := errors.AsType[redis.Error](err)
	return ok
}

// isDialError reports whether err means that the client could not open a connection. In this case
// the client has sent nothing.
func isDialError(err error) bool {
	e, ok := errors.AsType[*net.OpError](err)
	return ok && e.Op == "dial"
}
