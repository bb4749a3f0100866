package slotmesh

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/cache"
	"github.com/slotmesh/slotmesh/routing"
)

// This file has the released names that no application should call. They keep working.

// New returns a connected client. A client from [NewClusterClient] or [NewWith] follows go-redis in how long a call waits, and in when
// it fails. One from New has the other rules below, even if its options were converted from those of go-redis.
// They also apply to clustertest's Cluster.Client and Sim.Client.
//
//   - A write that is cancelled after it was sent fails at once, without a WriteGrace. A SetNX may still have taken its lock.
//   - At a busy node, a call without a deadline waits without a limit.
//   - A node that stops answering for a moment counts as down, so an unsent call can fail after Retry.MaxWait. When it has been
//     silent for 5 s, the client can fail calls to free their goroutines (see Limits.Waiting), even with a longer ReadTimeout.
//   - Retry.OutageWait is off by default, so calls wait as long in a long outage as in a short one.
//   - A blocking command that would exceed Limits.Blocked fails at once. PoolSize and MaxActiveConns limit only Watch.
//   - Large MaxRetries or DialerRetries of go-redis do not raise Retry.MaxWait.
//   - While a shared connection is slow, reads and writes each borrow up to 20 connections, whatever PoolSize is.
//   - Calls that avoid a bug of their server, such as LPOP over TLS, borrow up to 1,000 connections, of which 16 stay open.
//   - The dial and the handshake can each take DialTimeout, by default 2 s. A call waits for them beyond Retry.MaxWait only if
//     you set more than 2 s.
//   - New fails if the seeds belong to two clusters, with equally many in each.
//   - With Standalone, but without AllowStandalone, New fails at a Sentinel, and at a node of a cluster with several shards.
//
// New fails if an option is invalid, or if no seed returns a slot map. The error then says why each seed failed. A cluster that
// serves only some of its slots is not an error. The context applies only to New itself.
//
// Deprecated: Use [NewWith], which takes the same Options, and whose defaults the comments and the manual describe. To
// connect at once, call [Client.Ready].
func New(ctx context.Context, opts Options) (*Client, error) {
	if ctx == nil {
		return nil, errors.New("slotmesh: nil context")
	}
	return newClient(ctx, opts)
}

// Shutdown calls [Client.Drain], and sends nothing to a server. Its result is never nil: the error is in its method Err.
//
// Deprecated: Use [Client.Drain]. With a client of go-redis, the same call compiles and stops the servers.
func (c *Client) Shutdown(ctx context.Context) *redis.StatusCmd {
	cmd := redis.NewStatusCmd(ctx, "shutdown")
	if err := c.Drain(ctx); err != nil {
		cmd.SetErr(err)
	} else {
		cmd.SetVal("OK")
	}
	return cmd
}

// Fresh is the same as [redis.WithoutCache]: reads with the returned context bypass the client-side cache.
//
// Deprecated: Use [redis.WithoutCache].
func Fresh(ctx context.Context) context.Context { return redis.WithoutCache(ctx) }

// converted lists the fields of redis.ClusterOptions that FromClusterOptions accepts without an error. Each
// of them is either converted or irrelevant to this client.
var converted = map[string]bool{
	"Addrs": true, "ClusterSlots": true, "ClusterStateReloadInterval": true, "MaxRedirects": true,
	"ReadOnly": true, "RouteByLatency": true, "RouteByLatencyTolerance": true, "RouteRandomly": true,
	"Dialer": true, "OnConnect": true, "TLSConfig": true, "Protocol": true, "NewClient": true,
	"ClientName": true, "DisableIdentity": true, "DisableIndentity": true, "IdentitySuffix": true,
	"Username": true, "Password": true, "AuthEmptyPassword": true,
	"CredentialsProvider": true, "CredentialsProviderContext": true, "StreamingCredentialsProvider": true,
	"MinRetryBackoff": true, "MaxRetryBackoff": true,
	"DialTimeout": true, "ReadTimeout": true, "WriteTimeout": true,
	"ConnMaxIdleTime": true, "ConnMaxLifetime": true, "ConnMaxLifetimeJitter": true,
	"MaxActiveConns": true, "PoolSize": true, "PoolTimeout": true,
	"AutoPipelineOptions": true, "OTelRecorder": true, "PushNotificationProcessor": true,
	"ClientSideCacheConfig": true, "ClientSideCacheTrackingMode": true, "ClientSideCacheable": true,

	"ContextTimeoutEnabled":         true, // without Options.WriteGrace, a deadline always ends a call
	"DisableRoutingPolicies":        true, // this field only concerns go-redis's own routing
	"ClientSideCacheCoalesceMisses": true, // this client always coalesces concurrent misses for a key
	"UnstableResp3":                 true, // go-redis ignores this field too
}

// FromClusterOptions converts the options of go-redis's ClusterClient for [New], whose defaults then apply. In the options
// of an existing go-redis client, a field that equals the default of go-redis counts as unset.
//
// If fields without an equivalent in Options are set, the error lists them. The returned Options are still valid.
//
// Deprecated: Use [NewWith], whose client waits and fails as a program for go-redis expects.
func FromClusterOptions(from *redis.ClusterOptions) (Options, error) {
	if from == nil {
		return Options{}, errors.New("slotmesh: nil redis.ClusterOptions")
	}
	o := convert(from)
	own := withoutDefaults(*from)
	var lost []string
	v := reflect.ValueOf(own)
	for i := range v.NumField() {
		name := v.Type().Field(i).Name
		if name == "MaxRetries" && own.MaxRetries < 0 {
			continue // not an error: go-redis itself changes an unset MaxRetries to -1
		}
		if v.Type().Field(i).IsExported() && !converted[name] && !v.Field(i).IsZero() {
			lost = append(lost, name)
		}
	}
	if len(lost) > 0 {
		return o, fmt.Errorf("slotmesh: cannot honour redis.ClusterOptions fields: %s", strings.Join(lost, ", "))
	}
	return o, nil
}

// Run sends ops to the nodes that serve their slots. It is meant for package batch and similar code. It does not call
// hooks.
//
// Deprecated: meant for this module only. Use Client.Pipelined, or package batch.
func (c *Client) Run(ctx context.Context, ops []*routing.Op) error { return c.router.Run(ctx, ops) }

// RunMany does the same as Run, but for a batch of requests. It does not call hooks. A type that embeds a Client and
// overrides Run must override RunMany too.
//
// Deprecated: meant for this module only. Use package batch.
func (c *Client) RunMany(ctx context.Context, batch routing.Requests) { c.router.RunMany(ctx, batch) }

// Op wraps cmd in an Op, which you can pass to Run. All keys of cmd must be in one slot. If cmd cannot be sent, the
// error is an *Error that says why.
//
// Deprecated: meant for this module only. Use [Client.Process].
func (c *Client) Op(ctx context.Context, cmd redis.Cmder) (routing.Op, error) {
	return c.router.Op(ctx, cmd)
}

// PipelineHooks returns a function that sends one pipeline through the hooks that were added with AddHook. The
// function returns the first error of the pipeline. Package batch uses it, so that the hooks also see batches.
//
// If the client has no hooks, PipelineHooks returns nil.
//
// Deprecated: meant for this module only. Use Client.Pipelined, which also calls the hooks.
func (c *Client) PipelineHooks() redis.ProcessPipelineHook {
	chain := c.hooks.chain.Load()
	if chain == &c.hooks.base {
		return nil
	}
	return func(ctx context.Context, cmds []redis.Cmder) error { return chain.pipeline(cache.AsBatch(ctx), cmds) }
}
