package engine

import (
	"math"
	"slices"
)

var zcombineCommands = map[string]handler{
	"zunion":      func(c *cmd) error { return c.combine(setCombination{numkeys: 1}) },
	"zinter":      func(c *cmd) error { return c.combine(setCombination{numkeys: 1, operation: zinter}) },
	"zdiff":       func(c *cmd) error { return c.combine(setCombination{numkeys: 1, operation: zdiff}) },
	"zunionstore": func(c *cmd) error { return c.combine(setCombination{numkeys: 2, store: true}) },
	"zinterstore": func(c *cmd) error { return c.combine(setCombination{numkeys: 2, operation: zinter, store: true}) },
	"zdiffstore":  func(c *cmd) error { return c.combine(setCombination{numkeys: 2, operation: zdiff, store: true}) },
	"zintercard":  func(c *cmd) error { return c.combine(setCombination{numkeys: 1, operation: zinter, counts: true}) },
}

type zoperation int

const (
	zunion zoperation = iota
	zinter
	zdiff
)

// A setCombination describes one of the commands in zcombineCommands, with its options.
type setCombination struct {
	numkeys   int // index of the argument that contains the number of keys
	operation zoperation
	store     bool
	counts    bool // reply only with the number of members

	sources    []source
	aggregate  func(a, b float64) float64
	withScores bool
	limit      int64
}

// A source is one of the sets that are combined.
type source struct {
	scores map[string]float64
	weight float64
}

// orZero returns 0 if f is NaN, and f otherwise. NaN can be the result of a calculation with
// infinite scores.
func orZero(f float64) float64 {
	if math.IsNaN(f) {
		return 0
	}
	return f
}

// aggregates implements the AGGREGATE option. Each function combines a member's scores from two sets.
var aggregates = map[string]func(a, b float64) float64{
	"sum": func(a, b float64) float64 { return orZero(a + b) },
	"min": func(a, b float64) float64 { return choose(b < a, b, a) },
	"max": func(a, b float64) float64 { return choose(b > a, b, a) },
}

func (c *cmd) combine(z setCombination) error {
	next, err := c.sources(&z)
	if err != nil {
		return err
	}
	if err := z.options(c, next); err != nil {
		return err
	}
	members := z.result(c)
	switch {
	case z.counts:
		return c.replyLimited(len(members), z.limit)
	case z.store:
		return c.storeZSet(members)
	case z.withScores:
		return c.withScores(members)
	default:
		return c.bulkArray(namesOf(members))
	}
}

// sources reads the input sets of the command. It returns the index of the argument where the options begin.
func (c *cmd) sources(z *setCombination) (next int, err error) {
	n, err := c.int(z.numkeys)
	switch {
	case err != nil:
		return 0, err
	case n < 1:
		return 0, replyError("ERR at least 1 input key is needed for '" + c.name + "' command")
	case n > int64(c.argsAfter(z.numkeys)):
		return 0, errSyntax
	}
	first := z.numkeys + 1
	for _, key := range c.args[first : first+int(n)] {
		scores, err := c.anyScores(key)
		if err != nil {
			return 0, err
		}
		z.sources = append(z.sources, source{scores, 1})
	}
	z.aggregate = aggregates["sum"]
	return first + int(n), nil
}

// anyScores returns the members of a set or a sorted set, with their scores.
func (c *cmd) anyScores(key string) (map[string]float64, error) {
	scores := map[string]float64{}
	switch v := c.use(key).(type) {
	case nil:
	case *sortedSet:
		for name, score := range v.Scores().All() {
			c.checkClosed()
			scores[name] = score
		}
	case *set:
		for _, name := range v.Names() {
			c.checkClosed()
			scores[name] = 1
		}
	default:
		return nil, errWrongType
	}
	return scores, nil
}

// options parses the options of the command, starting at argument i.
func (z *setCombination) options(c *cmd, i int) (err error) {
	for ; i < len(c.args); i++ {
		switch {
		case !z.counts && z.operation != zdiff && c.argIs(i, "weights") && c.argsAfter(i) >= len(z.sources):
			if err := z.weights(c, i+1); err != nil {
				return err
			}
			i += len(z.sources)
		case !z.counts && z.operation != zdiff && c.argIs(i, "aggregate") && c.argsAfter(i) > 0:
			i++
			z.aggregate = aggregates[lower(c.args[i])]
			if z.aggregate == nil {
				return errSyntax
			}
		case !z.counts && !z.store && c.argIs(i, "withscores"):
			z.withScores = true
		case z.counts:
			z.limit, err = c.limit(i)
			return err
		default:
			return errSyntax
		}
	}
	return nil
}

func (z *setCombination) weights(c *cmd, first int) (err error) {
	for i := range z.sources {
		if z.sources[i].weight, err = c.float(first+i, "ERR weight value is not a float"); err != nil {
			return err
		}
	}
	return nil
}

// result combines the sets and returns the members, sorted by score.
func (z *setCombination) result(c *cmd) []member {
	result := map[string]float64{}
	if z.operation == zdiff {
		z.subtract(c, result)
		return c.sortedMembers(result)
	}
	// The order in which scores are added can change the last digit of the sum. So the order
	// must be the same as in Redis: small sets first.
	slices.SortStableFunc(z.sources, func(a, b source) int { return len(a.scores) - len(b.scores) })
	in := map[string]int{}
	for _, s := range z.sources {
		for name, score := range s.scores {
			c.checkClosed()
			score *= s.weight
			if z.operation == zunion || in[name] == 0 {
				score = orZero(score)
			}
			in[name]++
			if in[name] > 1 {
				score = z.aggregate(result[name], score)
			}
			result[name] = score
		}
	}
	for name := range result {
		c.checkClosed()
		if z.operation == zinter && in[name] < len(z.sources) {
			delete(result, name)
		}
	}
	return c.sortedMembers(result)
}

// subtract finds the members that are only in the first set. It adds them to
// the map `result`.
func (z *setCombination) subtract(c *cmd, result map[string]float64) {
	for name, score := range z.sources[0].scores {
		c.checkClosed()
		if !slices.ContainsFunc(z.sources[1:], func(s source) bool { _, ok := s.scores[name]; return ok }) {
			result[name] = score
		}
	}
}

func (c *cmd) sortedMembers(scores map[string]float64) []member {
	members := make([]member, 0, len(scores))
	for name, score := range scores {
		members = append(members, member{Name: name, Score: score})
	}
	slices.SortFunc(members, func(a, b member) int {
		c.checkClosed()
		return a.Compare(b)
	})
	return members
}
