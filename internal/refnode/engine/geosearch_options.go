package engine

import (
	"cmp"
	"math"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

func (g *geosearch) parse(c *cmd) error {
	g.with = map[string]bool{}
	i, err := g.parseFixed(c)
	for n := 0; err == nil && i < len(c.args); i += 1 + n {
		n, err = g.parseOption(c, i)
	}
	switch {
	case err != nil:
		return err
	case g.target != 0 && len(g.with) > 0:
		return replyError("ERR " + choose(g.flexible, "GEOSEARCHSTORE", "STORE option in GEORADIUS") +
			" is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
	case g.from == "":
		return replyError("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for " + c.args[0])
	case g.flexible && g.by == "":
		return replyError("ERR exactly one of BYRADIUS and BYBOX can be specified for " + c.args[0])
	case g.any && g.count == 0:
		return replyError("ERR the ANY argument requires COUNT argument")
	}
	return nil
}

// parseFixed parses the area of GEORADIUS and GEORADIUSBYMEMBER. It returns the index of the first option.
func (g *geosearch) parseFixed(c *cmd) (next int, err error) {
	switch {
	case g.flexible:
		return g.key + 1, nil
	case g.from == "fromlonlat":
		g.area.Center, err = c.position(2)
		return 6, cmp.Or(err, g.parseRadius(c, 4))
	case g.source == nil:
		return 5, nil
	}
	return 5, cmp.Or(g.centerAt(c, c.args[2]), g.parseRadius(c, 3))
}

// parseOption parses the option at index i. It returns how many values follow the option's name, for example 1 for
// "COUNT 10".
func (g *geosearch) parseOption(c *cmd, i int) (n int, err error) {
	switch word, left := lower(c.args[i]), c.argsAfter(i); {
	case word == "withdist", word == "withhash", word == "withcoord":
		g.with[word] = true
	case word == "any":
		g.any = true
	case word == "asc", word == "desc":
		g.order = choose(word == "asc", 1, -1)
	case word == "count" && left >= 1:
		if g.count, err = c.int(i + 1); err == nil && g.count <= 0 {
			err = replyError("ERR COUNT must be > 0")
		}
		return 1, err
	case (word == "store" || word == "storedist") && left >= 1 && g.mayStore:
		g.target, g.storeDistance = i+1, word == "storedist"
		return 1, nil
	case word == "storedist" && g.flexible && g.target != 0:
		g.storeDistance = true
	case g.flexible:
		return g.parseArea(c, i)
	default:
		return 0, errSyntax
	}
	return 0, nil
}

func (g *geosearch) parseArea(c *cmd, i int) (n int, err error) {
	switch word, left := lower(c.args[i]), c.argsAfter(i); {
	case word == "frommember" && left >= 1 && g.from != "fromlonlat":
		g.from = word
		return 1, g.centerAt(c, c.args[i+1])
	case word == "fromlonlat" && left >= 2 && g.from != "frommember":
		g.from = word
		g.area.Center, err = c.position(i + 1)
		return 2, err
	case word == "byradius" && left >= 2 && g.by != "bybox":
		g.by = word
		return 2, g.parseRadius(c, i+1)
	case word == "bybox" && left >= 3 && g.by != "byradius":
		g.by = word
		return 3, g.parseBox(c, i+1)
	}
	return 0, errSyntax
}

func (g *geosearch) centerAt(c *cmd, name string) error {
	var ok bool
	if g.area.Center, ok = positionOf(g.source, name); !ok && g.source != nil {
		return replyError(choose(c.has(dialect.NamedMember), "ERR member "+cstring.Of(name)+" does not exist", "ERR could not decode requested zset member"))
	}
	return nil
}

func (g *geosearch) parseRadius(c *cmd, i int) error {
	radius, err := c.float(i, "ERR need numeric radius")
	if err != nil {
		return err
	}
	if radius < 0 {
		return replyError("ERR radius cannot be negative")
	}
	g.unit, err = c.unit(i + 1)
	g.area.North = math.Abs(radius) * g.unit // Abs turns -0 into 0
	g.area.East = g.area.North
	return err
}

func (g *geosearch) parseBox(c *cmd, i int) (err error) {
	width, errWidth := c.float(i, "ERR need numeric width")
	height, errHeight := c.float(i+1, "ERR need numeric height")
	if err := cmp.Or(errWidth, errHeight); err != nil {
		return err
	}
	if width < 0 || height < 0 {
		return replyError("ERR height or width cannot be negative")
	}
	g.unit, err = c.unit(i + 2)
	g.area.IsBox, g.area.East, g.area.North = true, width*g.unit/2, height*g.unit/2
	return err
}
