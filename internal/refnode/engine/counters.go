package engine

import (
	"math"
	"strconv"

	"github.com/slotmesh/slotmesh/internal/shared/decimal"
)

var counterCommands = map[string]handler{
	"incr":         func(c *cmd) error { return c.incr(1) },
	"decr":         func(c *cmd) error { return c.incr(-1) },
	"incrby":       func(c *cmd) error { return c.incrBy(1) },
	"decrby":       func(c *cmd) error { return c.incrBy(-1) },
	"incrbyfloat":  (*cmd).incrByFloat,
	"hincrby":      (*cmd).hincrBy,
	"hincrbyfloat": (*cmd).hincrByFloat,
}

func (c *cmd) incr(by int64) error {
	text, found, err := c.str(c.args[1])
	if err != nil {
		return err
	}
	sum, err := addInt(string(text), found, by, errInteger)
	if err != nil {
		return err
	}
	c.store(c.args[1], &str{bytes: strconv.AppendInt(nil, sum, 10)})
	c.changed(StringEvent, "incrby", c.args[1])
	return c.number(sum)
}

// addInt adds an increment to a stored value, which is passed as text. A value that was not found counts as 0. If
// the value is not an integer, addInt returns the given error.
func addInt(text string, found bool, by int64, invalid replyError) (int64, error) {
	n, ok := decimal.Parse(text)
	if found && !ok {
		return 0, invalid
	}
	if (by > 0 && n > math.MaxInt64-by) || (by < 0 && n < math.MinInt64-by) {
		return 0, errOverflow
	}
	return n + by, nil
}

func (c *cmd) incrBy(sign int64) error {
	by, err := c.int(2)
	if err != nil {
		return err
	}
	if sign < 0 && by == math.MinInt64 {
		return replyError("ERR decrement would overflow")
	}
	return c.incr(sign * by)
}

func (c *cmd) incrByFloat() error {
	text, found, err := c.str(c.args[1])
	if err != nil {
		return err
	}
	sum, err := addFloat(string(text), found, c.args[2], errFloat)
	if err != nil {
		return err
	}
	c.store(c.args[1], &str{bytes: []byte(sum), isFloat: true})
	c.changed(StringEvent, c.name, c.args[1])
	c.replicate("set", c.args[1], sum, "KEEPTTL")
	return c.bulk(sum)
}

// addFloat adds the floats in `text` and `by`, and returns the sum in Redis's storage format. If `found` is false,
// `text` counts as 0. If `text` is not a float, addFloat returns the error `invalid`.
func addFloat(text string, found bool, by string, invalid replyError) (sum string, err error) {
	if !found {
		text = "0"
	}
	n, ok := parseLong(text)
	if !ok {
		return "", invalid
	}
	delta, ok := parseLong(by)
	if !ok {
		return "", errFloat
	}
	total, ok := addLong(n, delta)
	if !ok {
		return "", errNaN
	}
	return formatLong(total), nil
}

func (c *cmd) hincrBy() error {
	by, err := c.int(3)
	if err != nil {
		return err
	}
	h, err := lookup[hash](c, c.args[1])
	if err != nil {
		return err
	}
	f, found := h.Get(c.args[2])
	sum, err := addInt(f.text, found, by, "ERR hash value is not an integer")
	if err != nil {
		return err
	}
	f.text = itoa(sum)
	c.putField(c.ensureHash(h), c.args[2], f)
	c.changed(hashEvent, c.name, c.args[1])
	return c.number(sum)
}

func (c *cmd) hincrByFloat() error {
	by, ok := parseLong(c.args[3])
	switch {
	case !ok:
		return errFloat
	case by.IsInf():
		return replyError("ERR value is NaN or Infinity")
	}
	h, err := lookup[hash](c, c.args[1])
	if err != nil {
		return err
	}
	f, found := h.Get(c.args[2])
	sum, err := addFloat(f.text, found, c.args[3], "ERR hash value is not a float")
	if err != nil {
		return err
	}
	f.text = sum
	c.replicateField(c.args[2], f)
	c.putField(c.ensureHash(h), c.args[2], f)
	c.changed(hashEvent, c.name, c.args[1])
	return c.bulk(sum)
}
