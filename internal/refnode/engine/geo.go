package engine

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/geohash"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

var geoCommands = map[string]handler{
	"geoadd":  (*cmd).geoadd,
	"geodist": (*cmd).geodist,
	"geopos":  (*cmd).geopos,
	"geohash": on((*cmd).geohash),
}

// positionOf returns the position of a member. It returns false if the member does not exist.
func positionOf(z *sortedSet, name string) (p geohash.Position, ok bool) {
	score, ok := z.Scores().Get(name)
	return geohash.FromScore(score), ok
}

// geoadd runs GEOADD. It works like ZADD, but has positions instead of scores, and fewer
// options.
func (c *cmd) geoadd() error {
	a, first := zaddOptions{}, 2
	for ; first < len(c.args); first++ {
		word := lower(c.args[first])
		if !slices.Contains([]string{"nx", "xx", "ch"}, word) {
			break
		}
		a[word] = true
	}
	if first == len(c.args) || (len(c.args)-first)%3 != 0 || (a["nx"] && a["xx"]) {
		return errSyntax
	}
	var members []member
	for i := first; i < len(c.args); i += 3 {
		p, err := c.position(i)
		if err != nil {
			return err
		}
		members = append(members, member{Name: c.args[i+2], Score: p.Score()})
	}
	return c.addAll(a, members)
}

// position parses argument i as a longitude and the next argument as a latitude.
func (c *cmd) position(i int) (p geohash.Position, err error) {
	if p.Longitude, err = c.float(i, errFloat); err != nil {
		return p, err
	}
	if p.Latitude, err = c.float(i+1, errFloat); err != nil {
		return p, err
	}
	if !p.IsValid() {
		return p, replyError(strings.NewReplacer("+Inf", "inf", "Inf", "inf").Replace(
			fmt.Sprintf("ERR invalid longitude,latitude pair %f,%f", p.Longitude, p.Latitude)))
	}
	return p, nil
}

// degrees appends an angle to the reply.
func (c *cmd) degrees(angle float64) {
	_ = c.doubleText(choose(c.has(dialect.ShortCoordinates), c.scoreText(angle), formatLong(big.NewFloat(angle))))
}

func (c *cmd) geopos() error {
	z, err := lookup[sortedSet](c, c.args[1])
	if err != nil {
		return err
	}
	c.array(len(c.args) - 2)
	for _, name := range c.args[2:] {
		p, ok := positionOf(z, name)
		if !ok {
			_ = c.nullArray()
			continue
		}
		c.coordinates(p)
	}
	return nil
}

func (c *cmd) coordinates(p geohash.Position) {
	c.array(2)
	c.degrees(p.Longitude)
	c.degrees(p.Latitude)
}

// metersIn has the length of each distance unit in meters.
var metersIn = map[string]float64{"m": 1, "km": 1000, "ft": 0.3048, "mi": 1609.34}

func (c *cmd) unit(i int) (meters float64, err error) {
	meters, ok := metersIn[lower(c.args[i])]
	if !ok {
		return 0, replyError("ERR unsupported unit provided. please use M, KM, FT, MI")
	}
	return meters, nil
}

func (c *cmd) geodist() error {
	unit := 1.0
	switch len(c.args) {
	case 4:
	case 5:
		var err error
		if unit, err = c.unit(4); err != nil {
			return err
		}
	default:
		return errSyntax
	}
	z, err := lookup[sortedSet](c, c.args[1])
	if err != nil {
		return err
	}
	from, ok1 := positionOf(z, c.args[2])
	to, ok2 := positionOf(z, c.args[3])
	if !ok1 || !ok2 {
		return c.null()
	}
	return c.bulk(strconv.FormatFloat(from.Distance(to)/unit, 'f', 4, 64))
}

func (c *cmd) geohash(z *sortedSet) error {
	c.array(len(c.args) - 2)
	for _, name := range c.args[2:] {
		p, ok := positionOf(z, name)
		_ = c.bulkOrNull([]byte(p.Text()), ok)
	}
	return nil
}
