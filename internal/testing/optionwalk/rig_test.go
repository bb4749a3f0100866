package optionwalk

import (
	"context"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
	"github.com/slotmesh/slotmesh/internal/testing/workload"
)

const (
	masterName   = "mymaster"
	password     = "secret"
	slotsOfShard = 8192
	roundTrip    = ms
)

// tags has a hash tag for each shard of the cluster.
var tags = [2]string{"{" + hashtag.ForSlot(0) + "}", "{" + hashtag.ForSlot(slotsOfShard) + "}"}

// A result is what one run of the program has shown.
type result struct {
	problems   []string
	logins     []string       // the different combinations of name, user, database and protocol among the connections
	called     []string       // the fields whose functions were called
	bytes      int            // allocated before the master hangs
	bytesOfGet map[string]int // by face
}

// A rig runs the program with one client, on servers of its own.
type rig struct {
	setup
	t       *testing.T
	ctx     context.Context
	control bool // the client is go-redis
	servers *clustertest.Cluster
	first   string // address of the first master
	client  redis.UniversalClient
	ledger  workload.Ledger

	autoOptions *redis.AutoPipelineOptions                               // wherever the program passes them
	methods     struct{ AutoPipelineOptions *redis.AutoPipelineOptions } // the argument for inMethod and inPipeliner

	mu sync.Mutex // guards result
	result
}

func run(t *testing.T, s setup, control bool) *result {
	// go-redis keeps timers and channels in a sync.Pool, and they must not pass from one bubble to the next. Two collections empty it.
	runtime.GC()
	runtime.GC()
	r := &rig{setup: s, ctx: context.Background(), control: control, result: result{bytesOfGet: make(map[string]int)}}
	testseed.Jitter(t, 1)
	test := func(t *testing.T) {
		r.t = t
		r.startServers()
		r.program()
	}
	if s.onSockets() {
		test(t)
	} else {
		synctest.Test(t, test)
	}
	return &r.result
}

func (r *rig) problem(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if text := fmt.Sprintf(format, args...); len(r.problems) < 5 && !slices.Contains(r.problems, text) {
		r.problems = append(r.problems, text)
	}
}

// succeeds reports whether err is nil, and records a problem otherwise.
func (r *rig) succeeds(what string, err error) bool {
	if err != nil {
		r.problem("%s: %v", what, err)
	}
	return err == nil
}

func (r *rig) startServers() {
	cfg := clustertest.Config{InMemory: !r.onSockets(), Seed: 1}
	if r.sets("Username", "CredentialsProvider", "CredentialsProviderContext", "StreamingCredentialsProvider") {
		cfg.Users = map[string]string{"app": "on >" + password + " ~* &* +@all", "guest": "on nopass ~* &* +@all"}
	}
	switch r.deployment {
	case cluster:
		cfg.Masters, cfg.Replicas = len(tags), 1
	case plain:
		cfg.Standalone = true
	case sentinel:
		cfg.Sentinels, cfg.Replicas = 1, 1
	}
	for _, s := range r.settings {
		if s.servers != nil {
			s.servers(&cfg)
		}
	}
	var err error
	r.servers, err = clustertest.New(cfg)
	require.NoError(r.t, err)
	r.first = r.servers.Masters()[0]
	r.t.Cleanup(func() {
		_ = r.servers.Close()
		if cfg.InMemory {
			time.Sleep(time.Minute) // some goroutines sleep beyond Close, and a bubble must not end before them
		}
	})
	if r.meetsFaults() {
		for _, addr := range r.servers.Addrs() {
			require.NoError(r.t, r.servers.Latency(addr, roundTrip))
		}
	}
}

// meetsFaults reports whether the servers have a latency and fail. go-redis sends a write again if its reply is lost. It also
// waits for some replies with a mutex locked, which would stop virtual time.
func (r *rig) meetsFaults() bool { return !r.control && !r.onSockets() }

func (r *rig) seeds() []string {
	if r.deployment == sentinel {
		return r.servers.Sentinels()
	}
	return r.servers.Masters()
}

// connect creates the client.
func (r *rig) connect() {
	options := reflect.New(r.options).Interface()
	base := []assignment{{"Addr", r.first}, {"Addrs", r.seeds()}, {"SentinelAddrs", r.seeds()}}
	if r.deployment == sentinel {
		base = append(base, assignment{"MasterName", masterName})
	}
	if !r.onSockets() {
		base = append(base, assignment{"Dialer", r.servers.Dialer})
	}
	for _, a := range base {
		if hasField(r.options, a.field) {
			r.assign(options, a)
		}
	}

	var own []assignment
	for _, s := range r.settings {
		for _, a := range s.assignments() {
			switch {
			case strings.HasPrefix(a.field, "Sentinel") && r.deployment != sentinel:
			case s.place == inMethod, s.place == inPipeliner:
				r.assign(&r.methods, a)
			case s.place == inNewWith && hasField(ourOptions, a.field):
				own = append(own, a)
			default:
				r.assign(options, a)
			}
		}
	}
	var adjust func(*slotmesh.Options)
	if len(own) > 0 {
		adjust = func(o *slotmesh.Options) {
			for _, a := range own {
				r.assign(o, a)
			}
		}
	}

	switch o := options.(type) {
	case *redis.ClusterOptions:
		r.client = newClient(r, o, adjust, slotmesh.NewClusterClient, redis.NewClusterClient)
	case *redis.Options:
		r.client = newClient(r, o, adjust, slotmesh.NewClient, redis.NewClient)
	case *redis.UniversalOptions:
		r.client = newClient(r, o, adjust, slotmesh.NewUniversalClient, redis.NewUniversalClient)
	case *redis.FailoverOptions:
		if o.RouteByLatency || o.RouteRandomly {
			r.client = newClient(r, o, adjust, slotmesh.NewFailoverClient, redis.NewFailoverClusterClient)
		} else {
			r.client = newClient(r, o, adjust, slotmesh.NewFailoverClient, redis.NewFailoverClient)
		}
	}
}

func newClient[O redis.Options | redis.ClusterOptions | redis.FailoverOptions | redis.UniversalOptions, C redis.UniversalClient](
	r *rig, options *O, adjust func(*slotmesh.Options), ours func(*O) *slotmesh.Client, theirs func(*O) C,
) redis.UniversalClient {
	switch {
	case r.control:
		return theirs(options)
	case adjust != nil:
		return slotmesh.NewWith(options, adjust)
	default:
		return ours(options)
	}
}

// The calls of these functions are not recorded. Every run needs the Dialer, and the manual says that Sizer has no effect.
var uncounted = []string{"Dialer", "ClientSideCacheConfig.Sizer"}

// assign sets a field of the struct to which options points. A function is wrapped, so that the result shows its calls.
func (r *rig) assign(options any, a assignment) {
	field, to := fieldAt(options, a.field), reflect.ValueOf(a.to)
	if m, ok := a.to.(made); ok {
		to = r.make(m, field)
	}
	if to.Kind() == reflect.Func && !to.IsNil() && !slices.Contains(uncounted, a.field) {
		inner := to
		to = reflect.MakeFunc(field.Type(), func(args []reflect.Value) []reflect.Value {
			r.noteCall(a.field)
			return inner.Call(args)
		})
	}
	field.Set(to.Convert(field.Type()))
	if strings.HasPrefix(a.field, auto) {
		r.autoOptions = fieldAt(options, "AutoPipelineOptions").Interface().(*redis.AutoPipelineOptions)
	}
}

func (r *rig) make(m made, field reflect.Value) reflect.Value {
	switch t := field.Type(); {
	case m.make != nil:
		if to := m.make(r); to != nil {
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

func (r *rig) noteCall(field string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.called, field) {
		r.called = append(r.called, field)
	}
}

// ask sends a command to a node, past the client.
func (r *rig) ask(addr string, args ...any) any {
	reply, err := r.servers.Do(r.ctx, addr, args...)
	require.NoError(r.t, err)
	return reply
}

// connections returns the name, user, database and protocol of each connection that the client has to the first master.
func (r *rig) connections() (logins []string) {
	if !r.onSockets() {
		time.Sleep(10 * roundTrip) // handshakes end
	}
	for line := range strings.Lines(r.ask(r.first, "client", "list").(string)) {
		if strings.Contains(line, "cmd=client|list") {
			continue
		}
		logins = append(logins, strings.Join(slices.DeleteFunc(strings.Fields(line), func(word string) bool {
			name, _, _ := strings.Cut(word, "=")
			return name != "name" && name != "user" && name != "db" && name != "resp"
		}), " "))
	}
	return logins
}

// stored returns the IDs in the lists of the ledger.
func (r *rig) stored() (ids []string) {
	script := "return redis.call('lrange', KEYS[1], 0, -1)"
	if db := r.get("DB"); db != nil {
		script = fmt.Sprintf("redis.call('select', %d) %s", db, script)
	}
	masters := r.servers.Masters()
	for shard := range tags {
		for _, id := range r.ask(masters[shard%len(masters)], "eval", script, 1, list(shard)).([]any) {
			ids = append(ids, id.(string))
		}
	}
	return ids
}

// allocated returns how many bytes the process allocates during f.
func allocated(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}
