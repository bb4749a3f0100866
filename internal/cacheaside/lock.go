package cacheaside

import (
	"context"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/internal/sleep"
)

const (
	// lockLife is the TTL of a lock. Each renewal resets it.
	lockLife   = 3 * time.Second
	renewEvery = lockLife / 4

	// While another process holds the lock, acquire polls with exponential backoff between these limits.
	firstPause, maxPause = 2 * time.Millisecond, 100 * time.Millisecond

	// releaseTimeout is the time limit for releasing a lock. The release cannot use the caller's deadline, which may
	// already have passed.
	releaseTimeout = 100 * time.Millisecond
)

// These Lua scripts manage the lock. ARGV[1] is always the caller's lock token.
//
// Each script first reads the token of the lock's owner into the Lua variable `holder`. If the key holds a value
// instead of a lock, this HGET fails. `holder` is then an error table instead of a string.
const (
	readHolder = `local holder = redis.pcall('hget', KEYS[1], 'slotmesh:loading') `
	ifHeld     = readHolder + `if holder ~= ARGV[1] then return 0 end `

	// acquireScript returns the value of the key if there is one. Otherwise it returns 1 if it has acquired the lock,
	// or 0 if another caller holds the lock.
	acquireScript = readHolder + `
if type(holder) == 'string' then
	return 0
elseif redis.call('exists', KEYS[1]) == 1 then
	return redis.pcall('get', KEYS[1])
end
redis.call('hset', KEYS[1], 'slotmesh:loading', ARGV[1])
local done = redis.pcall('pexpire', KEYS[1], ARGV[2])
if done ~= 1 then redis.call('del', KEYS[1]) end
return done`

	renewScript   = ifHeld + `return redis.call('pexpire', KEYS[1], ARGV[2])`
	releaseScript = ifHeld + `return redis.call('del', KEYS[1])`
	storeScript   = ifHeld + `return redis.call('set', KEYS[1], unpack(ARGV, 2))`
)

// A lock gives one caller the right to load a key. The lock is stored in the key itself, in place of the value. So
// a DEL or SET of the key revokes the lock. The lock is a Redis hash, so that GET cannot mistake it for a value.
type lock struct {
	client     Client
	key, token string
	revoked    chan<- struct{} // closed when a renewal finds that the lock is gone
}

// acquire waits until the key has a value, or the caller has the lock.
func (l *lock) acquire(ctx context.Context) (value string, locked bool, err error) {
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		// The script must not be retried. A delayed duplicate could recreate the lock after a DEL has revoked it.
		reply, err := l.client.Eval(ctx, false, acquireScript, l.key, l.token, lockLife.Milliseconds())
		if err != nil {
			if !l.client.NotExecuted(err) {
				l.release(ctx) // the script may have taken the lock despite the error
			}
			return "", false, err
		}
		if value, isValue := reply.(string); isValue || reply == int64(1) {
			return value, !isValue, nil
		}
		if sleep.For(ctx, pause) != nil {
			return "", false, waitError(ctx)
		}
	}
}

// load calls the Loader, and keeps renewing the lock while the Loader runs. On success, the loaded value replaces
// the lock. Otherwise the lock is released.
func (l *lock) load(ctx context.Context, ttl time.Duration, load Loader) (string, error) {
	var renewing sync.WaitGroup
	loading, stop := context.WithCancel(ctx)
	renewing.Go(func() { l.renew(loading) })
	stored := false
	defer func() {
		stop()
		if renewing.Wait(); !stored {
			l.release(ctx)
		}
	}()
	value, err := load(ctx)
	if err != nil {
		return "", err
	}
	args := []any{l.token, value}
	if ttl > 0 {
		args = append(args, "px", ttl.Milliseconds())
	}
	_, err = l.client.Eval(ctx, true, storeScript, l.key, args...)
	stored = err == nil
	return value, nil
}

// renew keeps the lock until ctx ends or the lock is lost.
func (l *lock) renew(ctx context.Context) {
	for sleep.For(ctx, renewEvery) == nil {
		if reply, _ := l.client.Eval(ctx, true, renewScript, l.key, l.token, lockLife.Milliseconds()); reply == int64(0) {
			close(l.revoked)
			return
		}
	}
}

func (l *lock) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	_, _ = l.client.Eval(ctx, true, releaseScript, l.key, l.token) // if this fails, the lock expires
}
