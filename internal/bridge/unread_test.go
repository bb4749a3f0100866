package bridge

import (
	"context"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A slowBackend takes a second for SLOW, and never answers BLPOP.
type slowBackend struct {
	mu sync.Mutex
	fakeBackend
}

func (b *slowBackend) Process(ctx context.Context, cmd redis.Cmder) error {
	return b.ProcessPipeline(ctx, []redis.Cmder{cmd})
}

func (b *slowBackend) ProcessPipeline(ctx context.Context, cmds []redis.Cmder) error {
	if takes, ok := map[string]time.Duration{"slow": time.Second, "blpop": time.Hour}[cmds[0].Name()]; ok {
		select {
		case <-time.After(takes):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.fakeBackend.ProcessPipeline(ctx, cmds)
}

func (b *slowBackend) Watch(ctx context.Context, keys []string, fn func(redis.ProcessPipelineHook) error) error {
	if keys[0] == "unavailable" {
		return failures["unsent"]
	}
	return b.fakeBackend.Watch(ctx, keys, fn)
}

// An unreadRig is a connection whose client does not read at once.
type unreadRig struct {
	*Conn
	t       *testing.T
	backend slowBackend
}

func withUnreadRig(t *testing.T, test func(t *testing.T, r *unreadRig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &unreadRig{t: t}
		r.Conn = NewConn(&r.backend, resp.RESP2, 0)
		defer r.Close()
		test(t, r)
	})
}

func (r *unreadRig) send(commands string, thenWait time.Duration) {
	_, err := r.Write(inline(commands))
	require.NoError(r.t, err)
	time.Sleep(thenWait)
	synctest.Wait()
}

// drain reads in the background until the connection ends.
func (r *unreadRig) drain() {
	go func() { _, _ = io.Copy(io.Discard, r) }()
	synctest.Wait()
}

func (r *unreadRig) ran() string {
	r.backend.mu.Lock()
	defer r.backend.mu.Unlock()
	return strings.Join(r.backend.calls, ";")
}

func (r *unreadRig) requireReplies(want string) {
	got := make([]byte, len(inline(want)))
	_, err := io.ReadFull(r, got)
	require.NoError(r.t, err)
	require.Equal(r.t, string(inline(want)), string(got))
}

func TestUnreadCommandsRunInOrderAndKeepTheirReplies(t *testing.T) {
	withUnreadRig(t, func(t *testing.T, r *unreadRig) {
		r.send("a;b", readGrace)
		require.Equal(t, "a b", r.ran())
		r.send("slow", readGrace)
		r.send("c", 2*time.Second)
		require.Equal(t, "a b;slow;c", r.ran())
		r.send("d", 0)
		r.requireReplies("$1;a;$1;b;$4;slow;$1;c;$1;d")
	})
}

func TestSteadyWritesDoNotPostponeUnreadCommands(t *testing.T) {
	withUnreadRig(t, func(t *testing.T, r *unreadRig) {
		for range 3 {
			r.send("a", readGrace*2/5)
		}
		require.Equal(t, "a a a", r.ran())
	})
}

func TestClientThatHasSaidHelloGetsLongerToRead(t *testing.T) {
	withUnreadRig(t, func(t *testing.T, r *unreadRig) {
		r.send("hello 2;a", readGraceAfterHello/2)
		r.send("b", readGraceAfterHello/2)
		require.Equal(t, "a b", r.ran())
	})
}

// After a refusal, go-redis would send the whole pipeline again, including the part that has run.
func TestRestOfASplitPipelineInvitesNoRetry(t *testing.T) {
	withUnreadRig(t, func(t *testing.T, r *unreadRig) {
		r.send("a", readGrace)
		r.send("down", 0)
		r.requireReplies("$1;a;-SLOTMESH CLUSTERDOWN The cluster is down")
		r.send("down", 0)
		r.requireReplies("-CLUSTERDOWN The cluster is down")
	})
}

func TestTransactionDoesNotRunAfterAnUnreadFailureOfItsWatch(t *testing.T) {
	withUnreadRig(t, func(t *testing.T, r *unreadRig) {
		r.send("watch unavailable", readGrace)
		r.send("multi;a;exec", readGrace)
		require.Empty(t, r.ran())
		r.send("multi;b;exec", readGrace)
		require.Equal(t, "multi b exec", r.ran())
	})
}

func TestLateReadBringsItsDeadline(t *testing.T) {
	withUnreadRig(t, func(t *testing.T, r *unreadRig) {
		r.send("blpop k 0", readGrace)
		deadline := time.Now().Add(time.Second)
		require.NoError(t, r.SetReadDeadline(deadline))
		r.requireReplies("-SLOTMESH context canceled")
		require.Equal(t, deadline, time.Now())
	})
}

func TestCloseWaitsOnlyForUnreadCommandsThatDoNotBlock(t *testing.T) {
	for name, test := range map[string]struct {
		before func(*unreadRig)
		ran    string
		waits  bool
	}{
		"pending":                {func(r *unreadRig) { r.send("slow;a", 0) }, "slow a", true},
		"running":                {func(r *unreadRig) { r.send("slow", readGrace); r.send("a", 0) }, "slow;a", true},
		"a pending pop":          {func(r *unreadRig) { r.send("a;blpop k 0;b", 0) }, "a", false},
		"a running pop":          {func(r *unreadRig) { r.send("blpop k 0", readGrace) }, "", false},
		"a pop in a transaction": {func(r *unreadRig) { r.send("multi;blpop k 0;exec;a", 0) }, "multi blpop exec;a", false},
		"beside a reader":        {func(r *unreadRig) { r.drain(); r.send("slow", 0); r.send("a", 0) }, "slow;a", true},
		"an idle reader":         {func(r *unreadRig) { r.drain(); r.send("a", 0) }, "a", false},
		"a reader at a pop":      {func(r *unreadRig) { r.drain(); r.send("blpop k 0", 0) }, "", false},
		"a cancelled call":       {func(r *unreadRig) { r.send("slow", 0); r.drain() }, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			withUnreadRig(t, func(t *testing.T, r *unreadRig) {
				test.before(r)
				begun := time.Now()
				require.NoError(t, r.Close())
				require.Equal(t, test.waits, time.Since(begun) > 0)
				time.Sleep(2 * time.Hour)
				require.Equal(t, test.ran, r.ran())
				_, err := r.Write(inline("a"))
				require.ErrorIs(t, err, net.ErrClosed)
			})
		})
	}
}

func TestIdleConnectionsDoNotKeepTheirLargestRequest(t *testing.T) {
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	request, err := resp.AppendRequest(nil, []any{"a", strings.Repeat("v", 300<<10)})
	require.NoError(t, err)
	before := heap()
	for range 100 {
		c := NewConn(new(fakeBackend), resp.RESP2, 0)
		defer c.Close()
		_, err := c.Write(request)
		require.NoError(t, err)
		_, err = c.Read(make([]byte, 100))
		require.NoError(t, err)
	}
	require.Less(t, heap()-before, int64(100*keptBytes))
}
