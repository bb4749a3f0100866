package engine

import (
	"fmt"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/xxh3"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

var conditionCommands = map[string]handler{
	"delex": (*cmd).delex,
	"delifeq": on(func(c *cmd, s *str) error {
		return c.bool(s != nil && string(s.bytes) == c.args[2] && c.del(c.args[1]))
	}),
	"digest": on(func(c *cmd, s *str) error {
		if s == nil {
			return c.null()
		}
		return c.bulk(digestOf(s.bytes))
	}),
}

// A condition is an option of SET or DELEX that compares the current value, or its digest, with an operand.
type condition struct{ word, operand string }

// isCondition reports whether the version knows a word, in lower case, as a condition.
func (c *cmd) isCondition(word string) bool {
	if c.has(dialect.Conditions) {
		return word == "ifeq" || word == "ifne" || word == "ifdeq" || word == "ifdne"
	}
	return word == "ifeq" && c.has(dialect.ValkeyOptions)
}

// holds reports whether a value meets the condition. A missing value differs from every operand.
func (k condition) holds(value []byte, found bool) (bool, error) {
	equal := found && string(value) == k.operand
	if found && strings.HasPrefix(k.word, "ifd") {
		digest := digestOf(value)
		if len(k.operand) != len(digest) {
			return false, replyError("ERR must be exactly 16 hexadecimal characters")
		}
		equal = lower(k.operand) == digest
	}
	return equal == strings.HasSuffix(k.word, "eq"), nil
}

func digestOf(value []byte) string { return fmt.Sprintf("%016x", xxh3.Sum(value)) }

func (c *cmd) delex() error {
	key := c.args[1]
	switch {
	case len(c.args) != 2 && len(c.args) != 4:
		return c.errArity()
	case len(c.args) == 2 || !c.exists(key):
		return c.bool(c.del(key))
	}
	value, _, err := c.str(key)
	if err != nil {
		return replyError("ERR Key should be of string type if conditions are specified")
	}
	k := condition{lower(c.args[2]), c.args[3]}
	if !c.isCondition(k.word) {
		return replyError("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
	}
	holds, err := k.holds(value, true)
	if err != nil {
		return err
	}
	return c.bool(holds && c.del(key))
}
