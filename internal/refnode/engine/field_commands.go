package engine

import (
	"cmp"
	"slices"
)

var fieldCommands = map[string]handler{"hgetdel": on((*cmd).hgetdel), "hgetex": on((*cmd).hgetex), "hsetex": on((*cmd).hsetex)}

func (c *cmd) hgetdel(h *hash) error {
	names, err := c.fieldList(2, 1, errFieldCount)
	if err != nil {
		return err
	}
	before := h.Len()
	_ = replyEach(c, names, func(name string) {
		_ = c.replyField(h, name)
		h.Delete(name)
	})
	if h.Len() < before {
		c.shrunk(hashEvent, "hdel", c.args[1])
	}
	return nil
}

func (c *cmd) hgetex(h *hash) (err error) {
	at, next := int64(0), 2
	if e, expires := expiryWords[lower(c.args[2])]; expires {
		at, err = c.fieldDeadline(3, e)
		next += 2
	} else if c.argIs(2, "persist") {
		next++
	}
	names, errFields := c.fieldList(next, 1, errFieldCount)
	if err := cmp.Or(errFields, err); err != nil {
		return err
	}
	defer c.announceDeadline(at)
	return replyEach(c, names, func(name string) {
		_ = c.replyField(h, name)
		if next > 2 {
			c.setFieldDeadline(h, name, at)
		}
	})
}

type hsetexOptions struct {
	condition string // fnx, fxx or ""
	keep      bool
	deadline  int64
	pairs     []string
}

func (c *cmd) hsetexOptions() (o hsetexOptions, err error) {
	i := 2
	for ; err == nil && c.argsAfter(i) > 0 && !c.argIs(i, "fields"); i++ {
		word := lower(c.args[i])
		switch e, expires := expiryWords[word]; {
		case (expires || word == "keepttl") && (o.keep || o.deadline != 0):
			err = replyError("ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified")
		case expires:
			i++
			o.deadline, err = c.fieldDeadline(i, e)
		case word == "keepttl":
			o.keep = true
		case word != "fnx" && word != "fxx":
			err = replyError("ERR unknown argument: " + c.args[i])
		case o.condition != "":
			err = replyError("ERR Only one of FXX or FNX arguments can be specified")
		default:
			o.condition = word
		}
	}
	if err == nil {
		o.pairs, err = c.fieldList(i, 2, "ERR invalid number of fields")
	}
	return o, err
}

func (c *cmd) hsetex(h *hash) error {
	o, err := c.hsetexOptions()
	if err != nil {
		return err
	}
	for pair := range slices.Chunk(o.pairs, 2) {
		if o.condition == choose(h.Has(pair[0]), "fnx", "fxx") {
			return c.count(0)
		}
	}
	h = c.ensureHash(h)
	for pair := range slices.Chunk(o.pairs, 2) {
		old, _ := h.Get(pair[0])
		f := field{pair[1], choose(o.keep, old.deadline, 0)}
		c.putField(h, pair[0], f)
		c.replicateField(pair[0], f)
		if o.deadline != 0 {
			c.setFieldDeadline(h, pair[0], o.deadline)
		}
	}
	c.changed(hashEvent, "hset", c.args[1])
	if o.deadline != 0 {
		c.announceDeadline(o.deadline)
	}
	return c.count(1)
}
