//go:build integration

package client_test

import (
	"context"
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// idioms lists the ways in which applications check go-redis errors. It maps the text of each check to a function
// that performs the check.
var idioms = map[string]func(err error) any{
	"err == redis.Nil":                      func(err error) any { return err == redis.Nil },
	"err == redis.TxFailedErr":              func(err error) any { return err == redis.TxFailedErr },
	"err == redis.ErrClosed":                func(err error) any { return err == redis.ErrClosed },
	"err == redis.ErrCrossSlot":             func(err error) any { return err == redis.ErrCrossSlot },
	"err == context.Canceled":               func(err error) any { return err == context.Canceled },
	"err == context.DeadlineExceeded":       func(err error) any { return err == context.DeadlineExceeded },
	"errors.Is(redis.Nil)":                  is(redis.Nil),
	"errors.Is(redis.TxFailedErr)":          is(redis.TxFailedErr),
	"errors.Is(redis.ErrClosed)":            is(redis.ErrClosed),
	"errors.Is(redis.ErrCrossSlot)":         is(redis.ErrCrossSlot),
	"errors.Is(context.Canceled)":           is(context.Canceled),
	"errors.Is(context.DeadlineExceeded)":   is(context.DeadlineExceeded),
	"errors.Is(os.ErrDeadlineExceeded)":     is(os.ErrDeadlineExceeded),
	"err.(net.Error)":                       func(err error) any { _, ok := err.(net.Error); return ok },
	"err.(net.Error).Timeout()":             func(err error) any { e, ok := err.(net.Error); return ok && e.Timeout() },
	"errors.As(*net.OpError)":               func(err error) any { return errors.As(err, new(*net.OpError)) },
	"err.(redis.Error)":                     func(err error) any { _, ok := err.(redis.Error); return ok },
	"errors.As(redis.Error)":                func(err error) any { return errors.As(err, new(redis.Error)) },
	"redis.IsMovedError":                    func(err error) any { _, ok := redis.IsMovedError(err); return ok },
	"redis.IsAskError":                      func(err error) any { _, ok := redis.IsAskError(err); return ok },
	"redis.IsTryAgainError":                 func(err error) any { return redis.IsTryAgainError(err) },
	"redis.IsClusterDownError":              func(err error) any { return redis.IsClusterDownError(err) },
	"redis.IsLoadingError":                  func(err error) any { return redis.IsLoadingError(err) },
	"redis.IsMasterDownError":               func(err error) any { return redis.IsMasterDownError(err) },
	"redis.IsReadOnlyError":                 func(err error) any { return redis.IsReadOnlyError(err) },
	"redis.IsMaxClientsError":               func(err error) any { return redis.IsMaxClientsError(err) },
	"redis.IsOOMError":                      func(err error) any { return redis.IsOOMError(err) },
	"redis.IsAuthError":                     func(err error) any { return redis.IsAuthError(err) },
	"redis.IsPermissionError":               func(err error) any { return redis.IsPermissionError(err) },
	"redis.IsExecAbortError":                func(err error) any { return redis.IsExecAbortError(err) },
	"redis.IsNoReplicasError":               func(err error) any { return redis.IsNoReplicasError(err) },
	`redis.HasErrorPrefix(err, "NOSCRIPT")`: func(err error) any { return redis.HasErrorPrefix(err, "NOSCRIPT") },
	"text of the reply": func(err error) any {
		var reply redis.Error
		if !errors.As(err, &reply) {
			return ""
		}
		return reply.Error()
	},
	"err.Error() of a reply": func(err error) any {
		if !errors.As(err, new(redis.Error)) {
			return ""
		}
		return err.Error()
	},
}

func is(target error) func(error) any { return func(err error) any { return errors.Is(err, target) } }

// Each error check in the table `idioms` must give the same result for slotmesh and go-redis.
// The exceptions and their reasons are listed in errorCases.
func TestErrorsCompareAsWithGoRedis(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		for _, test := range errorCases {
			theirs := test.provoke(c, goRedis)
			ours := test.provoke(c, ourClient)
			require.Error(c.T, theirs, test.name)
			require.Error(c.T, ours, test.name)
			c.T.Logf("%s:\n\t%T %v\n\t%T %v", test.name, theirs, theirs, ours, ours)
			for idiom, examine := range idioms {
				want, got := examine(theirs), examine(ours)
				if reason := test.differs[idiom]; reason == "" && got != want {
					c.T.Errorf("%s: %s is %v, but %v with go-redis", test.name, idiom, got, want)
				} else if reason != "" && got == want {
					c.T.Errorf("%s: %s is %v with both clients, so there is no difference to list", test.name, idiom, got)
				}
			}
			for idiom := range test.differs {
				require.Contains(c.T, idioms, idiom, test.name)
			}
		}
	})
}

// A newClient function creates a client that opens its connections with `dial`.
type newClient func(c *harness.Cluster, dial harness.DialFunc) redis.UniversalClient

// Timeout and retry limit for both the slotmesh client and the go-redis client. The values are high enough for real
// servers to answer, and low enough to keep a test in real time short.
const (
	idiomReadTimeout = time.Second
	idiomRetries     = 2
)

func goRedis(c *harness.Cluster, dial harness.DialFunc) redis.UniversalClient {
	return redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: c.Masters()[:1], Dialer: dial, ContextTimeoutEnabled: true, ReadTimeout: idiomReadTimeout,
		MaxRedirects: idiomRetries, MaxRetries: -1, DialerRetries: 1, MinRetryBackoff: time.Millisecond, MaxRetryBackoff: time.Millisecond,
		DisableRoutingPolicies: true,
	})
}

func ourClient(c *harness.Cluster, dial harness.DialFunc) redis.UniversalClient {
	return harness.Connect(c.T, slotmesh.Options{
		Addrs: c.Masters()[:1], Dialer: dial, ReadTimeout: idiomReadTimeout, RefreshInterval: -1,
		Retry: slotmesh.Retry{MaxRedirects: idiomRetries, MaxRetries: idiomRetries, MinBackoff: time.Millisecond, MaxBackoff: time.Millisecond},
	})
}
