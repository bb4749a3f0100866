package engine

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

var scanCommands = map[string]handler{"sscan": scanner(scanSet), "hscan": scanner(scanHash), "zscan": scanner(scanSortedSet)}

// A page holds the arguments and the result of one SSCAN, HSCAN or ZSCAN command.
type page struct {
	cursor, count uint64
	pattern       string
	onlyNames     bool
	items         []string
}

// scanner returns the handler for SSCAN, HSCAN or ZSCAN. As in Redis, the handler checks the options only if the key
// exists.
func scanner[T any](fill func(*cmd, *T, *page)) handler {
	return func(c *cmd) error {
		cursor, ok := ParseCursor(c.args[2])
		if !ok {
			return replyError("ERR invalid cursor")
		}
		value, err := lookup[T](c, c.args[1])
		if err != nil {
			return err
		}
		var p page
		if value != nil {
			if p, err = c.scanOptions(cursor); err != nil {
				return err
			}
			fill(c, value, &p)
		}
		c.array(2)
		_ = c.bulk(strconv.FormatUint(p.cursor, 10))
		return c.bulkArray(p.items)
	}
}

// ParseCursor parses the cursor of a scan. Like Redis, it accepts a leading + or -, and it accepts an empty string.
func ParseCursor(text string) (cursor uint64, ok bool) {
	text = cstring.Of(text)
	if n, err := strconv.ParseInt(text, 10, 64); err == nil || text == "" {
		return uint64(n), true
	}
	cursor, err := strconv.ParseUint(text, 10, 64)
	return cursor, err == nil
}

func (c *cmd) scanOptions(cursor uint64) (page, error) {
	p := page{cursor: cursor, count: 10, pattern: "*"}
	for i := 3; i < len(c.args); i += 2 {
		switch {
		case c.argIs(i, "novalues") && c.name == "hscan" && c.has(dialect.ScanNoValues),
			c.argIs(i, "noscores") && c.name == "zscan" && c.has(dialect.ValkeyOptions):
			p.onlyNames = true
			i-- // the option has no value
		case c.argsAfter(i) == 0:
			return p, errSyntax
		case c.argIs(i, "match"):
			p.pattern = c.args[i+1]
		case c.argIs(i, "count"):
			n, err := c.int(i + 1)
			if n < 1 {
				return p, cmp.Or[error](err, errSyntax)
			}
			p.count = uint64(n)
		default:
			return p, errSyntax
		}
	}
	return p, nil
}

// advance stores the next cursor, and returns the names that match the pattern.
func (p *page) advance(names []string, next uint64) []string {
	p.cursor = next
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !matches(p.pattern, name) })
}

func (p *page) add(name, value string) {
	p.items = append(p.items, name)
	if !p.onlyNames {
		p.items = append(p.items, value)
	}
}

func scanSet(_ *cmd, s *set, p *page) { p.items = p.advance(s.Scan(p.cursor, p.count)) }

func scanHash(_ *cmd, h *hash, p *page) {
	for _, name := range p.advance(h.Scan(p.cursor, p.count)) {
		f, _ := h.Get(name)
		p.add(name, f.text)
	}
}

func scanSortedSet(c *cmd, z *sortedSet, p *page) {
	names, next := z.Scores().Scan(p.cursor, p.count)
	if z.Compact {
		names, next = namesOf(z.Members()), 0
	}
	for _, name := range p.advance(names, next) {
		score, _ := z.Scores().Get(name)
		text := c.scoreText(score)
		if z.Compact && score == math.Trunc(score) && math.Abs(score) <= math.MaxInt64/2 {
			text = itoa(int64(score)) // a listpack stores a whole-number score as an integer
		}
		p.add(name, text)
	}
}
