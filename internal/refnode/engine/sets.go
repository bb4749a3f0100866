package engine

import (
	"cmp"
	"slices"

	"github.com/slotmesh/slotmesh/internal/shared/decimal"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

var setCommands = map[string]handler{
	"sadd":        on(func(c *cmd, s *set) error { return c.count(c.sadd(c.args[1], s, c.args[2:])) }),
	"srem":        on(func(c *cmd, s *set) error { return c.removeEach(setEvent, s.Delete) }),
	"scard":       on(func(c *cmd, s *set) error { return c.count(s.Len()) }),
	"smembers":    on(func(c *cmd, s *set) error { return c.set(s.Names()) }),
	"sismember":   on(func(c *cmd, s *set) error { return c.bool(s.Has(c.args[2])) }),
	"smismember":  on((*cmd).smismember),
	"sinter":      func(c *cmd) error { return c.algebra(c.intersect) },
	"sunion":      func(c *cmd) error { return c.algebra(c.unite) },
	"sdiff":       func(c *cmd) error { return c.algebra(c.subtract) },
	"sinterstore": func(c *cmd) error { return c.algebraStore(c.intersect) },
	"sunionstore": func(c *cmd) error { return c.algebraStore(c.unite) },
	"sdiffstore":  func(c *cmd) error { return c.algebraStore(c.subtract) },
	"sintercard":  (*cmd).sintercard,
	"smove":       on((*cmd).smove),
	"spop":        (*cmd).spop,
	"srandmember": (*cmd).srandmember,
}

// The methods intersect, unite and subtract return the intersection, the union and the difference of sets. The result
// may contain duplicates.
func (c *cmd) intersect(sets []*set) []string {
	smallest := slices.MinFunc(sets, func(a, b *set) int { return a.Len() - b.Len() })
	return slices.DeleteFunc(slices.Clone(smallest.Names()), func(name string) bool {
		c.checkClosed()
		return slices.ContainsFunc(sets, func(s *set) bool { return !s.Has(name) })
	})
}

func (c *cmd) unite(sets []*set) (names []string) {
	seen := map[*set]bool{} // read each set only once, because a request can name the same large set many times
	for _, s := range sets {
		c.checkClosed()
		if !seen[s] {
			names = append(names, s.Names()...)
		}
		seen[s] = true
	}
	return names
}

func (c *cmd) subtract(sets []*set) []string {
	return slices.DeleteFunc(slices.Clone(sets[0].Names()), func(name string) bool {
		c.checkClosed()
		return slices.ContainsFunc(sets[1:], func(s *set) bool { return s.Has(name) })
	})
}

// combined applies a set operation to the sets at the given keys. It returns an error if a key holds
// another type.
func (c *cmd) combined(keys []string, operation func([]*set) []string) (result *set, err error) {
	sets := make([]*set, len(keys))
	for i, key := range keys {
		if sets[i], err = lookup[set](c, key); err != nil {
			return nil, err
		}
	}
	return c.newSet(operation(sets)), nil
}

func (c *cmd) algebra(operation func([]*set) []string) error {
	result, err := c.combined(c.args[1:], operation)
	if err != nil {
		return err
	}
	return c.set(result.Names())
}

func (c *cmd) algebraStore(operation func([]*set) []string) error {
	result, err := c.combined(c.args[2:], operation)
	if err != nil {
		return err
	}
	return c.storeResult(c.args[1], result, setEvent, c.name)
}

// limit parses the LIMIT option of SINTERCARD and ZINTERCARD. It returns 0 for no limit.
func (c *cmd) limit(i int) (limit int64, err error) {
	for ; i < len(c.args); i += 2 {
		if !c.argIs(i, "limit") || c.argsAfter(i) == 0 {
			return 0, errSyntax
		}
		if limit, err = c.intFrom(i+1, 0, "ERR LIMIT can't be negative"); err != nil {
			return 0, err
		}
	}
	return limit, nil
}

func (c *cmd) sintercard() error {
	n, err := c.intFrom(1, 1, "ERR numkeys should be greater than 0")
	if err != nil {
		return err
	}
	if n > int64(len(c.args)-2) {
		return replyError("ERR Number of keys can't be greater than number of args")
	}
	limit, err := c.limit(int(2 + n))
	if err != nil {
		return err
	}
	result, err := c.combined(c.args[2:2+n], c.intersect)
	if err != nil {
		return err
	}
	return c.replyLimited(result.Len(), limit)
}

func (c *cmd) replyLimited(n int, limit int64) error {
	if limit > 0 {
		n = int(min(int64(n), limit))
	}
	return c.count(n)
}

func (c *cmd) smove(source *set) error {
	if source == nil {
		return c.count(0)
	}
	target, err := lookup[set](c, c.args[2])
	if err != nil {
		return err
	}
	found := source.Has(c.args[3])
	if found && source != target {
		source.Delete(c.args[3])
		c.shrunk(setEvent, "srem", c.args[1])
		c.sadd(c.args[2], target, c.args[3:])
	}
	return c.bool(found)
}

func (c *cmd) spop() error {
	if len(c.args) > 3 {
		return errSyntax
	}
	n, counted := int64(1), len(c.args) == 3
	if counted {
		var err error
		if n, err = c.intFrom(2, 0, errPositive); err != nil {
			return err
		}
	}
	s, err := lookup[set](c, c.args[1])
	if err != nil {
		return err
	}
	taken := sampling{count: n}.sample(c.Random, s.Names())
	if countFunc(taken, s.Delete) > 0 {
		c.shrunk(setEvent, c.name, c.args[1])
		c.replicate(append([]string{"srem", c.args[1]}, taken...)...)
	}
	switch {
	case counted:
		return c.set(taken)
	case len(taken) == 0:
		return c.null()
	default:
		return c.bulk(taken[0])
	}
}

func (c *cmd) srandmember() error {
	if len(c.args) > 3 {
		return errSyntax
	}
	d, err := c.sampling("")
	if err != nil {
		return err
	}
	s, err := lookup[set](c, c.args[1])
	if err != nil {
		return err
	}
	return c.replySample(d, s.Names(), nil)
}

func (c *cmd) smismember(s *set) error {
	c.array(len(c.args) - 2)
	for _, name := range c.args[2:] {
		_ = c.bool(s.Has(name))
	}
	return nil
}

// sadd adds members to the set of a key and returns how many were new. If s is nil, it creates the key.
func (c *cmd) sadd(key string, s *set, names []string) (added int) {
	if s == nil {
		s = c.newSet(nil)
		c.store(key, s)
	}
	if added = countFunc(names, func(name string) bool { return c.addToSet(s, name) }); added > 0 {
		c.changed(setEvent, "sadd", key)
	}
	return added
}

func (e *Engine) newSet(names []string) *set {
	s := &set{Compact: true, Sorted: true}
	for _, name := range names {
		e.checkClosed()
		e.addToSet(s, name)
	}
	return s
}

// addToSet adds a member to the set and reports whether the member is new. A small set of integers is kept
// sorted, like an intset in Redis.
func (e *Engine) addToSet(s *set, name string) bool {
	if s.Has(name) {
		return false
	}
	const maxPacked, maxPackedBytes = 128, 64
	at, staysNumeric := s.Len(), s.Sorted && isInteger(name)
	s.Sorted = staysNumeric && at < e.Limits.IntsetEntries
	s.Compact = s.Sorted || (s.Compact && !staysNumeric && e.has(dialect.MoreListpacks) && at < maxPacked && len(name) <= maxPackedBytes)
	if s.Sorted {
		at, _ = slices.BinarySearchFunc(s.Names(), name, compareIntegers)
	}
	s.Insert(at, name, struct{}{})
	return true
}

func compareIntegers(a, b string) int {
	x, _ := decimal.Parse(a)
	y, _ := decimal.Parse(b)
	return cmp.Compare(x, y)
}
