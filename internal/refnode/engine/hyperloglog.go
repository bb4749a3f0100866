package engine

import (
	"bytes"
	"cmp"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
	"github.com/slotmesh/slotmesh/internal/refnode/hll"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A HyperLogLog is a string, so string commands, DUMP and MIGRATE need no special code for it.
var hyperLogLogCommands = map[string]handler{
	"pfadd":   (*cmd).pfadd,
	"pfcount": (*cmd).pfcount,
	"pfmerge": (*cmd).pfmerge,
	"pfdebug": (*cmd).pfdebug,
}

// sketches returns the HyperLogLog of each key, or nil for a missing key. If a key holds something else, sketches
// stops and returns an error together with the values read so far.
//
// sketches does not detect corrupted HyperLogLogs. The caller must check the returned values for corruption before it
// reports err, because Redis reports the error of the first bad key.
func (c *cmd) sketches(keys ...string) (values [][]byte, err error) {
	for _, key := range keys {
		value, found, err := c.str(key)
		if err != nil || (found && !hll.Valid(value)) {
			return values, cmp.Or(err, hll.ErrInvalid)
		}
		values = append(values, value)
	}
	return values, nil
}

func (c *cmd) storeSketch(key string, value []byte) {
	if len(value) > c.Limits.SparseBytes {
		if dense, err := hll.Dense(value); err == nil {
			value = dense
		}
	}
	c.store(key, &str{bytes: value, edited: true})
}

// pfadd runs PFADD. If the stored HyperLogLog is corrupted, PFADD can fail after it has added some of the elements. As
// in Redis, these elements stay in the HyperLogLog, but replicas do not receive them.
func (c *cmd) pfadd() error {
	values, err := c.sketches(c.args[1])
	if err != nil {
		return err
	}
	value, changed := values[0], values[0] == nil
	if changed {
		value = hll.New()
	}
	for i := 2; i < len(c.args) && err == nil; i++ {
		var raised bool
		value, raised, err = hll.Add(value, []byte(c.args[i]))
		changed = changed || raised
	}
	if changed {
		c.storeSketch(c.args[1], value)
	}
	if changed && err == nil {
		c.changed(StringEvent, "pfadd", c.args[1])
	}
	return cmp.Or(err, c.bool(changed))
}

// pfcount runs PFCOUNT. Although PFCOUNT is not a write command, it can modify a key: when called with a single key,
// it caches the estimate inside the value.
func (c *cmd) pfcount() error {
	values, invalid := c.sketches(c.args[1:]...)
	if invalid != nil || len(values) > 1 || values[0] == nil {
		n, err := hll.CountUnion(values...)
		return cmp.Or(err, invalid, c.number(int64(n)))
	}
	n, counted, err := hll.Count(values[0])
	if err != nil {
		return err
	}
	if !bytes.Equal(counted, values[0]) {
		c.Changed = append(c.Changed, c.args[1])
	}
	c.store(c.args[1], &str{bytes: counted, edited: true})
	return c.number(int64(n))
}

func (c *cmd) pfmerge() error {
	values, invalid := c.sketches(c.args[1:]...)
	merged, err := hll.Merge(values...)
	if err := cmp.Or(err, invalid); err != nil {
		return err
	}
	c.storeSketch(c.args[1], merged)
	c.changed(StringEvent, "pfadd", c.args[1])
	return c.ok()
}

func (c *cmd) pfdebug() error {
	values, err := c.sketches(c.args[2])
	switch {
	case err != nil:
		return err
	case values[0] == nil:
		return replyError("ERR The specified key does not exist")
	case c.argIs(1, "encoding"):
		c.out = resp.AppendSimple(c.out, choose(hll.IsDense(values[0]), "dense", "sparse"))
		return nil
	case c.argIs(1, "decode"):
		return replyError("ERR PFDEBUG DECODE is not supported by clustertest")
	case !c.argIs(1, "todense") && !c.argIs(1, "getreg"):
		return replyError("ERR Unknown PFDEBUG subcommand '" + cstring.Of(c.args[1]) + "'")
	}
	dense, err := hll.Dense(values[0])
	if err != nil {
		return err
	}
	c.storeSketch(c.args[2], dense)
	c.replicate(c.args...)
	if c.argIs(1, "todense") {
		return c.bool(!hll.IsDense(values[0]))
	}
	return replyEach(c, hll.Registers(dense), func(rank uint8) { _ = c.count(int(rank)) })
}
