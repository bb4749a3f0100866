package engine

import (
	"cmp"
	"math/bits"

	"github.com/slotmesh/slotmesh/internal/shared/decimal"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

var bitCommands = map[string]handler{
	"setbit":      (*cmd).setbit,
	"getbit":      (*cmd).getbit,
	"bitcount":    (*cmd).bitcount,
	"bitpos":      (*cmd).bitpos,
	"bitop":       (*cmd).bitop,
	"bitfield":    (*cmd).bitfield,
	"bitfield_ro": (*cmd).bitfield,
}

// bit returns bit i of text. Bit 0 is the highest bit of the first byte. Bits beyond the end of text are 0.
func bit(text []byte, i int64) int {
	if i>>3 >= int64(len(text)) {
		return 0
	}
	return int(text[i>>3]>>(7-i&7)) & 1
}

const errBitOffset replyError = "ERR bit offset is not an integer or out of range"

func (c *cmd) bitOffset() (int64, error) {
	n, ok := decimal.Parse(c.args[2])
	if !ok || n < 0 || n>>3 >= int64(c.Limits.StringBytes) {
		return 0, errBitOffset
	}
	return n, nil
}

func (c *cmd) getbit() error {
	offset, err := c.bitOffset()
	if err != nil {
		return err
	}
	text, _, err := c.str(c.args[1])
	if err != nil {
		return err
	}
	return c.count(bit(text, offset))
}

func (c *cmd) setbit() error {
	offset, err := c.bitOffset()
	if err != nil {
		return err
	}
	on, ok := decimal.Parse(c.args[3])
	if !ok || on&^1 != 0 {
		return replyError("ERR bit is not an integer or out of range")
	}
	text, grown, err := c.editable(c.args[1], int(offset>>3)+1)
	if err != nil {
		return err
	}
	old := bit(text, offset)
	setBit(text, offset, int(on))
	if grown || old != int(on) {
		c.changed(StringEvent, "setbit", c.args[1])
	}
	return c.count(old)
}

func setBit(text []byte, i int64, value int) {
	shift := 7 - i&7
	text[i>>3] = text[i>>3]&^(1<<shift) | byte(value)<<shift
}

// bitRange parses a range that begins at argument i: a start, an optional end, and an optional unit (BYTE or BIT).
// It returns the half-open range [from, to) in bits.
func (c *cmd) bitRange(i int, text []byte) (from, to int64, err error) {
	start, err := c.int(i)
	if err != nil {
		return 0, 0, err
	}
	end, unit := int64(-1), int64(8)
	if c.argsAfter(i) >= 2 {
		switch {
		case c.argIs(i+2, "bit"):
			unit = 1
		case !c.argIs(i+2, "byte"):
			return 0, 0, errSyntax
		}
	}
	if c.argsAfter(i) >= 1 {
		if end, err = c.int(i + 1); err != nil {
			return 0, 0, err
		}
	}
	n := len(text) * 8 / int(unit)
	if c.name == "bitpos" && start < 0 { // BITPOS in Redis first converts a negative start to an index, and only then checks for start > end
		start = max(start+int64(n), 0)
	}
	from, to = textRange(start, end, n)
	return from * unit, to * unit, nil
}

func (c *cmd) bitcount() error {
	text, _, from, to, err := c.selectedBits(2)
	if err != nil {
		return err
	}
	return c.count(countBits(text, from, to))
}

// countBits counts the 1 bits of text in the half-open bit range [from, to).
func countBits(text []byte, from, to int64) int {
	n := 0
	for i := from; i < to; {
		if i&7 == 0 && i+8 <= to {
			n += bits.OnesCount8(text[i>>3])
			i += 8
			continue
		}
		n += bit(text, i)
		i++
	}
	return n
}

func (c *cmd) bitpos() error {
	want, err := c.int(2)
	if err != nil {
		return err
	}
	if want&^1 != 0 {
		return replyError("ERR The bit argument must be 1 or 0.")
	}
	text, found, from, to, err := c.selectedBits(3)
	switch {
	case err != nil:
		return err
	case !found:
		return c.count(-int(want))
	}
	return c.count(findBit(text, int(want), from, to, len(c.args) > 4))
}

// findBit returns the index of the first bit equal to `want` in [from, to), or -1. If endGiven is false, the string
// is treated as padded with zeros on the right.
func findBit(text []byte, want int, from, to int64, endGiven bool) int {
	for i := from; i < to; i++ {
		if bit(text, i) == want {
			return int(i)
		}
	}
	if want == 0 && !endGiven && from < to {
		return int(to)
	}
	return -1
}

// bitOperations are the operations of BITOP that combine several source keys.
var bitOperations = map[string]func(a, b byte) byte{
	"and": func(a, b byte) byte { return a & b },
	"or":  func(a, b byte) byte { return a | b },
	"xor": func(a, b byte) byte { return a ^ b },
}

func (c *cmd) bitop() error {
	name := lower(c.args[1])
	operation := bitOperations[name]
	switch {
	case name == "not" && len(c.args) != 4:
		return replyError("ERR BITOP NOT must be called with a single source key.")
	case name != "not" && operation == nil:
		return errSyntax
	}
	texts, longest := make([][]byte, 0, len(c.args)-3), 0
	for _, key := range c.args[3:] {
		text, _, err := c.str(key)
		if err != nil {
			return err
		}
		texts, longest = append(texts, text), max(longest, len(text))
	}
	result := make([]byte, longest)
	copy(result, texts[0])
	for i := range result {
		if i%4096 == 0 {
			c.checkClosed()
		}
		if operation == nil {
			result[i] = ^result[i]
		}
		for _, text := range texts[1:] {
			result[i] = operation(result[i], byteAt(text, i))
		}
	}
	return c.storeResult(c.args[2], &str{bytes: result, edited: true}, StringEvent, "set")
}

// byteAt returns the byte of text with the index i, or 0 if i is after the end of text.
func byteAt(text []byte, i int) byte {
	if i < len(text) {
		return text[i]
	}
	return 0
}

// selectedBits returns the string that BITCOUNT or BITPOS examines, and the range of bits to examine. The range is
// parsed from the arguments, starting at index i. By default it covers the whole string.
func (c *cmd) selectedBits(i int) (text []byte, found bool, from, to int64, err error) {
	text, found, errType := c.str(c.args[1])
	switch n := len(c.args) - i; {
	case n == 0, !found && !c.has(dialect.EarlyBitChecks):
		to = int64(8 * len(text))
	case n > 3, n == 1 && c.name == "bitcount" && !c.has(dialect.ValkeyOptions):
		err = errSyntax
	case n > 1 && c.name == "bitcount" && !isInteger(c.args[i+1]):
		err = errInteger
	case n > 1 && c.name == "bitcount" && !c.has(dialect.EarlyBitChecks) && c.isReversedFromEnd(i): // both indexes are negative and start > end: return an empty range; like Redis, do not check the BYTE or BIT argument
	default:
		from, to, err = c.bitRange(i, text)
	}
	return text, found, from, to, cmp.Or(err, errType)
}

func (c *cmd) isReversedFromEnd(i int) bool {
	start, end, err := c.ints(i)
	return err == nil && end < start && start < 0
}
