//go:build integration

package optionwalk

import (
	"crypto/tls"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

// endpoints say how a program reaches its servers.
type endpoints struct {
	first      string // address of the first master
	masters    []string
	replicas   []string // in the order of their masters
	sentinels  []string
	masterName string
	dialer     redis.DialHook // nil for the default one
	tlsConfig  *tls.Config
}

func endpointsOf(servers *clustertest.Cluster) endpoints {
	masters := servers.Masters()
	return endpoints{
		first: masters[0], masters: masters, replicas: servers.Addrs()[len(masters):], sentinels: servers.Sentinels(),
		masterName: masterName, dialer: servers.Dialer, tlsConfig: servers.TLSConfig(),
	}
}

// A builder creates the client of a setup.
type builder struct {
	setup
	endpoints
	control bool               // the client is go-redis
	onCall  func(field string) // if set, it is told of each call of a function in the options

	autoOptions *redis.AutoPipelineOptions                               // wherever the program passes them
	methods     struct{ AutoPipelineOptions *redis.AutoPipelineOptions } // the argument for inMethod and inPipeliner
}

func (b *builder) seeds() []string {
	if b.deployment == sentinel {
		return b.sentinels
	}
	return b.masters
}

// build creates the client.
func (b *builder) build() redis.UniversalClient {
	options := reflect.New(b.options).Interface()
	base := []assignment{{"Addr", b.first}, {"Addrs", b.seeds()}, {"SentinelAddrs", b.seeds()}}
	if b.deployment == sentinel {
		base = append(base, assignment{"MasterName", b.masterName})
	}
	if b.dialer != nil {
		base = append(base, assignment{"Dialer", b.dialer})
	}
	for _, a := range base {
		if hasField(b.options, a.field) {
			b.assign(options, a)
		}
	}

	var own []assignment
	for _, s := range b.settings {
		for _, a := range s.assignments() {
			switch {
			case strings.HasPrefix(a.field, "Sentinel") && b.deployment != sentinel:
			case s.place == inMethod, s.place == inPipeliner:
				b.assign(&b.methods, a)
			case s.place == inNewWith && hasField(ourOptions, a.field):
				own = append(own, a)
			default:
				b.assign(options, a)
			}
		}
	}
	var adjust func(*slotmesh.Options)
	if len(own) > 0 {
		adjust = func(o *slotmesh.Options) {
			for _, a := range own {
				b.assign(o, a)
			}
		}
	}

	switch o := options.(type) {
	case *redis.ClusterOptions:
		return newClient(b, o, adjust, slotmesh.NewClusterClient, redis.NewClusterClient)
	case *redis.Options:
		return newClient(b, o, adjust, slotmesh.NewClient, redis.NewClient)
	case *redis.UniversalOptions:
		return newClient(b, o, adjust, slotmesh.NewUniversalClient, redis.NewUniversalClient)
	case *redis.FailoverOptions:
		if o.RouteByLatency || o.RouteRandomly {
			return newClient(b, o, adjust, slotmesh.NewFailoverClient, redis.NewFailoverClusterClient)
		}
		return newClient(b, o, adjust, slotmesh.NewFailoverClient, redis.NewFailoverClient)
	}
	panic(fmt.Sprint("no constructor for ", b.options))
}

func newClient[O redis.Options | redis.ClusterOptions | redis.FailoverOptions | redis.UniversalOptions, C redis.UniversalClient](
	b *builder, options *O, adjust func(*slotmesh.Options), ours func(*O) *slotmesh.Client, theirs func(*O) C,
) redis.UniversalClient {
	switch {
	case b.control:
		return theirs(options)
	case adjust != nil:
		return slotmesh.NewWith(options, adjust)
	default:
		return ours(options)
	}
}

// The calls of these functions are not recorded. Every run needs the Dialer, and the manual says that Sizer has no effect.
var uncounted = []string{"Dialer", "ClientSideCacheConfig.Sizer"}

// assign sets a field of the struct to which options points. A function is wrapped, so that onCall sees its calls.
func (b *builder) assign(options any, a assignment) {
	field, to := fieldAt(options, a.field), reflect.ValueOf(a.to)
	if m, ok := a.to.(made); ok {
		to = b.make(m, field)
	}
	if b.onCall != nil && to.Kind() == reflect.Func && !to.IsNil() && !slices.Contains(uncounted, a.field) {
		inner := to
		to = reflect.MakeFunc(field.Type(), func(args []reflect.Value) []reflect.Value {
			b.onCall(a.field)
			return inner.Call(args)
		})
	}
	field.Set(to.Convert(field.Type()))
	if strings.HasPrefix(a.field, auto) {
		b.autoOptions = fieldAt(options, "AutoPipelineOptions").Interface().(*redis.AutoPipelineOptions)
	}
}

func (b *builder) make(m made, field reflect.Value) reflect.Value {
	switch t := field.Type(); {
	case m.make != nil:
		if to := m.make(b); to != nil {
			return reflect.ValueOf(to)
		}
		return reflect.Zero(t)
	case t.Kind() == reflect.Func:
		return reflect.MakeFunc(t, func([]reflect.Value) []reflect.Value { return nil })
	case field.IsNil():
		return reflect.New(t.Elem())
	default:
		return field // the other value of a pair has set one of its fields
	}
}
