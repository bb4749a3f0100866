package engine

import "strings"

var zrangeCommands = map[string]handler{
	"zrange":           func(c *cmd) error { return c.showRange(zsetRange{first: 1}) },
	"zrevrange":        func(c *cmd) error { return c.showRange(zsetRange{first: 1, by: byRank, fixed: true, reverse: true}) },
	"zrangebyscore":    func(c *cmd) error { return c.showRange(zsetRange{first: 1, by: byScore, fixed: true}) },
	"zrevrangebyscore": func(c *cmd) error { return c.showRange(zsetRange{first: 1, by: byScore, fixed: true, reverse: true}) },
	"zrangebylex":      func(c *cmd) error { return c.showRange(zsetRange{first: 1, by: byName, fixed: true}) },
	"zrevrangebylex":   func(c *cmd) error { return c.showRange(zsetRange{first: 1, by: byName, fixed: true, reverse: true}) },
	"zrangestore":      func(c *cmd) error { return c.showRange(zsetRange{first: 2, store: true}) },
	"zcount":           func(c *cmd) error { return c.countRange(byScore) },
	"zlexcount":        func(c *cmd) error { return c.countRange(byName) },
	"zremrangebyrank":  func(c *cmd) error { return c.removeRange(byRank) },
	"zremrangebyscore": func(c *cmd) error { return c.removeRange(byScore) },
	"zremrangebylex":   func(c *cmd) error { return c.removeRange(byName) },
}

// A rangeBy is the type of the bounds of a range: ranks, scores or names.
type rangeBy int

const (
	byRank rangeBy = iota
	byScore
	byName
)

// A zsetRange describes a range of a sorted set.
type zsetRange struct {
	first   int // index of the key in the arguments; the bounds follow the key
	store   bool
	fixed   bool // the command's name determines the fields `by` and `reverse`, as in ZREVRANGEBYSCORE
	by      rangeBy
	reverse bool

	withScores    bool
	offset, limit int64 // a negative limit means that there is no limit
}

// options parses the options after the bounds of the range.
func (r *zsetRange) options(c *cmd) (err error) {
	r.limit = -1
	chosen := r.fixed // true once r.by is set, by the command name or by BYSCORE or BYLEX
	for i := r.first + 3; i < len(c.args); i++ {
		switch {
		case !r.store && c.argIs(i, "withscores"):
			r.withScores = true
		case c.argIs(i, "limit") && c.argsAfter(i) >= 2:
			if r.offset, r.limit, err = c.ints(i + 1); err != nil {
				return err
			}
			i += 2
		case !r.fixed && !r.reverse && c.argIs(i, "rev"):
			r.reverse = true
		case !chosen && c.argIs(i, "bylex"):
			r.by, chosen = byName, true
		case !chosen && c.argIs(i, "byscore"):
			r.by, chosen = byScore, true
		default:
			return errSyntax
		}
	}
	switch {
	case r.limit != -1 && r.by == byRank:
		return errSyntax + ", LIMIT is only supported in combination with either BYSCORE or BYLEX"
	case r.withScores && r.by == byName:
		return errSyntax + ", WITHSCORES not supported in combination with BYLEX"
	}
	return nil
}

func (c *cmd) showRange(r zsetRange) error {
	if err := r.options(c); err != nil {
		return err
	}
	s, err := c.selected(&r)
	switch members := s.members(r.reverse); {
	case err != nil:
		return err
	case r.store:
		return c.storeZSet(members)
	case r.withScores:
		return c.withScores(members)
	default:
		return c.bulkArray(namesOf(members))
	}
}

// selected returns the members in the range.
func (c *cmd) selected(r *zsetRange) (span, error) {
	selects, err := c.bounds(r)
	if err != nil {
		return span{}, err
	}
	z, err := lookup[sortedSet](c, c.args[r.first])
	if r.by == byRank {
		return selects(z), err
	}
	return selects(z).part(r.offset, r.limit, r.reverse), err
}

// bounds parses the bounds of the range. The returned function selects the members in that range.
func (c *cmd) bounds(r *zsetRange) (selects func(*sortedSet) span, err error) {
	low, high := r.first+1, r.first+2
	if r.by == byRank {
		start, end, err := c.ints(low)
		return func(z *sortedSet) span {
			from, to := goRange(start, end, z.Len())
			return span{z, 0, z.Len()}.part(from, to-from, r.reverse)
		}, err
	}
	if r.reverse {
		low, high = high, low
	}
	return choose(r.by == byName, namesWithin, scoresWithin)(c.args[low], c.args[high])
}

// scoreLimit parses a bound of a score range. If the bound begins with "(", the range does not
// include this score, and the result `open` is true.
func scoreLimit(text string) (score float64, open, ok bool) {
	text, open = strings.CutPrefix(text, "(")
	score, ok = parseLimit(text)
	return score, open, ok
}

// A nameLimit is one bound of a lexicographical range of members, as in ZRANGEBYLEX.
type nameLimit struct {
	end  int // -1: before all names; 1: after all names; 0: at the given name
	name string
	open bool
}

func parseNameLimit(text string) (l nameLimit, ok bool) {
	switch {
	case text == "-":
		return nameLimit{end: -1}, true
	case text == "+":
		return nameLimit{end: 1}, true
	case strings.HasPrefix(text, "["), strings.HasPrefix(text, "("):
		return nameLimit{name: text[1:], open: text[0] == '('}, true
	default:
		return nameLimit{}, false
	}
}

// compare returns a negative number if `name` sorts before the bound l. It returns 0 if `name` equals the bound, and a
// positive number if `name` sorts after the bound.
func (l nameLimit) compare(name string) int {
	if l.end != 0 {
		return -l.end
	}
	return strings.Compare(name, l.name)
}

func (c *cmd) countRange(by rangeBy) error {
	s, err := c.selected(&zsetRange{first: 1, by: by, limit: -1})
	if err != nil {
		return err
	}
	return c.count(s.to - s.from)
}

func (c *cmd) removeRange(by rangeBy) error {
	s, err := c.selected(&zsetRange{first: 1, by: by, limit: -1})
	if err != nil {
		return err
	}
	c.remove(c.args[1], s.of, s.members(false), c.name)
	return c.count(s.to - s.from)
}

// remove removes members from a sorted set.
func (c *cmd) remove(key string, z *sortedSet, members []member, event string) {
	if countFunc(namesOf(members), z.Delete) > 0 {
		c.shrunk(zsetEvent, event, key)
	}
}
