package engine

import (
	"math"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

var expiryCommands = map[string]handler{
	"expire":    func(c *cmd) error { return c.expire(expiry{unit: 1000, relative: true}) },
	"pexpire":   func(c *cmd) error { return c.expire(expiry{unit: 1, relative: true}) },
	"expireat":  func(c *cmd) error { return c.expire(expiry{unit: 1000}) },
	"pexpireat": func(c *cmd) error { return c.expire(expiry{unit: 1}) },
	"persist":   func(c *cmd) error { return c.bool(c.persist(c.args[1])) },
	"ttl": func(c *cmd) error {
		return c.replyExpiry(func(at int64) int64 { return nearestSecond(max(at-c.now, 0)) })
	},
	"pttl":        func(c *cmd) error { return c.replyExpiry(func(at int64) int64 { return max(at-c.now, 0) }) },
	"expiretime":  func(c *cmd) error { return c.replyExpiry(nearestSecond) },
	"pexpiretime": func(c *cmd) error { return c.replyExpiry(func(at int64) int64 { return at }) },
}

// nearestSecond converts milliseconds to seconds, rounding to the nearest second. It does not overflow, even for
// math.MaxInt64.
func nearestSecond(ms int64) int64 { return ms/1000 + ms%1000/500 }

// expiry describes the format of a command argument that contains an expiry time.
type expiry struct {
	unit     int64 // length of the time unit in ms
	relative bool  // the argument is relative to the current time
}

// at converts the expiry argument n to a Unix time in milliseconds. It returns false if the time is out of range.
func (e expiry) at(n, now int64) (ms int64, ok bool) {
	if n > math.MaxInt64/e.unit || n < math.MinInt64/e.unit {
		return 0, false
	}
	n *= e.unit
	if !e.relative {
		return n, true
	}
	return n + now, n <= math.MaxInt64-now
}

func (c *cmd) errExpiry() error {
	return replyError("ERR invalid expire time in '" + c.name + "' command")
}

// expire runs EXPIRE, PEXPIRE, EXPIREAT and PEXPIREAT.
func (c *cmd) expire(e expiry) error {
	allows, err := c.expireConditions()
	if err != nil {
		return err
	}
	n, err := c.int(2)
	if err != nil {
		return err
	}
	at, ok := e.at(n, c.now)
	key := c.args[1]
	switch {
	case !ok:
		return c.errExpiry()
	case !c.exists(key) || !allows(c.deadline(key), at):
		return c.count(0)
	}
	c.expireAt(key, at)
	return c.count(1)
}

// expireAt sets the expiry time of key. If that time has already passed, it removes the key.
func (c *cmd) expireAt(key string, at int64) {
	if at <= c.now {
		c.Delete(key)
		expires := c.has(dialect.PastTimeExpires)
		c.changed(choose[byte](expires, ExpiredEvent, GenericEvent), choose(expires, "expired", "del"), key)
		c.replicate("del", key)
		return
	}
	c.entries[key].deadline = at
	c.changed(GenericEvent, "expire", key)
	c.replicate("pexpireat", key, itoa(at))
}

// expireWhen implements the NX, XX, GT and LT conditions of EXPIRE. Each function receives the key's current and
// new expiry times. 0 means that the key does not expire.
var expireWhen = map[string]func(current, next int64) bool{
	"nx": func(current, _ int64) bool { return current == 0 },
	"xx": func(current, _ int64) bool { return current != 0 },
	"gt": func(current, next int64) bool { return current != 0 && next > current },
	"lt": func(current, next int64) bool { return current == 0 || next < current },
}

func (c *cmd) expireConditions() (allows func(current, next int64) bool, err error) {
	given := map[string]bool{}
	for _, word := range c.args[3:] {
		name := lower(word)
		if expireWhen[name] == nil {
			return nil, replyError("ERR Unsupported option " + cstring.Of(word))
		}
		given[name] = true
	}
	switch {
	case given["nx"] && len(given) > 1:
		return nil, replyError("ERR NX and XX, GT or LT options at the same time are not compatible")
	case given["gt"] && given["lt"]:
		return nil, replyError("ERR GT and LT options at the same time are not compatible")
	}
	return func(current, next int64) bool {
		for name := range given {
			if !expireWhen[name](current, next) {
				return false
			}
		}
		return true
	}, nil
}

// persist removes the expiry time of a key and reports whether it had one.
func (c *cmd) persist(key string) bool {
	if c.deadline(key) == 0 {
		return false
	}
	c.entries[key].deadline = 0
	c.changed(GenericEvent, "persist", key)
	c.replicate("persist", key)
	return true
}

// replyExpiry replies with the expiry time of a key. The function `show` converts the time to
// the format of the reply.
func (c *cmd) replyExpiry(show func(at int64) int64) error {
	at := c.deadline(c.args[1])
	switch {
	case !c.exists(c.args[1]):
		return c.count(-2)
	case at == 0:
		return c.count(-1)
	default:
		return c.number(show(at))
	}
}
