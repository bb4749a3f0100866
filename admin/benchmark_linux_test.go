package admin_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
)

func TestMeasureReshardBesideRedisCLI(t *testing.T) {
	requireMeasuring(t)
	if arguments := os.Getenv(operatorVariable); arguments != "" {
		operate(t, arguments)
		return
	}
	for _, size := range []struct{ slots, keys int }{{256, 10}, {32, 1000}} {
		for _, roundTrip := range []time.Duration{0, 2 * time.Millisecond} {
			t.Run(fmt.Sprintf("keys=%d,rtt=%v", size.keys, roundTrip), func(t *testing.T) {
				b, keys := shape{Masters: 3}.Real(t), testbed.KeysIn(size.slots, size.keys)
				check := b.Fill(keys)
				if roundTrip > 0 {
					delayRequests(b, roundTrip)
				}
				compareTools(b, keys, size.slots, roundTrip)
				check()
			})
		}
	}
}

// compareTools moves the first slots back and forth, with each tool in turn. It logs the mean time of each tool.
func compareTools(b *bed, keys []string, slots int, roundTrip time.Duration) {
	const rounds = 3
	from, to := b.Masters[0], b.Masters[1]
	withCLI := func(flags ...string) {
		// redis-cli reaches its seed at the given address, so that must be the announced one.
		_, seed, err := survey.ParseView(b.Do(from, "CLUSTER", "NODES").(string))
		require.NoError(b, err)
		out, err := cli(b, append([]string{"reshard", fmt.Sprint(seed.IP, ":", seed.Port),
			"--cluster-from", seed.ID, "--cluster-to", b.ID(to), "--cluster-slots", fmt.Sprint(slots)}, flags...)...)
		require.NoError(b, err, out)
	}
	tools := []struct {
		name string
		move func()
		observed
	}{
		{name: "redis-cli", move: func() { withCLI() }},
		{name: "redis-cli --cluster-pipeline 100", move: func() { withCLI("--cluster-pipeline", "100") }},
		{name: "ops", move: func() { reshardInOwnProcess(b, to, slots) }},
	}
	for i := range rounds * len(tools) {
		tool := &tools[i%len(tools)]
		tool.watch(b, keys, tool.move)
		b.AwaitHealth(func(h *admin.Health) bool { return !testbed.Finds(h, "disagreement", "open-slot") })
		from, to = to, from
	}
	for _, tool := range tools {
		slices.Sort(tool.gets)
		b.Logf("| %d | %d ms | `%s` | %.2f s | %.1f ms | %.1f %% | (%d calls, %d failed GETs)",
			len(keys)/slots, roundTrip.Milliseconds(), tool.name, tool.took.Seconds()/rounds,
			1000*tool.gets[len(tool.gets)*99/100].Seconds(), 100*float64(tool.failedScripts)/float64(tool.scripts), tool.scripts, tool.failedGets)
	}
}

// delayRequests makes each master announce the port of a relay. That delays tools, clients and MIGRATE, but not the cluster bus.
func delayRequests(b *bed, delay time.Duration) {
	for _, addr := range b.Masters {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(b, err)
		b.Cleanup(func() { _ = l.Close() })
		go func() {
			for client, err := l.Accept(); err == nil; client, err = l.Accept() {
				go relay(client, addr, delay)
			}
		}()
		b.Do(addr, "CONFIG", "SET", "cluster-announce-port", l.Addr().(*net.TCPAddr).Port)
	}
	for _, addr := range b.Masters {
		b.AwaitHealth(func(*admin.Health) bool {
			view := b.Do(addr, "CLUSTER", "NODES").(string)
			return !slices.ContainsFunc(b.Masters, func(direct string) bool { return strings.Contains(view, direct+"@") })
		})
	}
}

func relay(client net.Conn, addr string, delay time.Duration) {
	defer client.Close()
	server, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	defer server.Close()
	go func() { _, _ = io.Copy(client, server) }()
	for request := make([]byte, 256<<10); ; {
		n, err := client.Read(request)
		if err != nil {
			return
		}
		left := syscall.NsecToTimespec(int64(delay)) // time.Sleep can be a millisecond late
		for syscall.Nanosleep(&left, &left) == syscall.EINTR {
		}
		_, _ = server.Write(request[:n])
	}
}

// operatorVariable holds the arguments of the process that reshardInOwnProcess starts.
const operatorVariable = "SLOTMESH_TEST_RESHARD"

// reshardInOwnProcess runs Reshard in a child process, as ops does. The parameter `slots` is the
// number of slots to move, starting at slot 0.
//
// The test compares how much Reshard and redis-cli slow down a client. Like redis-cli, Reshard must run in its own
// process. Otherwise it would share the scheduler and the garbage collector with that client.
func reshardInOwnProcess(b *bed, to string, slots int) {
	program, err := os.Executable()
	require.NoError(b, err)
	cmd := exec.CommandContext(b.Context(), program, "-test.run=^TestMeasureReshardBesideRedisCLI$")
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%s %s %d", operatorVariable, to, b.ID(to), slots))
	out, err := cmd.CombinedOutput()
	require.NoError(b, err, string(out))
}

// operate runs in the child process that reshardInOwnProcess starts.
func operate(t *testing.T, arguments string) {
	var to, id string
	var slots uint16
	_, err := fmt.Sscan(arguments, &to, &id, &slots)
	require.NoError(t, err)
	b := &bed{T: t}
	a := b.NewAdmin(admin.Options{Addrs: []string{to}, Password: testbed.Password})
	b.Apply(a.Reshard(t.Context(), id, firstSlots(slots), admin.MoveOptions{}))
}

// observed is what a client of go-redis with default options has seen during the moves of one tool.
type observed struct {
	took time.Duration
	gets []time.Duration

	failedGets, scripts, failedScripts int
}

// watch runs f while the client uses the keys. Every fourth call is a script with two keys, of which one does not exist,
// as in a job queue. The others are GETs.
//
// The client starts a call every millisecond, without waiting for the previous reply. A long stall of a server
// therefore shows up as many slow GETs, not as just one.
func (o *observed) watch(b *bed, keys []string, f func()) {
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: b.Masters, Password: testbed.Password})
	defer client.Close()
	require.NoError(b, client.Get(b.Context(), keys[0]).Err())
	var mu sync.Mutex
	get := func(key string) {
		start := time.Now()
		err := client.Get(b.Context(), key).Err()
		mu.Lock()
		defer mu.Unlock()
		o.gets = append(o.gets, time.Since(start))
		if err != nil {
			o.failedGets++
		}
	}
	script := func(key string) {
		err := client.Eval(b.Context(), "return redis.call('exists', KEYS[1], KEYS[2])", []string{key, key + ":absent"}).Err()
		mu.Lock()
		defer mu.Unlock()
		o.scripts++
		if err != nil {
			o.failedScripts++
		}
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	wg.Go(func() {
		calls := []func(string){get, get, get, script}
		for i := 0; sleep.For(ctx, time.Millisecond) == nil; i++ {
			wg.Go(func() { calls[i%len(calls)](keys[rand.N(len(keys))]) })
		}
	})
	start := time.Now()
	f()
	o.took += time.Since(start)
}
