//go:build integration

package client_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// An errorCase describes how to provoke one kind of error. The test provokes it with both slotmesh and go-redis on
// the same cluster.
type errorCase struct {
	name string
	// call causes the error.
	call func(ctx context.Context, client redis.UniversalClient) error
	// replies makes commands fail on every node. It maps a command name to the error reply. Other commands run as usual.
	replies map[string]string
	// If refuse is true, the second master accepts no connection.
	refuse bool
	// differs lists the error checks that give different results for slotmesh and go-redis.
	// Each key is a check, such as "errors.Is(redis.Nil)", and its value explains the difference.
	differs map[string]string
}

// These texts are values for errorCase.differs. Each text has two parts, separated by a colon. The first part says why
// an error check gives different results with slotmesh and go-redis. The second part names the check that applications
// should use instead.
const (
	carriesOutcome = "the error also says whether the command ran: errors.Is"
	wrapsReply     = "the error also says whether the command ran: errors.As, redis.HasErrorPrefix or redis.IsMovedError and the like"
	isNetError     = "every *slotmesh.Error is a net.Error: ask for Timeout, the type alone says little"
	namesUser      = "the user, the command and the node are behind the text of the server: redis.IsPermissionError or redis.HasErrorPrefix"
	noOpError      = "no system call has timed out, as callers share the connection: net.Error, which says Timeout"
)

// wrappedReply is a value for errorCase.differs. It applies when slotmesh wraps the server's error reply in a
// *slotmesh.Error.
var wrappedReply = map[string]string{
	"err.(net.Error)": isNetError, "err.(redis.Error)": wrapsReply, "err.Error() of a reply": wrapsReply,
}

// crossSlot lists the differences between the errors of slotmesh and go-redis, for a command with keys in several
// slots. The slotmesh client rejects the command without sending it, and names the keys in its error.
var crossSlot = map[string]string{
	"err.(net.Error)": isNetError, "err.(redis.Error)": wrapsReply, "err.Error() of a reply": wrapsReply, "err == redis.ErrCrossSlot": carriesOutcome,
}

func get(ctx context.Context, client redis.UniversalClient) error { return client.Get(ctx, "k").Err() }
func set(ctx context.Context, client redis.UniversalClient) error {
	return client.Set(ctx, "k", "v", 0).Err()
}

// rejected lists the error checks that differ between slotmesh and go-redis when EXEC replies with
// null. The server sends that reply if a watched key has changed. The variable is a value for errorCase.differs.
var rejected = func() map[string]string {
	differs, reason := make(map[string]string), "ClusterClient says redis.TxFailedErr only within Watch"
	for _, idiom := range []string{
		"err == redis.Nil", "errors.Is(redis.Nil)", "err == redis.TxFailedErr", "errors.Is(redis.TxFailedErr)", "text of the reply", "err.Error() of a reply",
	} {
		differs[idiom] = reason
	}
	return differs
}()

var errorCases = []errorCase{
	{name: "missing key", call: func(ctx context.Context, client redis.UniversalClient) error { return client.Get(ctx, "missing").Err() }},
	{name: "wrong type", call: func(ctx context.Context, client redis.UniversalClient) error {
		if err := client.Set(ctx, "text", "x", 0).Err(); err != nil {
			return err
		}
		return client.LPush(ctx, "text", 1).Err()
	}},
	{name: "no arguments", call: func(ctx context.Context, client redis.UniversalClient) error { return client.Do(ctx, "get").Err() }},
	{name: "no keys", call: func(ctx context.Context, client redis.UniversalClient) error { return client.Del(ctx).Err() }},
	{name: "a key without a value", call: func(ctx context.Context, client redis.UniversalClient) error {
		return client.MSet(ctx, "{a}1", 1, "{a}2").Err()
	}},
	{name: "too many arguments", call: func(ctx context.Context, client redis.UniversalClient) error {
		return client.Do(ctx, "get", "a", "b").Err()
	}},
	{name: "unknown command", call: func(ctx context.Context, client redis.UniversalClient) error {
		return client.Do(ctx, "nosuchcommand", "a", "b").Err()
	}},
	{name: "unknown script", call: func(ctx context.Context, client redis.UniversalClient) error {
		return client.EvalSha(ctx, strings.Repeat("0", 40), []string{"k"}).Err()
	}},
	{name: "keys in several slots", call: func(ctx context.Context, client redis.UniversalClient) error {
		return client.SUnion(ctx, "a", "b").Err()
	}, differs: crossSlot},
	{name: "transaction with several slots", call: func(ctx context.Context, client redis.UniversalClient) error {
		_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { p.Get(ctx, "a"); p.Get(ctx, "b"); return nil })
		return err
	}, differs: crossSlot},
	{name: "rejected transaction", replies: map[string]string{"exec": "*-1\r\n"}, call: func(ctx context.Context, client redis.UniversalClient) error {
		_, err := client.TxPipelined(ctx, func(p redis.Pipeliner) error { p.Get(ctx, "a"); return nil })
		return err
	}, differs: rejected},

	{name: "MOVED without end", call: get, replies: map[string]string{"get": movedInCircle}, differs: wrappedReply},
	{name: "ASK without end", call: get, replies: map[string]string{"get": askInCircle}, differs: wrappedReply},
	{name: "TRYAGAIN", call: get, replies: map[string]string{"get": harness.TryAgain}},
	{name: "CLUSTERDOWN", call: get, replies: map[string]string{"get": harness.ClusterDown}},
	{name: "LOADING", call: get, replies: map[string]string{"get": harness.Loading}},
	{name: "MASTERDOWN", call: get, replies: map[string]string{"get": harness.MasterDown}},
	{name: "READONLY", call: set, replies: map[string]string{"set": "READONLY You can't write against a read only replica."}},
	{name: "max clients", call: get, replies: map[string]string{"get": harness.MaxClients}},
	{name: "BUSY", call: get, replies: map[string]string{"get": harness.Busy}},
	{name: "OOM", call: set, replies: map[string]string{"set": "OOM command not allowed when used memory > 'maxmemory'."}},
	{name: "NOPERM", call: get, replies: map[string]string{"get": "NOPERM this user has no permissions to run the 'get' command"}, differs: map[string]string{
		"text of the reply": namesUser, "err.Error() of a reply": namesUser,
	}},
	{name: "NOREPLICAS", call: set, replies: map[string]string{"set": "NOREPLICAS Not enough good replicas to write."}},

	{name: "connection refused", refuse: true, call: func(ctx context.Context, client redis.UniversalClient) error {
		return client.Get(ctx, harness.KeyOn(1, "k")).Err()
	}},
	{name: "no reply within the read timeout", call: set, replies: map[string]string{"set": noReply}, differs: map[string]string{"errors.As(*net.OpError)": noOpError}},
	{name: "no reply before the deadline", replies: map[string]string{"set": noReply}, call: func(ctx context.Context, client redis.UniversalClient) error {
		ctx, cancel := context.WithTimeout(ctx, idiomReadTimeout/4)
		defer cancel()
		return set(ctx, client)
	}, differs: map[string]string{
		"errors.As(*net.OpError)": noOpError, "errors.Is(os.ErrDeadlineExceeded)": "the deadline is that of the context: context.DeadlineExceeded",
	}},
	{name: "deadline before the call", call: func(ctx context.Context, client redis.UniversalClient) error {
		ctx, cancel := context.WithTimeout(ctx, -time.Second)
		defer cancel()
		return get(ctx, client)
	}, differs: map[string]string{"err == context.DeadlineExceeded": carriesOutcome}},
	{name: "cancelled before the call", call: func(ctx context.Context, client redis.UniversalClient) error {
		ctx, cancel := context.WithCancel(ctx)
		cancel()
		return get(ctx, client)
	}, differs: map[string]string{"err == context.Canceled": carriesOutcome, "err.(net.Error)": isNetError}},
	{name: "closed client", call: func(ctx context.Context, client redis.UniversalClient) error {
		_ = client.Close()
		return get(ctx, client)
	}, differs: map[string]string{"err == redis.ErrClosed": carriesOutcome, "err.(net.Error)": isNetError}},
}

// Special values for errorCase.replies. Each value selects a behavior of the node, and is not sent as a literal reply.
const (
	movedInCircle = "MOVED" // each master redirects the client to another master with MOVED
	askInCircle   = "ASK"   // each master redirects the client to another master with ASK
	noReply       = "none"  // the node never replies
)

// provoke creates a new client, makes it run into the error of this case, and returns that error.
func (e *errorCase) provoke(c *harness.Cluster, connect newClient) error {
	network, end := c.NewNetwork(), make(chan struct{})
	defer close(end)
	if e.replies != nil {
		network.Intercept(func(addr string, args []string) string { return e.reply(c, addr, args, end) })
	}
	client := connect(c, func(ctx context.Context, protocol, addr string) (net.Conn, error) {
		if e.refuse && addr == c.Masters()[1] {
			return nil, &net.OpError{Op: "dial", Net: protocol, Err: syscall.ECONNREFUSED}
		}
		return network.Dial(ctx, protocol, addr)
	})
	defer client.Close()
	return e.call(c.Context(), client)
}

// reply returns a fake reply for the client, or "" to let the node answer.
func (e *errorCase) reply(c *harness.Cluster, addr string, args []string, end <-chan struct{}) string {
	text := e.replies[strings.ToLower(args[0])]
	switch {
	case text == "", strings.HasPrefix(text, "*"):
		return text
	case text == noReply:
		<-end
		return ""
	case text == movedInCircle, text == askInCircle:
		masters := c.Masters()
		next := masters[0]
		if addr == next {
			next = masters[1]
		}
		text = fmt.Sprintf("%s %d %s", text, hashtag.Slot(args[1]), next)
	}
	return "-" + text + "\r\n"
}
