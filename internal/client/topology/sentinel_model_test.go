package topology

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A world has servers and Sentinels in memory. An address without an entry refuses connections.
type world struct {
	mu        sync.Mutex
	servers   map[string]*plainServer
	sentinels map[string]*fakeSentinel
	queries   int
	refusals  []string // the Sentinels that SentinelOptions.OnRefusal has named
}

type plainServer struct {
	role            string
	foreign, frozen bool
	loading         bool
	connected       []any // the replicas in its reply to ROLE
}

type fakeSentinel struct {
	id       string
	master   string // "" if it does not know the name
	epoch    int
	replicas []string
	source   string // host of the server that the replicas copy, if the Sentinel tells
	others   []string
	delay    time.Duration // of each query

	frozen, noEvents, onlyAddress bool
	subscribers                   []net.Conn // a connection that is removed gets nothing more, as if a gateway had dropped it
}

func newWorld() *world {
	return &world{servers: map[string]*plainServer{}, sentinels: map[string]*fakeSentinel{}}
}

func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// put replaces the Sentinel at addr, which breaks the connections to the old one.
func (w *world) put(addr string, s *fakeSentinel) {
	if old := w.sentinels[addr]; old != nil {
		for _, nc := range old.subscribers {
			_ = nc.Close()
		}
	}
	if w.sentinels[addr] = s; s == nil {
		delete(w.sentinels, addr)
	}
}

func (s *fakeSentinel) switchTo(master string, epoch int) {
	s.replicas = append(slices.DeleteFunc(slices.Clone(s.replicas), func(r string) bool { return r == master }), s.master)
	s.master, s.epoch = master, epoch
	for _, nc := range s.subscribers {
		writeLater(nc, "*3\r\n$7\r\nmessage\r\n$14\r\n+switch-master\r\n$8\r\nmain a b\r\n")
	}
}

// writeLater stands in for the buffer of a socket, which a net.Pipe lacks. Without it, both ends could wait for the other to read.
func writeLater(nc net.Conn, text string) {
	go func() { _, _ = nc.Write([]byte(text)) }()
}

var errConnectionRefused = errors.New("connection refused")

func (w *world) querySentinel(ctx context.Context, addr string, cmds ...redis.Cmder) error {
	w.mu.Lock()
	w.queries++
	s, delay := w.sentinels[addr], time.Hour
	if s == nil {
		w.mu.Unlock()
		return errConnectionRefused
	}
	if !s.frozen {
		delay = s.delay
	}
	for _, cmd := range cmds {
		w.answer(s, cmd.(*redis.Cmd))
	}
	w.mu.Unlock()
	return sleep.For(ctx, delay)
}

func (w *world) answer(s *fakeSentinel, cmd *redis.Cmd) {
	describe := func(addr string, more ...any) []any {
		host, port, _ := net.SplitHostPort(addr)
		return append([]any{"ip", host, "port", port}, more...)
	}
	var list []any
	switch subcommand := cmd.Args()[1]; {
	case subcommand == "get-master-addr-by-name" && s.master == "":
		cmd.SetErr(redis.Nil)
		return
	case subcommand == "get-master-addr-by-name":
		host, port, _ := net.SplitHostPort(s.master)
		list = []any{host, port}
	case s.onlyAddress || s.master == "":
		cmd.SetErr(errReply("ERR refused"))
		return
	case subcommand == "myid":
		cmd.SetVal(s.id)
		return
	case subcommand == "master":
		list = describe(s.master, "config-epoch", strconv.Itoa(s.epoch))
	case subcommand == "replicas":
		for _, addr := range s.replicas {
			list = append(list, describe(addr, "master-host", s.source, "master-port", "1"))
		}
	case subcommand == "sentinels":
		for _, addr := range s.others {
			if other := w.sentinels[addr]; other != nil && other != s {
				list = append(list, describe(addr, "runid", other.id))
			}
		}
	}
	cmd.SetVal(list)
}

func (w *world) queryServer(ctx context.Context, addr string, cmd redis.Cmder) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	hello, isHello := cmd.(*redis.Cmd)
	switch s := w.servers[addr]; {
	case s == nil:
		return errConnectionRefused
	case s.frozen:
		w.mu.Unlock()
		defer w.mu.Lock()
		return sleep.For(ctx, time.Hour)
	case cmd.Name() == "ping" && s.loading:
		return errReply("LOADING Redis is loading the dataset in memory")
	case cmd.Name() == "ping":
		return nil
	case !isHello:
		cmd.(*redis.SliceCmd).SetVal([]any{s.role, int64(0), s.connected})
		return nil
	default:
		hello.SetVal([]any{"role", s.role})
		return nil
	}
}

func (w *world) dial(_ context.Context, addr string) (net.Conn, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.sentinels[addr]
	if s == nil || s.frozen {
		return nil, errConnectionRefused
	}
	client, server := net.Pipe()
	reply := "+OK\r\n"
	if s.noEvents {
		reply = "-NOPERM no subscriptions\r\n"
	} else {
		s.subscribers = append(s.subscribers, server)
	}
	go func() {
		defer server.Close()
		for lines := bufio.NewScanner(server); lines.Scan(); {
			var dropped bool
			w.change(func() { dropped = !s.noEvents && !slices.Contains(s.subscribers, server) })
			if !dropped && (lines.Text() == "subscribe" || lines.Text() == "ping") {
				writeLater(server, reply)
			}
		}
	}()
	return client, nil
}

// connect returns a Tracker with the default limits, but without periodic loads, and the function that closes it.
func (w *world) connect(seeds ...string) (tracker *Tracker, closeIt func()) {
	c := newCluster(1)
	opts := c.options()
	opts.Seeds, opts.Query, opts.Refresh = seeds, w.queryServer, slotmap.CacheOptions{Period: -1}
	opts.MasterName = "main"
	opts.Sentinel = SentinelOptions{
		Query: w.querySentinel, Dial: w.dial, OnChange: func([]string) {},
		OnRefusal: func(addr string, _ error) { w.change(func() { w.refusals = append(w.refusals, addr) }) },
	}
	tracker = New(opts)
	return tracker, sync.OnceFunc(func() { c.close(); tracker.Close(); c.running.Wait() })
}

// A model changes a world at random. Most seeds always answer, and are right except for the moment of a failover. The
// other seeds, and the Sentinels that the client has only learnt of, can have any fault.
type model struct {
	*world
	t      *testing.T
	random *rand.Rand
	names  int
	story  []string

	seeds, good, bad []string // the addresses of the Sentinels: `bad` has the minority of the seeds, and two others
	master           string
	replicas         []string
	epoch            int
	retired          []string  // addresses of servers that are gone
	rightSince       time.Time // when most seeds began to name the master; zero during a failover
	noEvents         bool

	tracker *Tracker
	close   func()
	conn    *plainServer // the server to which the client has a connection
}

// followsWithin is the time in which the client must be at the master that most seeds name. Without events it asks once a
// second; a frozen server takes queryTimeout; and the rest is for three queries to distant Sentinels.
const followsWithin = 5 * time.Second

func (m *model) oneIn(n int) bool { return m.random.IntN(n) == 0 }

func (m *model) pick(addrs []string) string { return addrs[m.random.IntN(len(addrs))] }

func (m *model) note(what ...any) {
	m.story = append(m.story, time.Now().Format("04:05.000 ")+fmt.Sprintln(what...))
}

func (m *model) name(kind string) string {
	m.names++
	return fmt.Sprint(kind, m.names, ":1")
}

func (m *model) addServer(role string, foreign bool) string {
	addr := m.name("server")
	if len(m.retired) > 0 && foreign && m.oneIn(2) {
		addr = m.pick(m.retired)
	}
	m.servers[addr] = &plainServer{role: role, foreign: foreign}
	return addr
}

func (m *model) rightSentinel() *fakeSentinel {
	return &fakeSentinel{
		id: m.name("id"), master: m.master, epoch: m.epoch, replicas: m.replicas, others: slices.Concat(m.good, m.bad), noEvents: m.noEvents,
		delay: []time.Duration{time.Millisecond, 20 * time.Millisecond, 150 * time.Millisecond, 600 * time.Millisecond}[m.random.IntN(4)],
	}
}

// deploy sets up new servers and Sentinels. The bad Sentinels stay as they are.
func (m *model) deploy() {
	if m.master != "" && m.oneIn(2) {
		m.retire(m.master)
	}
	m.master, m.epoch = m.addServer("master", false), 0
	m.replicas = []string{m.addServer("replica", false), m.addServer("replica", false)}
	for _, addr := range m.good {
		m.put(addr, m.rightSentinel())
	}
	m.rightSince = time.Now()
	m.note("new deployment at", m.master)
}

func (m *model) retire(addr string) {
	delete(m.servers, addr)
	m.retired = append(m.retired, addr)
}

// spoil gives one of the bad Sentinels a fault.
func (m *model) spoil() {
	addr, s := m.pick(m.bad), m.rightSentinel()
	s.delay = time.Duration(m.random.IntN(2)) * time.Millisecond
	fault := m.pick([]string{"foreign", "foreign", "stale", "of a replica", "unconfigured", "frozen", "dead", "duplicate", "right"})
	switch fault {
	case "foreign":
		s.master, s.epoch, s.replicas, s.others = m.addServer("master", true), m.random.IntN(20), nil, nil
	case "stale":
		s.master, s.epoch = m.name("gone"), m.epoch+3
	case "of a replica":
		s.master, s.epoch, s.replicas = m.pick(m.replicas), 0, nil
	case "unconfigured":
		s.master = ""
	case "frozen":
		s.frozen = true
	case "dead":
		s = nil
	case "duplicate":
		s = m.sentinels[m.pick(m.bad)]
	}
	m.put(addr, s)
	m.note(addr, "is", fault)
}

// failOver replaces the master. The bad Sentinels miss that, as if they were partitioned.
func (m *model) failOver() {
	old, how := m.master, m.pick([]string{"planned", "killed", "frozen", "restarted"})
	m.change(func() {
		m.note(old, "is", how)
		if m.rightSince = (time.Time{}); how == "frozen" {
			m.servers[old].frozen = true
		} else if how != "planned" {
			delete(m.servers, old)
		}
	})
	if how != "planned" {
		m.write(3 * time.Second)
	}
	m.change(func() {
		m.master, m.epoch = m.replicas[0], m.epoch+1
		m.servers[m.master].role = "master"
		m.replicas = []string{m.replicas[1], m.addServer("replica", false)}
	})
	for _, addr := range m.good {
		m.change(func() {
			s := m.sentinels[addr]
			s.switchTo(m.master, m.epoch)
			s.replicas = append(s.replicas, m.replicas[1])
		})
		m.write(40 * time.Millisecond)
	}
	m.change(func() {
		if m.rightSince = time.Now(); how == "restarted" {
			m.servers[old] = &plainServer{role: "master"}
		}
	})
	m.write(followsWithin + time.Second)
	m.change(func() { m.retire(old) })
}

// write acts for the time d as a client that writes, and checks the promises.
func (m *model) write(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(40 * time.Millisecond) {
		var server *plainServer
		look := func() { m.change(func() { server = m.servers[m.tracker.Load().Master(0)] }) }
		if look(); server != nil && server != m.conn {
			m.tracker.Admission().ConfirmMaster(context.Background())
			look()
		}
		if m.conn = server; server == nil || server.frozen || server.role != "master" {
			m.tracker.RefreshSoon()
		}
		at := m.tracker.Load().Master(0)
		if server != nil && server.foreign {
			m.t.Fatalf("a write has reached the foreign server %s\n%s", at, strings.Join(m.story, ""))
		}
		if !m.rightSince.IsZero() && time.Since(m.rightSince) > followsWithin && at != m.master {
			m.t.Fatalf("the client is at %s instead of %s\n%s", at, m.master, strings.Join(m.story, ""))
		}
	}
}

func (m *model) restartClient() {
	m.close()
	m.note("new client")
	m.tracker, m.close = m.connect(m.seeds...)
	require.NoError(m.t, m.tracker.LoadFirst(context.Background()))
}

func TestClientStaysWithTheMasterOfMostSeeds(t *testing.T) {
	testseed.Run(t, 12, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			m := &model{world: newWorld(), t: t, random: rand.New(rand.NewPCG(seed, 0)), close: func() {}}
			defer func() { m.close() }()
			m.noEvents = m.oneIn(3)
			for range 3 + m.random.IntN(3) {
				m.seeds = append(m.seeds, m.name("seed"))
			}
			m.random.Shuffle(len(m.seeds), func(i, j int) { m.seeds[i], m.seeds[j] = m.seeds[j], m.seeds[i] })
			most := len(m.seeds)/2 + 1
			m.good, m.bad = m.seeds[:most], slices.Concat(m.seeds[most:], []string{m.name("learnt"), m.name("learnt")})
			m.deploy()
			for _, addr := range m.bad {
				m.put(addr, m.rightSentinel())
			}
			m.restartClient()
			for range 12 {
				switch m.random.IntN(7) {
				case 0:
					m.change(m.deploy)
					m.write(followsWithin)
				case 1:
					m.restartClient()
				case 2, 3:
					m.failOver()
				default:
					m.change(m.spoil)
				}
				m.write(time.Duration(m.random.IntN(2000)) * time.Millisecond)
			}
		})
	})
}
