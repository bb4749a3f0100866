//go:build integration

package optionwalk

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
	"github.com/slotmesh/slotmesh/internal/testing/workload"
)

const (
	masterName   = "mymaster" // of the embedded Sentinels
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
	builder
	t       *testing.T
	ctx     context.Context
	servers *clustertest.Cluster
	client  redis.UniversalClient
	ledger  workload.Ledger

	mu sync.Mutex // guards result
	result
}

func run(t *testing.T, s setup, control bool) *result {
	// go-redis keeps timers and channels in a sync.Pool, and they must not pass from one bubble to the next. Two collections empty it.
	runtime.GC()
	runtime.GC()
	r := &rig{ctx: context.Background(), bytesOfGet: make(map[string]int)}
	r.builder = builder{setup: s, control: control, onCall: r.noteCall}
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
	r.endpoints = endpointsOf(r.servers)
	if r.onSockets() {
		r.dialer = nil
	}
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

// connect creates the client.
func (r *rig) connect() { r.client = r.build() }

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
