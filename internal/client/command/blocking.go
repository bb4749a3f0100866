package command

import (
	"math"
	"slices"
	"strconv"
	"time"
)

// blocking contains the commands that may block, each with the position of its timeout argument. WAIT is
// included, although servers before 7.2 do not flag it as blocking. MIGRATE is included because it blocks the whole
// node.
var blocking = []struct {
	names string
	rule  blockRule
}{
	{"blpop brpop blmove brpoplpush bzpopmin bzpopmax", blockRule{unit: time.Second, arg: -1}},
	{"blmovem", blockRule{unit: time.Second, arg: 5}},
	{"bzmove", blockRule{unit: time.Second, arg: 4}},
	{"blmpop bzmpop", blockRule{unit: time.Second, arg: 1}},
	{"xread xreadgroup", blockRule{unit: time.Millisecond, find: streamBlock}},
	{"ts.read", blockRule{unit: time.Millisecond, find: tsReadBlock}},
	{"wait", blockRule{unit: time.Millisecond, arg: 2}},
	{"waitaof", blockRule{unit: time.Millisecond, arg: 3}},
	{"migrate", blockRule{unit: time.Millisecond, arg: 5, zero: time.Second}},
}

// A blockRule says which argument of a command is its block timeout, and how to read this argument.
type blockRule struct {
	unit time.Duration // unit of the argument
	arg  int           // position of the argument; a negative position counts from the end
	// find returns the position of the timeout, or 0 if the call does not block. If this function is
	// set, the field `arg` is ignored.
	find func(args []any) int
	zero time.Duration // real timeout if the argument is 0, such as 1 s for MIGRATE; if not set, 0 means no limit
}

// BlockTimeout reports whether the command may block on the server, and for how long at most. A duration of 0 means
// no limit.
//
// It returns false if an optional timeout is missing, as in XREAD without BLOCK. It also returns false for an invalid
// timeout, because the server will reject the command.
func (c *Info) BlockTimeout(args []any) (d time.Duration, blocks bool) {
	rule := c.block
	if rule == nil {
		// A command may have the flag Blocking but no rule. The client has then learned it from COMMAND INFO, which
		// does not say which argument is the timeout. Assume that such a command may block forever.
		return 0, c.Flags&Blocking != 0
	}
	pos := rule.position(args)
	if pos == 0 {
		return 0, false
	}
	n, err := number(args[pos])
	n = math.Ceil(n * float64(rule.unit))
	switch {
	case err != nil || math.IsNaN(n) || n < 0:
		return 0, false
	case n == 0:
		return rule.zero, true
	case n > math.MaxInt64/2: // treat a huge timeout as "no limit": callers add to the result, and the sum could overflow
		return 0, true
	}
	return time.Duration(n), true
}

func number(arg any) (float64, error) {
	if n, ok := arg.(int64); ok { // as the methods of go-redis pass most timeouts
		return float64(n), nil
	}
	return strconv.ParseFloat(Text(arg), 64)
}

// position returns the position of the timeout in args, or 0 if there is none.
func (r *blockRule) position(args []any) int {
	pos := r.arg
	switch {
	case r.find != nil:
		pos = r.find(args)
	case pos < 0:
		pos += len(args)
	}
	if pos < 0 || pos >= len(args) {
		return 0
	}
	return pos
}

// isOmitted reports whether the timeout is optional, and args have none.
func (r *blockRule) isOmitted(args []any) bool { return r.find != nil && r.find(args) == 0 }

// minBlock is the shortest timeout that WithBlockTimeout sets. A server may round one millisecond down to 0, which
// means no limit.
const minBlock = 2 * time.Millisecond

// HasBlockTimeout reports whether an argument of the command limits its whole wait. The timeout of MIGRATE does not: it
// limits each step of the transfer.
func (c *Info) HasBlockTimeout() bool { return c.block != nil && c.Name != "migrate" }

// WithBlockTimeout returns a copy of args with the timeout set to d, rounded up to milliseconds. It returns args unchanged
// if HasBlockTimeout is false.
func (c *Info) WithBlockTimeout(args []any, d time.Duration) []any {
	if !c.HasBlockTimeout() {
		return args
	}
	if pos := c.block.position(args); pos > 0 {
		d = (max(d, minBlock) + time.Millisecond - 1).Truncate(time.Millisecond)
		args = slices.Clone(args)
		args[pos] = d.Milliseconds()
		if c.block.unit == time.Second {
			args[pos] = strconv.FormatFloat(d.Seconds(), 'f', 3, 64)
			if d%time.Second == 0 {
				args[pos] = int64(d / time.Second) // some proxies accept only whole seconds
			}
		}
	}
	return args
}

// streamBlock returns the position of the BLOCK timeout in the arguments of XREAD or XREADGROUP.
func streamBlock(args []any) int {
	_, block := streamOptions(args)
	return block
}

// tsReadBlock returns the position of the timeout argument in the command "TS.READ key timestamp [BLOCK milliseconds
// count]".
func tsReadBlock(args []any) int {
	for i := 3; i+1 < len(args); i++ {
		if isWord(args[i], "block") {
			return i + 1
		}
	}
	return 0
}

// Blocks reports whether args are a command of the table that may block.
func Blocks(args []any) bool {
	info, known := LookupArgs(args)
	if !known || !info.HasBlockTimeout() {
		return false
	}
	_, blocks := info.BlockTimeout(args)
	return blocks
}
