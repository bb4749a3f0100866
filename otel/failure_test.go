package slotmeshotel

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
)

// reply is a fake error reply of a server. It implements redis.Error.
type reply string

func (r reply) Error() string { return string(r) }
func (reply) RedisError()     {}

func TestErrorType(t *testing.T) {
	within := func(err error) error { return &slotmesh.Error{Op: "get", Err: err} }
	for _, c := range []struct {
		err        error
		want, code string
	}{
		{reply("WRONGTYPE Operation against a key"), "WRONGTYPE", "WRONGTYPE"},
		{reply("ERR"), "ERR", "ERR"},
		{within(reply("CLUSTERDOWN The cluster is down")), "CLUSTERDOWN", "CLUSTERDOWN"},
		{reply("my secret is 42"), "_OTHER", ""},
		{reply(strings.Repeat("A", 33)), "_OTHER", ""},
		{redis.TxFailedErr, "transaction_failed", ""},
		{slotmesh.ErrCrossSlot, "CROSSSLOT", "CROSSSLOT"},
		{within(fmt.Errorf("%w while waiting after: %w", context.DeadlineExceeded, reply("LOADING x"))), "timeout", "LOADING"},
		{within(context.Canceled), "canceled", ""},
		{within(os.ErrDeadlineExceeded), "timeout", ""},
		{within(slotmesh.ErrClosed), "closed", ""},
		{within(slotmesh.ErrCircuitOpen), "circuit_open", ""},
		{within(slotmesh.ErrTooManyRedirects), "too_many_redirects", ""},
		{within(slotmesh.ErrUncovered), "uncovered", ""},
		{within(slotmesh.ErrNoReplica), "no_replica", ""},
		{slotmesh.ErrUnsupported, "unsupported", ""},
		{within(&net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}), "connection_refused", ""},
		{within(&net.OpError{Op: "read", Err: os.NewSyscallError("read", syscall.ECONNRESET)}), "connection_broken", ""},
		{within(io.EOF), "connection_broken", ""},
		{within(&net.DNSError{Err: "no such host"}), "dns", ""},
		{within(&net.DNSError{IsTimeout: true}), "timeout", ""},
		{errors.New("k is no k"), "_OTHER", ""},
	} {
		require.Equal(t, c.want, errorType(c.err), c.err)
		require.Equal(t, c.code, replyCode(c.err), c.err)
	}
	require.False(t, failed(nil))
	require.False(t, failed(redis.Nil))
	require.True(t, failed(within(redis.Nil)), "an earlier attempt may have run")
}

func TestAddrAttrs(t *testing.T) {
	require.Equal(t, attrs{"server.address": "::1", "server.port": int64(7000)}, asMap(serverAttrs("[::1]:7000")))
	require.Equal(t, attrs{"server.address": "/tmp/redis.sock"}, asMap(serverAttrs("/tmp/redis.sock")))
	require.Equal(t, attrs{"network.peer.address": "host", "network.peer.port": int64(1)}, asMap(peerAttrs("host:1")))
	require.Empty(t, serverAttrs(""))
}

func TestFullText(t *testing.T) {
	text := func(args ...any) string { return FullText(redis.NewCmd(t.Context(), args...)) }
	require.Equal(t, `set k 1.5 px 3`, text("set", "k", 1.5, "px", 3))
	require.Equal(t, `set k "a \"b\"" "" "\n"`, text("set", "k", `a "b"`, "", []byte("\n")))
	long := text("set", "k", strings.Repeat("x", 2000), "y")
	require.Equal(t, "set k "+strings.Repeat("x", 1018)+"...", long)
	require.Equal(t, "mset "+strings.Repeat("x", 1019)+" ...", text("mset", strings.Repeat("x", 1019), "y"))
}

func TestFullTextShowsNoPassword(t *testing.T) {
	ctx := t.Context()
	for want, args := range map[string][]any{
		"auth ? ?":                            {"auth", "ada", "secret"},
		"hello 3 ? ? ?":                       {"hello", 3, "auth", "ada", "secret"},
		"CONFIG SET requirepass ?":            {"CONFIG", []byte("SET"), "requirepass", "secret"},
		"config set timeout ? ? ?":            {"config", "set", "timeout", 0, "masterauth", "secret"},
		"acl setuser ada ? ?":                 {"acl", "setuser", "ada", "on", ">secret"},
		"acl dryrun ada auth ?":               {"acl", "dryrun", "ada", "auth", "secret"},
		"migrate h 1 k 0 5 ? ? ?":             {"migrate", "h", 1, "k", 0, 5, "auth2", "ada", "secret"},
		"sentinel set m auth-pass ?":          {"sentinel", "set", "m", "auth-pass", "secret"},
		"sentinel config set sentinel-pass ?": {"sentinel", "config", "set", "sentinel-pass", "secret"},
		"module loadex m.so ? ? ?":            {"module", "loadex", "m.so", "config", "password", "secret"},
		"config get requirepass":              {"config", "get", "requirepass"},
		"hset config set v":                   {"hset", "config", "set", "v"},
	} {
		require.Equal(t, want, FullText(redis.NewCmd(ctx, args...)))
	}
}

func TestFullTextFormatsOnlyTheStartOfALargeValue(t *testing.T) {
	const size = 4 << 20
	for _, value := range []any{make([]byte, size), strings.Repeat("\x00", size)} {
		cmd := redis.NewCmd(t.Context(), "set", "k", value)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		text := FullText(cmd)
		runtime.ReadMemStats(&after)
		require.Equal(t, (`set k "` + strings.Repeat(`\x00`, 256))[:1024]+"...", text)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(size/4))
	}
}
