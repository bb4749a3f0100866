package routing

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
)

func get(key string) *redis.StringCmd { return redis.NewStringCmd(context.Background(), "get", key) }
func incr(key string) *redis.IntCmd   { return redis.NewIntCmd(context.Background(), "incr", key) }
func set(key, v string) *redis.StatusCmd {
	return redis.NewStatusCmd(context.Background(), "set", key, v)
}

func newCmd(args ...any) *redis.Cmd { return redis.NewCmd(context.Background(), args...) }

// txPipeline puts cmds between MULTI and EXEC, as go-redis's TxPipeline does.
func txPipeline(cmds ...redis.Cmder) []redis.Cmder {
	ctx := context.Background()
	all := append([]redis.Cmder{redis.NewStatusCmd(ctx, "multi")}, cmds...)
	return append(all, redis.NewSliceCmd(ctx, "exec"))
}

// requireOutcome checks that err is an *Error with the expected outcome, and returns this *Error.
func requireOutcome(t testing.TB, want Outcome, err error) *Error {
	t.Helper()
	var e *Error
	require.ErrorAs(t, err, &e)
	require.Equal(t, want.String(), e.Outcome.String(), "%v", err)
	return e
}

// Error replies with the exact text of Redis 7.
const (
	tryAgain    = "TRYAGAIN Multiple keys request during rehashing of slot"
	clusterDown = "CLUSTERDOWN Hash slot not served"
	loading     = "LOADING Redis is loading the dataset in memory"
	masterDown  = "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
	readOnly    = "READONLY You can't write against a read only replica."
	busy        = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
	maxClients  = "ERR max number of clients reached"
	execAbort   = "EXECABORT Transaction discarded because of previous errors."
)

// serverError is an error reply as go-redis returns it.
type serverError string

func (e serverError) Error() string { return string(e) }
func (serverError) RedisError()     {}

// errorReply, movedTo, askTo and bulk return replies in the wire format.
func errorReply(text string) string { return "-" + text + "\r\n" }

func movedTo(slot uint16, n *scriptedNode) string {
	return errorReply(fmt.Sprintf("MOVED %d %s", slot, n.addr))
}

func askTo(slot uint16, n *scriptedNode) string {
	return errorReply(fmt.Sprintf("ASK %d %s", slot, n.addr))
}

func bulk(s string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(s), s) }

// clusterSlotsReply returns a reply to CLUSTER SLOTS that divides the slots evenly between masters.
func clusterSlotsReply(masters []*scriptedNode) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(masters))
	for i, m := range masters {
		host, port, _ := net.SplitHostPort(m.addr)
		first, last := i*hashtag.Slots/len(masters), (i+1)*hashtag.Slots/len(masters)-1
		fmt.Fprintf(&b, "*3\r\n:%d\r\n:%d\r\n*3\r\n%s:%s\r\n%s", first, last, bulk(host), port, bulk(m.id))
	}
	return b.String()
}

// parseRequest parses the first command in p, and returns its arguments and its length in bytes.
// The length is 0 if the command is incomplete.
func parseRequest(p []byte) (args []string, n int) {
	number := func() (int, bool) {
		end := bytes.Index(p[n:], []byte("\r\n"))
		if end < 1 {
			return 0, false
		}
		v, err := strconv.Atoi(string(p[n+1 : n+end]))
		n += end + 2
		return v, err == nil
	}
	count, ok := number()
	for range count {
		size, more := number()
		if ok = ok && more && len(p) >= n+size+2; !ok {
			return nil, 0
		}
		args = append(args, string(p[n:n+size]))
		n += size + 2
	}
	if !ok || count == 0 {
		return nil, 0
	}
	return args, n
}

// isInternal reports whether the client sends the named command on its own, such as HELLO in a handshake or PING as a
// probe.
func isInternal(name string) bool {
	switch name {
	case "hello", "auth", "client", "cluster", "asking", "ping":
		return true
	}
	return false
}

func isSlotMapQuery(args []string) bool {
	return len(args) > 1 && strings.EqualFold(args[0], "cluster") && strings.EqualFold(args[1], "slots")
}
