package engine

import (
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/decimal"
)

// A bitOperation is one GET, SET or INCRBY of BITFIELD.
type bitOperation struct {
	verb          string
	signed        bool
	width, offset int64
	operand       int64
	overflow      string // wrap, sat or fail
}

func (c *cmd) bitfield() error {
	operations, err := c.bitOperations()
	if err != nil {
		return err
	}
	text, grown, err := c.bitfieldTarget(operations)
	if err != nil {
		return err
	}
	c.array(len(operations))
	changed := false
	for _, o := range operations {
		old := o.read(text)
		value, ok := o.result(old)
		if !ok {
			_ = c.null()
			continue
		}
		if value != old || (grown && o.verb != "get") {
			o.write(text, value)
			changed = true
		}
		_ = c.number(choose(o.verb == "incrby", value, old))
	}
	if changed {
		c.changed(StringEvent, "setbit", c.args[1])
	} else if grown {
		c.Changed = append(c.Changed, c.args[1])
	}
	return nil
}

// bitfieldTarget returns the string that BITFIELD operates on, extended if necessary so that all write
// operations fit.
func (c *cmd) bitfieldTarget(operations []bitOperation) (text []byte, grown bool, err error) {
	size := 0
	for _, o := range operations {
		if o.verb != "get" {
			size = max(size, int((o.offset+o.width+7)/8))
		}
	}
	switch {
	case size == 0:
		text, _, err = c.str(c.args[1])
		return text, false, err
	case c.name == "bitfield_ro":
		return nil, false, replyError("ERR BITFIELD_RO only supports the GET subcommand")
	}
	return c.editable(c.args[1], size)
}

var bitfieldArity = map[string]int{"overflow": 1, "get": 2, "set": 3, "incrby": 3}

func (c *cmd) bitOperations() (all []bitOperation, err error) {
	o := bitOperation{overflow: "wrap"}
	for i := 2; i < len(c.args); i += 1 + bitfieldArity[o.verb] {
		o.verb = lower(c.args[i])
		switch n := bitfieldArity[o.verb]; {
		case n == 0 || c.argsAfter(i) < n:
			return nil, errSyntax
		case o.verb == "overflow":
			o.overflow = lower(c.args[i+1])
			if o.overflow != "wrap" && o.overflow != "sat" && o.overflow != "fail" {
				return nil, replyError("ERR Invalid OVERFLOW type specified")
			}
		default:
			if err := o.parse(c, i+1); err != nil {
				return nil, err
			}
			all = append(all, o)
		}
	}
	return all, nil
}

// parse reads one operation of BITFIELD, starting at argument i: the integer type (such as i16), the offset and the
// operand.
func (o *bitOperation) parse(c *cmd, i int) (err error) {
	o.signed = strings.HasPrefix(c.args[i], "i")
	digits, hasSign := strings.CutPrefix(c.args[i], choose(o.signed, "i", "u"))
	var ok bool
	if o.width, ok = decimal.Parse(digits); !hasSign || !ok || o.width < 1 || o.width > choose[int64](o.signed, 64, 63) {
		return replyError("ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.")
	}
	digits, scaled := strings.CutPrefix(c.args[i+1], "#")
	o.offset, ok = decimal.Parse(digits)
	if scaled {
		o.offset *= o.width
	}
	if !ok || o.offset < 0 || o.offset>>3 >= int64(c.Limits.StringBytes) {
		return errBitOffset
	}
	if o.verb != "get" {
		o.operand, err = c.int(i + 2)
	}
	return err
}

func (o bitOperation) read(text []byte) (n int64) {
	for i := range o.width {
		n = n<<1 | int64(bit(text, o.offset+i))
	}
	return o.wrap(n)
}

func (o bitOperation) write(text []byte, n int64) {
	for i := range o.width {
		setBit(text, o.offset+i, int(n>>(o.width-1-i)&1))
	}
}

// wrap truncates n to the bit width of the field, as OVERFLOW WRAP does.
func (o bitOperation) wrap(n int64) int64 {
	unused := 64 - o.width
	return choose(o.signed, n<<unused>>unused, int64(uint64(n)<<unused>>unused))
}

// result returns the new value of the field. It returns false if OVERFLOW FAIL prevents the change.
func (o bitOperation) result(old int64) (value int64, ok bool) {
	if o.verb == "get" {
		return old, true
	}
	base := choose(o.verb == "incrby", old, 0)
	sum := base + o.operand
	if fits := o.wrap(sum) == sum && (sum < base) == (o.operand < 0); fits || o.overflow == "wrap" {
		return o.wrap(sum), true
	}
	most := int64(1)<<choose(o.signed, o.width-1, o.width) - 1
	// Redis also takes a negative value of SET for too high, if the field is unsigned or the distance to the maximum overflows.
	if o.operand > 0 || (o.verb == "set" && (!o.signed || most-o.operand < 0)) {
		return most, o.overflow == "sat"
	}
	return choose(o.signed, -most-1, 0), o.overflow == "sat"
}
