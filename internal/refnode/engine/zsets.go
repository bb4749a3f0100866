package engine

import (
	"math"
	"slices"

	"github.com/slotmesh/slotmesh/internal/shared/dialect"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

var zsetCommands = map[string]handler{
	"zadd":        (*cmd).zaddCommand,
	"zincrby":     (*cmd).zaddCommand,
	"zcard":       on(func(c *cmd, z *sortedSet) error { return c.count(z.Len()) }),
	"zrem":        on(func(c *cmd, z *sortedSet) error { return c.removeEach(zsetEvent, z.Delete) }),
	"zscore":      on(func(c *cmd, z *sortedSet) error { return c.scoreOf(z, c.args[2]) }),
	"zmscore":     on((*cmd).zmscore),
	"zrank":       (*cmd).zrank,
	"zrevrank":    (*cmd).zrank,
	"zrandmember": (*cmd).zrandmember,
}

// scoreText converts a score to text, in the same format as in replies.
func (e *Engine) scoreText(score float64) string {
	if e.has(dialect.ShortDoubles) && !math.IsInf(score, 0) {
		return shortest(score)
	}
	text := string(resp.RESP3.AppendDouble(nil, score))
	return text[1 : len(text)-2]
}

// nestsPairs reports whether the reply wraps each member and its score in an array of their own. This is true only in
// RESP3.
func (c *cmd) nestsPairs() bool { return c.proto == resp.RESP3 }

// withScores replies with members and their scores.
func (c *cmd) withScores(members []member) error {
	c.beginPairs(len(members))
	for _, m := range members {
		c.beginPair()
		_ = c.bulk(m.Name)
		_ = c.double(m.Score)
	}
	return nil
}

// storeZSet stores the members as a sorted set under the key c.args[1], and replies with the number of members.
func (c *cmd) storeZSet(members []member) error {
	return c.storeResult(c.args[1], c.newSortedSet(members), zsetEvent, c.name)
}

// zaddOptions are the options of ZADD.
type zaddOptions map[string]bool

// zaddOptions parses the options of ZADD. It also returns the index of the first score in the
// arguments.
func (c *cmd) zaddOptions() (a zaddOptions, first int, err error) {
	a = zaddOptions{"incr": c.name == "zincrby"}
	for first = 2; first < len(c.args); first++ {
		word := lower(c.args[first])
		if !slices.Contains([]string{"nx", "xx", "ch", "incr", "gt", "lt"}, word) {
			break
		}
		a[word] = true
	}
	n := len(c.args) - first
	switch {
	case n == 0 || n%2 != 0:
		err = errSyntax
	case a["nx"] && a["xx"]:
		err = replyError("ERR XX and NX options at the same time are not compatible")
	case a["gt"] && a["nx"], a["lt"] && a["nx"], a["gt"] && a["lt"]:
		err = replyError("ERR GT, LT, and/or NX options at the same time are not compatible")
	case a["incr"] && n > 2:
		err = replyError("ERR INCR option supports a single increment-element pair")
	}
	return a, first, err
}

// skips reports whether the ZADD options forbid giving a member the new score. If the member exists, `old` is its
// current score.
func (a zaddOptions) skips(exists bool, old, score float64) bool {
	if !exists {
		return a["xx"]
	}
	return a["nx"] || (a["gt"] && score <= old) || (a["lt"] && score >= old)
}

// An outcome is the result of ZADD for one member.
type outcome int

const (
	skipped outcome = iota
	same
	added
	changed
	outcomes
)

func (c *cmd) zaddCommand() error {
	a, first, err := c.zaddOptions()
	if err != nil {
		return err
	}
	return c.add(a, first)
}

// add adds members to a sorted set. The parameter `first` is the index of the first score in the
// arguments. Scores and members alternate.
func (c *cmd) add(a zaddOptions, first int) error {
	var members []member
	for i := first; i < len(c.args); i += 2 {
		score, err := c.float(i, errFloat)
		if err != nil {
			return err
		}
		members = append(members, member{Name: c.args[i+1], Score: score})
	}
	return c.addAll(a, members)
}

func (c *cmd) addAll(a zaddOptions, members []member) error {
	key := c.args[1]
	z, err := lookup[sortedSet](c, key)
	if err != nil {
		return err
	}
	if z == nil && !a["xx"] {
		z = c.newSortedSet(nil)
		c.store(key, z)
	}
	var counts [outcomes]int
	var score float64
	for _, m := range members {
		var o outcome
		if score, o, err = c.addOne(z, a, m); err != nil {
			return err
		}
		counts[o]++
	}
	if counts[added]+counts[changed] > 0 {
		c.changed(zsetEvent, choose(a["incr"], "zincr", "zadd"), key)
	}
	switch {
	case a["incr"] && counts[skipped] > 0:
		return c.null()
	case a["incr"]:
		return c.double(score)
	}
	return c.count(counts[added] + choose(a["ch"], counts[changed], 0))
}

// addOne adds one member or changes its score, unless the options forbid this. It returns the
// resulting score of the member.
func (c *cmd) addOne(z *sortedSet, a zaddOptions, m member) (score float64, o outcome, err error) {
	old, exists := z.Scores().Get(m.Name)
	score = m.Score
	if a["incr"] && exists {
		score += old
	}
	switch {
	case math.IsNaN(score) && !a["nx"]:
		return 0, skipped, replyError("ERR resulting score is not a number (NaN)")
	case a.skips(exists, old, score):
		return old, skipped, nil
	case exists && score == old:
		return score, same, nil
	}
	c.putMember(z, member{Name: m.Name, Score: score})
	if exists {
		return score, changed, nil
	}
	return score, added, nil
}

// scoreOf replies with the score of a member, or null.
func (c *cmd) scoreOf(z *sortedSet, name string) error {
	score, ok := z.Scores().Get(name)
	if !ok {
		return c.null()
	}
	return c.double(score)
}

func (c *cmd) zmscore(z *sortedSet) error {
	c.array(len(c.args) - 2)
	for _, name := range c.args[2:] {
		_ = c.scoreOf(z, name)
	}
	return nil
}

func (c *cmd) zrank() error {
	z, err := lookup[sortedSet](c, c.args[1])
	score, found := z.Scores().Get(c.args[2])
	withScore := len(c.args) == 4
	switch {
	case len(c.args) > 4:
		return c.errArity()
	case withScore && !c.argIs(3, "withscore"):
		return errSyntax
	case err != nil:
		return err
	case !found:
		return choose(withScore, c.nullArray, c.null)()
	}
	rank := z.Rank(member{Name: c.args[2], Score: score})
	rank = choose(c.name == "zrank", rank, z.Len()-1-rank)
	if !withScore {
		return c.count(rank)
	}
	c.array(2)
	_ = c.count(rank)
	return c.double(score)
}

func (c *cmd) zrandmember() error {
	d, err := c.sampling("withscores")
	if err != nil {
		return err
	}
	z, err := lookup[sortedSet](c, c.args[1])
	if err != nil {
		return err
	}
	return c.replySample(d, z.Scores().Names(), func(name string) { _ = c.scoreOf(z, name) })
}

func namesOf(members []member) []string {
	names := make([]string, len(members))
	for i, m := range members {
		names[i] = m.Name
	}
	return names
}

func (e *Engine) newSortedSet(members []member) *sortedSet {
	z := &sortedSet{Compact: len(members) <= e.Limits.ZSetEntries}
	for _, m := range members {
		e.checkClosed()
		e.putMember(z, m)
	}
	return z
}

func (e *Engine) putMember(z *sortedSet, m member) {
	if !z.Scores().Has(m.Name) {
		z.Compact = z.Compact && z.Len() < e.Limits.ZSetEntries && len(m.Name) <= e.Limits.ZSetValue
	}
	if z.Compact && m.Score == 0 {
		m.Score = 0 // turns -0 into 0, because a listpack stores -0 as the integer 0
	}
	z.Put(m)
}
