package loader

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/await"
	"github.com/slotmesh/slotmesh/internal/client/errtext"
	"github.com/slotmesh/slotmesh/internal/client/lifetime"
	"github.com/slotmesh/slotmesh/internal/shared/random"
	"github.com/slotmesh/slotmesh/routing"
)

// A refresh cannot take the lock of a load, which would hide the value. So it reads the version of the key before its query,
// and replaces the value only if the key still has that version.
//
// The version is the time at which the key expires, and a hash of its value. A key that was deleted and loaded again is not
// stale, so it expires later, even if it has the same value. The hash is for a writer with a shorter StaleTTL or none, whose key
// could expire in the same millisecond. If a migration shifts the expiry, the refresh stores nothing and is repeated.
//
// Redis 6.2 has no PEXPIRETIME, and its clock runs during a script. TIME plus PTTL is exact if both are of one millisecond.
const (
	readValue = `local value = redis.pcall('get', KEYS[1])
if type(value) == 'table' and not string.find(value.err, 'WRONGTYPE') then return value end
if type(value) ~= 'string' then return 0 end `
	readVersion = `local expiry = redis.pcall('pexpiretime', KEYS[1])
if type(expiry) ~= 'number' then
	local function now() local t = redis.call('time') return t[1] * 1000 + math.floor(t[2] / 1000) end
	for _ = 1, 3 do
		local before = now()
		expiry = before + redis.call('pttl', KEYS[1])
		if now() == before then break end
	end
end
local version = string.format('%.0f ', expiry) .. redis.sha1hex(value) `

	// versionScript returns the version, or 0 unless the key has a value that expires within ARGV[1] milliseconds. A key with more
	// than ARGV[2] is overlong. Its writer may use a fixed time of expiry, so that its next load would have the same version.
	// The script moves that time, but only a little, because the query may fail. Two refreshes would move it alike, so here
	// the claim also protects a row that changes and changes back during a query.
	versionScript = readValue + `local left = redis.call('pttl', KEYS[1])
if left > tonumber(ARGV[2]) then redis.call('pexpire', KEYS[1], string.format('%.0f', math.max(left - 10, 1)))
elseif left < 0 or left > tonumber(ARGV[1]) then return 0 end ` + readVersion + `return version`

	// These scripts return 0 unless the key has the version ARGV[1].
	ifUnchanged   = readValue + readVersion + `if version ~= ARGV[1] then return 0 end `
	replaceScript = ifUnchanged + `redis.call('set', KEYS[1], ARGV[2], 'px', ARGV[3]) return 1`
	removeScript  = ifUnchanged + `return redis.call('del', KEYS[1])`
)

// claimKey returns the key with which one process claims the refresh of a key. A refresh that has lost its claim is still
// correct, but see versionScript. Other releases use this name too.
//
// It begins with the key, so that the patterns of an ACL match. Its hash tag puts it in the slot of the key, so that a failed
// shard stops only its own refreshes. That fails for a key with stray braces, so no command may use both keys.
func claimKey(key string) string { return key + " #slotmesh:refresh{" + key + "}" }

// errYielded means that a query has not run or was cancelled, for the sake of a call or of a shutdown.
var errYielded = errors.New("the refresh has given way")

// A refresh loads stale values again, with one query. Its methods name keys by their positions in `keys`.
type refresh struct {
	*Cache
	refreshTimes
	origin   *origin // see noted.origin
	keys     []string
	overlong []bool // see noted.overlong
	query    Query

	versions map[int]string
	// releases are the commands that end claims. A key that has failed keeps its claim, whose expiry ends the pause before the
	// next attempt.
	releases []redis.Cmder
}

// run returns errYielded, or the error of the query, which it has already reported. The end of ctx cancels the query, and a
// graceful shutdown then waits for the rest.
func (f *refresh) run(ctx context.Context) error {
	if ctx.Err() != nil || !f.hasSparePermit() {
		return errYielded
	}
	held, release, err := f.client.Hold(withValuesOf(f.group.context(), f.origin))
	if err != nil {
		return errYielded
	}
	defer release()
	defer func() { f.runForRefresh(held, f.releases) }() // a claim that stays behind expires

	at := f.readVersions(held, f.claim(held))
	if len(at) == 0 {
		return nil
	}
	rows, err := f.load(ctx, at)
	switch {
	case err == nil:
		f.reportRefusals(rows)
		f.store(held, at, rows)
	case err == errYielded:
		for _, i := range at {
			f.unclaim(held, i, 0)
		}
	default:
		f.counters.failedRefreshes.Add(int64(len(at)))
		f.warnOfRefresh("the query has failed", "error", err)
	}
	return err
}

// claim returns the keys that no other refresh has claimed.
//
// The claims of one query expire in different rounds, so that a row that makes its query fail meets other rows next time.
func (f *refresh) claim(ctx context.Context) (claimed []int) {
	cmds := make([]redis.Cmder, len(f.keys))
	for i, key := range f.keys {
		life := f.opts.LoadTimeout.Milliseconds() + (lockLife + random.Rand.N(10*f.pause)).Milliseconds()
		cmds[i] = redis.NewStatusCmd(ctx, "set", claimKey(key), "", "px", life, "nx")
	}
	f.send(ctx, cmds)
	for i, cmd := range cmds {
		if cmd.(*redis.StatusCmd).Val() != "" {
			claimed = append(claimed, i)
		}
	}
	return claimed
}

// readVersions returns the keys that are still stale. Another process may have finished its refresh since the round began.
func (f *refresh) readVersions(ctx context.Context, at []int) (stale []int) {
	scripts := make([]redis.Cmder, len(at))
	for n, i := range at {
		scripts[n] = redis.NewCmd(ctx, "eval", versionScript, 1, f.keys[i], f.staleTTL.Milliseconds(), f.longestLife)
	}
	f.send(ctx, scripts)
	f.versions = make(map[int]string, len(at))
	for n, i := range at {
		switch reply := replyOf(scripts[n]).(type) {
		case string:
			f.versions[i], stale = reply, append(stale, i)
		case int64:
			f.unclaim(ctx, i, 0)
		}
	}
	return stale
}

// load runs the query with a permit that no call needs. If the query ignores its context, load does not wait for it,
// and the permit is free after twice Options.LoadTimeout.
func (f *refresh) load(ctx context.Context, at []int) ([]Row, error) {
	limited, cancel := context.WithTimeout(withValuesOf(f.group.context(), f.origin), f.opts.LoadTimeout)
	defer cancel()
	queryCtx, yield := context.WithCancelCause(limited)
	defer yield(nil)
	giveWay := func() { yield(errYielded) }
	defer context.AfterFunc(ctx, giveWay)()

	if ctx.Err() != nil {
		return nil, errYielded
	}
	release, ok := f.borrowPermit(giveWay)
	if !ok {
		return nil, errYielded
	}
	f.counters.loads.Add(int64(len(at)))
	rows, err := await.Call(queryCtx, func(context.Context) ([]Row, error) {
		defer release()
		overdue := time.AfterFunc(max(f.opts.LoadTimeout, 2*f.opts.LoadTimeout), release) // the product may overflow
		defer overdue.Stop()
		return f.query(queryCtx, at)
	})
	switch closed := f.group.context().Err() != nil; {
	case err == nil:
		return rows, nil
	case closed || context.Cause(queryCtx) == errYielded:
		return nil, errYielded
	case lifetime.ContextEnded(limited) != nil:
		return nil, f.timeoutError(limited)
	default:
		return nil, err
	}
}

// store replaces the values. If the source no longer has a row, it deletes the key. The next load writes the mark, because no script
// may use its key after it has deleted it.
func (f *refresh) store(ctx context.Context, at []int, rows []Row) {
	var scripts []redis.Cmder
	var sent []int // positions in `at` and `rows`
	for n, i := range at {
		switch key, row := f.keys[i], rows[n]; {
		case row.Err != nil:
			f.counters.failedRefreshes.Add(1)
			f.warnOfRefresh("the codec cannot encode a value")
			continue
		case !row.Found || row.TTL == 0 || f.group.deletions.has(key):
			scripts = append(scripts, script(removeScript, key, f.versions[i]))
		default:
			scripts = append(scripts, script(replaceScript, key, f.versions[i], row.Value, row.TTL.Milliseconds()))
		}
		sent = append(sent, n)
	}
	f.send(ctx, scripts)
	for s, n := range sent {
		replaced, ok := replyOf(scripts[s]).(int64)
		if !ok {
			continue
		}
		f.counters.refreshes.Add(replaced)
		// To the loader that has stored an overlong key, our value looks stale at once. The claim stays for a while, so that the two
		// do not keep replacing each other's values.
		var stays time.Duration
		if f.overlong[at[n]] {
			stays = min(rows[n].TTL-f.staleTTL, recheckEvery)
		}
		f.unclaim(ctx, at[n], stays)
	}
}

// unclaim makes the claim of a key end with this refresh, or some time after it.
func (f *refresh) unclaim(ctx context.Context, i int, after time.Duration) {
	if claim := claimKey(f.keys[i]); after > 0 {
		f.releases = append(f.releases, redis.NewStatusCmd(ctx, "set", claim, "", "px", max(1, after.Milliseconds())))
	} else {
		f.releases = append(f.releases, redis.NewIntCmd(ctx, "del", claim))
	}
}

// send runs one step of the refresh, which has failed for each key whose command fails.
func (f *refresh) send(ctx context.Context, cmds []redis.Cmder) {
	f.counters.failedRefreshes.Add(f.runForRefresh(ctx, cmds))
}

// runForRefresh sends commands that may run twice, and returns how many have failed. These have no reply.
func (c *Cache) runForRefresh(ctx context.Context, cmds []redis.Cmder) (failed int64) {
	if len(cmds) == 0 {
		return 0
	}
	// No call waits, so a slow shard gets more than Options.Wait. But one that is down must not hold up the others.
	limited, cancel := context.WithTimeout(routing.WithMaxWait(ctx, c.opts.Wait/5), max(c.opts.Wait, lockLifeFor(len(cmds))))
	defer cancel()
	sent := run(limited, c.background, true, cmds)
	for n := range cmds {
		err := sent.Err(n)
		if err == nil || err == redis.Nil || errors.Is(err, routing.ErrClosed) || ctx.Err() != nil {
			continue
		}
		failed++
		if problem := mistakeOfRefresh(err); problem != "" {
			c.counters.mistakes.Add(1)
			c.warnOfRefresh(problem)
		} else if errtext.OutOfMemory(replyText(err)) { // hits go on, so nothing else shows it
			c.warnOfRefresh("the server is out of memory")
		}
	}
	return failed
}

// mistakeOfRefresh is like mistake, for errors that no caller sees.
func mistakeOfRefresh(err error) string {
	switch problem := mistake(err); {
	case errtext.RefusedByACL(replyText(err)):
		return "the ACL refuses a command or a key: LoaderOptions.StaleTTL needs +pttl, +pexpiretime (+time on Redis 6.2), and keys with a suffix"
	case problem == otherRefusal:
		return "the server refuses a command or a script that LoaderOptions.StaleTTL needs"
	default:
		return problem
	}
}

func (c *Cache) warnOfRefresh(problem string, details ...any) {
	c.log("slotmesh: loader cannot refresh stale values", problem, details...)
}
