package engine

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/slotmesh/slotmesh/internal/refnode/geohash"
)

var geosearchCommands = map[string]handler{
	"geosearch":            geosearch{key: 1, flexible: true}.run,
	"geosearchstore":       geosearch{key: 2, flexible: true, target: 1}.run,
	"georadius":            geosearch{key: 1, from: "fromlonlat", mayStore: true}.run,
	"georadius_ro":         geosearch{key: 1, from: "fromlonlat"}.run,
	"georadiusbymember":    geosearch{key: 1, from: "frommember", mayStore: true}.run,
	"georadiusbymember_ro": geosearch{key: 1, from: "frommember"}.run,
}

// A geosearch is the query of GEOSEARCH or a related command such as GEORADIUS.
type geosearch struct {
	key, target int  // argument indexes of the source and destination keys; target is 0 if the result is not stored
	flexible    bool // the area is given by options, as in GEOSEARCH, rather than by positional arguments
	mayStore    bool // the command has the option STORE

	source             *sortedSet
	area               geohash.Area
	from, by           string          // the names of the options that gave the center and the shape, for example FROMMEMBER and BYRADIUS
	unit               float64         // length of the query's distance unit in meters, for example 1000 for km
	with               map[string]bool // the set of requested options: WITHDIST, WITHHASH and WITHCOORD
	order              int             // 1 for ASC, -1 for DESC
	count              int64           // 0 means all
	any, storeDistance bool
}

// A hit is a member inside the search area.
type hit struct {
	member
	distance float64 // from the center, in the unit of the query
}

func (g geosearch) run(c *cmd) (err error) {
	if g.source, err = lookup[sortedSet](c, c.args[g.key]); err != nil {
		return err
	}
	if err := g.parse(c); err != nil {
		return err
	}
	hits := g.sortAndLimit(g.hits())
	if g.target != 0 {
		return g.store(c, hits)
	}
	c.array(len(hits))
	for _, h := range hits {
		g.reply(c, h)
	}
	return nil
}

func (g *geosearch) hits() (hits []hit) {
	for _, cell := range g.area.Cover() {
		for _, m := range between(g.source, afterScore(cell.From, true), afterScore(cell.To, true)).members(false) {
			if p := geohash.FromScore(m.Score); g.area.Contains(p) {
				hits = append(hits, hit{m, g.area.Center.Distance(p) / g.unit})
			}
			if g.any && int64(len(hits)) == g.count {
				return hits
			}
		}
	}
	return hits
}

func (g *geosearch) sortAndLimit(hits []hit) []hit {
	if g.order == 0 && g.count > 0 && !g.any {
		g.order = 1
	}
	slices.SortStableFunc(hits, func(a, b hit) int { return g.order * cmp.Compare(a.distance, b.distance) })
	return firstOf(hits, g.count)
}

// firstOf returns the first count items, or all items if count is 0.
func firstOf[T any](items []T, count int64) []T {
	if count > 0 && count < int64(len(items)) {
		return items[:count]
	}
	return items
}

func (g *geosearch) store(c *cmd, hits []hit) error {
	members := make([]member, len(hits))
	for i, h := range hits {
		members[i] = member{Name: h.Name, Score: choose(g.storeDistance, h.distance, h.Score)}
	}
	return c.storeResult(c.args[g.target], c.newSortedSet(members), zsetEvent, choose(g.flexible, "geosearchstore", "georadiusstore"))
}

func (g *geosearch) reply(c *cmd, h hit) {
	if len(g.with) > 0 {
		c.array(1 + len(g.with))
	}
	_ = c.bulk(h.Name)
	if g.with["withdist"] {
		_ = c.bulk(strconv.FormatFloat(h.distance, 'f', 4, 64))
	}
	if g.with["withhash"] {
		_ = c.number(int64(h.Score))
	}
	if g.with["withcoord"] {
		c.coordinates(geohash.FromScore(h.Score))
	}
}
