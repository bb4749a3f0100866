package main

import (
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
)

// ourName is the name of the first entrant of a race of clients.
const ourName = "slotmesh"

// maxPoolSize limits the connections of go-redis to one node. Up to that number, each caller can have its own.
const maxPoolSize = 128

// link says how the clients of this cell reach the servers.
func (c *contest) link() clients.Config {
	config := c.site.cluster.Config
	config.Addrs = c.site.options().Addrs
	if c.delayed {
		config.Proxies = c.site.proxy.Addrs
	}
	return config
}

// options returns the options that slotmesh and go-redis have in common. If there are replicas, they get the reads.
func (c *contest) options() *redis.UniversalOptions {
	o := c.site.options()
	o.Dialer, o.ReadOnly = c.link().Dialer(), c.site.kind.replicas > 0
	return o
}

func (c *contest) rueidisOptions() rueidis.ClientOption {
	o := c.link().RueidisOptions()
	o.Sentinel.MasterSet = c.site.options().MasterName
	if c.site.kind.replicas > 0 {
		o.SendToReplicas = func(cmd rueidis.Completed) bool { return cmd.IsReadOnly() }
	}
	return o
}

// The following methods return a new client, which is closed with the cell.

func (c *contest) slotmesh(changes ...func(*slotmesh.Options)) *slotmesh.Client {
	client := slotmesh.NewWith(c.options(), func(o *slotmesh.Options) { apply(o, changes) })
	c.atEnd(func() { _ = client.Close() })
	return client
}

func (c *contest) goRedis(changes ...func(*redis.UniversalOptions)) redis.UniversalClient {
	o := c.options()
	o.PoolSize = min(max(c.callers, 10), maxPoolSize)
	o.PipelinePoolSize = o.PoolSize
	apply(o, changes)
	if c.besideDefaults {
		o.PoolSize, o.PipelinePoolSize = 0, 0
	}
	client := redis.NewUniversalClient(o)
	c.atEnd(func() { _ = client.Close() })
	return client
}

func (c *contest) rueidis(changes ...func(*rueidis.ClientOption)) rueidis.Client {
	client := must1(rueidis.NewClient(*apply(new(c.rueidisOptions()), changes)))
	c.atEnd(client.Close)
	return client
}

func apply[T any](options *T, changes []func(*T)) *T {
	for _, change := range changes {
		change(options)
	}
	return options
}

// withGoRedis returns a call for go-redis. With several callers, it adds one for each mode of the auto-pipeliner.
func (c *contest) withGoRedis(do func(r redis.UniversalClient, i int) (int, error)) []call {
	calls := []call{bind("go-redis", c.goRedis(), do)}
	if c.callers == 1 {
		return calls
	}
	return append(calls,
		bind[redis.UniversalClient]("go-redis, half duplex", must1(c.goRedis().AutoPipeline()), do),
		bind[redis.UniversalClient]("go-redis, full duplex", must1(c.goRedis().AutoPipelineWithOptions(fullDuplex())), do))
}

func fullDuplex() *redis.AutoPipelineOptions { return &redis.AutoPipelineOptions{FullDuplex: true} }

// withRueidis returns a call for rueidis. With several callers, it adds one with a flush delay.
func (c *contest) withRueidis(do func(r rueidis.Client, i int) (int, error)) []call {
	calls := []call{bind("rueidis", c.rueidis(), do)}
	if c.callers == 1 {
		return calls
	}
	delaying := c.rueidis(func(o *rueidis.ClientOption) { o.MaxFlushDelay = 20 * time.Microsecond })
	return append(calls, bind("rueidis, flush delay", delaying, do))
}

// withSameCode returns the calls of slotmesh and of go-redis, for a job in which both run the same code.
func (c *contest) withSameCode(do func(r redis.UniversalClient, i int) (int, error)) []call {
	return []call{bind[redis.UniversalClient](ourName, c.slotmesh(), do), bind("go-redis", c.goRedis(), do)}
}

// bind returns the call that `do` makes with one client.
func bind[Client any](name string, client Client, do func(client Client, i int) (int, error)) call {
	return call{name, func(i int) (int, error) { return do(client, i) }}
}
