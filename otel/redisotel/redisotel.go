// Package redisotel instruments a slotmesh client. It has the same functions and options as the redisotel package of
// go-redis. To migrate a service, import this package instead of github.com/redis/go-redis/extra/redisotel/v9:
//
//	if err := redisotel.InstrumentTracing(client, redisotel.WithAttributes(attrs...)); err != nil {
//		return err
//	}
//	if err := redisotel.InstrumentMetrics(client); err != nil {
//		return err
//	}
//
// The spans and metrics come from package slotmeshotel. This package adds the attribute db.system, and six of the
// metrics db.client.connections.* of go-redis. The README of the module lists what differs from go-redis.
package redisotel

import (
	"errors"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"

	"github.com/slotmesh/slotmesh"
	slotmeshotel "github.com/slotmesh/slotmesh/otel"
)

// InstrumentTracing creates spans for the commands, pipelines and dials of rdb. It returns an error if rdb is not a
// *slotmesh.Client. Call it only once per client.
//
// As in go-redis, a command without a parent span begins a new trace. See slotmeshotel.InstrumentTracing for details.
func InstrumentTracing(rdb redis.UniversalClient, opts ...TracingOption) error {
	client, err := clientOf(rdb)
	if err != nil {
		return err
	}
	o := slotmeshotel.TracingOptions{
		Roots:        true,
		Attributes:   []attribute.KeyValue{systemKey.String("redis")}, // a later attribute with this key replaces it
		SkipCommand:  DefaultCommandFilter,
		SkipPipeline: func(cmds []redis.Cmder) bool { return slices.ContainsFunc(cmds, DefaultCommandFilter) },
	}
	for _, opt := range opts {
		opt.tracing(&o)
	}
	slotmeshotel.InstrumentTracing(client, o)
	return nil
}

// InstrumentMetrics starts collecting metrics for rdb. The collection never stops unless you pass WithCloseChan.
// See slotmeshotel.InstrumentMetrics for details.
//
// It returns an error if rdb is not a *slotmesh.Client, or if an instrument cannot be created.
func InstrumentMetrics(rdb redis.UniversalClient, opts ...MetricsOption) error {
	client, err := clientOf(rdb)
	if err != nil {
		return err
	}
	var o metricsOptions
	for _, opt := range opts {
		opt.metrics(&o)
	}
	metrics, err := slotmeshotel.InstrumentMetrics(client, o.MetricsOptions)
	if err != nil {
		return err
	}
	pool, err := instrumentPool(client, o)
	if err != nil {
		return errors.Join(err, metrics.Unregister())
	}
	if o.end != nil {
		go func() {
			<-o.end
			if err := errors.Join(pool.unregister(), metrics.Unregister()); err != nil {
				otel.Handle(err)
			}
		}()
	}
	return nil
}

func clientOf(rdb redis.UniversalClient) (*slotmesh.Client, error) {
	client, ok := any(rdb).(*slotmesh.Client) // compiles even if go-redis adds a method to the interface
	if (ok && client == nil) || rdb == nil {
		return nil, errors.New("redisotel: nil client")
	}
	if !ok {
		return nil, fmt.Errorf("redisotel: want a *slotmesh.Client, got %T: for clients of go-redis, import github.com/redis/go-redis/extra/redisotel/v9", rdb)
	}
	return client, nil
}
