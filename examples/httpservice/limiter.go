package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
)

const (
	// limitWindow is the length of the rate limiter's sliding window.
	limitWindow = 10 * time.Second
	// limitTimeout is the timeout for the rate-limit check. If the shard with the rate-limit key is down, the check
	// takes this long. The timeout is short, so that the request still has enough time for its real work.
	limitTimeout = 250 * time.Millisecond
)

// limiter enforces a per-caller rate limit across all instances.
type limiter struct {
	client *slotmesh.Client
	limit  int
}

// allow checks the rate limit. It returns 0 if the request is allowed, and otherwise the time to wait. The check is
// a script so that it runs atomically.
//
// A list holds the times of the last allowed requests, in milliseconds. Once the list is full, a request is allowed
// only if the oldest entry is older than limitWindow. The times come from the server's clock, because the clocks of
// the instances differ.
var allow = redis.NewScript(`
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local limit, window = tonumber(ARGV[1]), tonumber(ARGV[2])
local oldest = redis.call('LINDEX', KEYS[1], -limit)
if oldest and oldest + window > now then
	return oldest + window - now
end
redis.call('RPUSH', KEYS[1], string.format('%.0f', now))
redis.call('LTRIM', KEYS[1], -limit, -1)
redis.call('PEXPIRE', KEYS[1], window)
return 0
`)

// take counts a request of the caller. If the caller has reached the limit, `take` returns the time to wait.
func (l limiter) take(ctx context.Context, caller string) (wait time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, limitTimeout)
	defer cancel()
	ms, err := allow.Run(ctx, l.client, []string{"limit:" + caller}, l.limit, limitWindow.Milliseconds()).Int64()
	return time.Duration(ms) * time.Millisecond, err
}

// checkLimit returns an error if the caller has sent too many requests. If the shard with the rate-limit key does not
// reply, checkLimit allows the request. The request probably needs only other shards, so it can still succeed.
func (s *service) checkLimit(w http.ResponseWriter, r *http.Request) error {
	// Identify the caller by its address. If your service runs behind a proxy, RemoteAddr is always the proxy's
	// address. In that case, read the caller's address from the header that the proxy sets.
	caller, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return fmt.Errorf("remote address: %w", err)
	}
	wait, err := s.limiter.take(r.Context(), caller)
	if err != nil {
		s.log.Warn("no limit for this request", "error", err)
		return nil
	}
	if wait > 0 {
		seconds := int((wait + time.Second - 1) / time.Second)
		w.Header().Set("Retry-After", strconv.Itoa(seconds))
		return callerError{http.StatusTooManyRequests, fmt.Sprintf("too many requests: try again in %d s", seconds)}
	}
	return nil
}
