package engine

import (
	"maps"
	"math"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/decimal"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A handler runs one command. If it returns an error, this error is the reply.
type handler func(c *cmd) error

var handlers = merge(
	keyCommands, expiryCommands, stringCommands, substringCommands, counterCommands, bitCommands, listCommands, elementCommands,
	mpopCommands, hashCommands, setCommands, scanCommands, zsetCommands, zrangeCommands, zpopCommands, zcombineCommands,
	fieldExpiryCommands, fieldCommands, conditionCommands, streamDeleteCommands,
	hyperLogLogCommands, geoCommands, geosearchCommands, streamCommands, groupCommands, pendingCommands, streamInfoCommands,
)

func merge(sets ...map[string]handler) map[string]handler {
	all := map[string]handler{}
	for _, set := range sets {
		maps.Copy(all, set)
	}
	return all
}

// A replyError is the text of an error reply.
type replyError string

func (f replyError) Error() string { return string(f) }

const (
	errSyntax     replyError = "ERR syntax error"
	errInteger    replyError = "ERR value is not an integer or out of range"
	errFloat      replyError = "ERR value is not a valid float"
	errWrongType  replyError = "WRONGTYPE Operation against a key holding the wrong kind of value"
	errNoSuchKey  replyError = "ERR no such key"
	errOverflow   replyError = "ERR increment or decrement would overflow"
	errNaN        replyError = "ERR increment would produce NaN or Infinity"
	errTooLong    replyError = "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
	errPositive   replyError = "ERR value is out of range, must be positive"
	errOutOfRange replyError = "ERR value is out of range"
)

// A cmd is one execution of a command.
type cmd struct {
	*Engine
	Result
	name  string
	args  []string // args[0] is the name as the client has spelled it
	proto resp.Protocol
	now   int64 // Unix time in ms
	out   []byte

	interruptible bool // true while the handler runs; only then may checkClosed abort the command with a panic
	noTouch       bool
}

func (c *cmd) errArity() error {
	return replyError("ERR wrong number of arguments for '" + c.name + "' command")
}

// argIs reports whether argument i equals the given word, ignoring case.
func (c *cmd) argIs(i int, word string) bool {
	return len(c.args[i]) == len(word) && strings.EqualFold(c.args[i], word)
}

// argsAfter returns the number of arguments after the argument with the index `i`.
func (c *cmd) argsAfter(i int) int { return len(c.args) - i - 1 }

// int parses the argument with the index `i` as an integer.
func (c *cmd) int(i int) (int64, error) {
	n, ok := decimal.Parse(c.args[i])
	if !ok {
		return 0, errInteger
	}
	return n, nil
}

// ints parses the arguments i and i+1 as integers.
func (c *cmd) ints(i int) (first, second int64, err error) {
	if first, err = c.int(i); err != nil {
		return 0, 0, err
	}
	second, err = c.int(i + 1)
	return first, second, err
}

// intFrom parses argument i as an integer. It returns the given error if the argument is not an integer or is less
// than `low`.
func (c *cmd) intFrom(i int, low int64, invalid replyError) (int64, error) {
	n, ok := decimal.Parse(c.args[i])
	if !ok || n < low {
		return 0, invalid
	}
	return n, nil
}

// signed parses argument i as an integer. It rejects math.MinInt64, so that the result can be negated without
// overflow.
func (c *cmd) signed(i int) (int64, error) {
	n, err := c.int(i)
	if err == nil && n == math.MinInt64 {
		return 0, errOutOfRange + ", value must between -9223372036854775807 and 9223372036854775807"
	}
	return n, err
}

// float parses argument i as a float. It returns the given error if parsing fails.
func (c *cmd) float(i int, invalid replyError) (float64, error) {
	f, ok := parseFloat(c.args[i])
	if !ok {
		return 0, invalid
	}
	return f, nil
}

func (c *cmd) ok() error {
	c.out = resp.AppendSimple(c.out, "OK")
	return nil
}

func (c *cmd) number(n int64) error {
	c.out = resp.AppendInt(c.out, n)
	return nil
}

func (c *cmd) count(n int) error { return c.number(int64(n)) }

func (c *cmd) bulk(text string) error {
	addBulk(c, text)
	return nil
}

func (c *cmd) double(f float64) error { return c.doubleText(c.scoreText(f)) }

func (c *cmd) null() error {
	c.out = c.proto.AppendNull(c.out)
	return nil
}

// orNull returns err if err is not nil. Otherwise it replies with null.
func (c *cmd) orNull(err error) error {
	if err != nil {
		return err
	}
	return c.null()
}

func (c *cmd) nullArray() error {
	c.out = c.proto.AppendNullArray(c.out)
	return nil
}

func (c *cmd) array(n int) { c.out = resp.AppendArray(c.out, n) }

// bulkArray replies with an array of bulk strings.
func (c *cmd) bulkArray(texts []string) error {
	c.array(len(texts))
	for _, text := range texts {
		addBulk(c, text)
	}
	return nil
}

// set replies with a set of bulk strings.
func (c *cmd) set(texts []string) error {
	c.out = c.proto.AppendSet(c.out, len(texts))
	for _, text := range texts {
		addBulk(c, text)
	}
	return nil
}

func (c *cmd) bool(b bool) error { return c.count(choose(b, 1, 0)) }

// pairs appends the header of a map reply with n key-value pairs.
func (c *cmd) pairs(n int) { c.out = c.proto.AppendMap(c.out, n) }

// label appends a key to a map reply. It returns c so that the caller can chain a call that appends the
// value.
func (c *cmd) label(name string) *cmd {
	c.out = resp.AppendBulk(c.out, name)
	return c
}

func (c *cmd) errSubcommand() error {
	return replyError("ERR unknown subcommand or wrong number of arguments for '" + c.args[1] + "'. Try " + strings.ToUpper(c.args[0]) + " HELP.")
}

// intAtLeast parses argument i as an integer. It returns the error tooLow if the number is less than `low`. Malformed
// input gets the standard "not an integer" error.
func (c *cmd) intAtLeast(i int, low int64, tooLow replyError) (int64, error) {
	n, err := c.int(i)
	if err == nil && n < low {
		return 0, tooLow
	}
	return n, err
}

func (c *cmd) doubleText(text string) error {
	if c.proto != resp.RESP3 {
		return c.bulk(text)
	}
	c.out = append(c.out, string(resp.Double)+text+"\r\n"...)
	return nil
}

// addBulk appends a bulk string to the reply. It does nothing if the reply already exceeds Limits.ReplyBytes; Exec
// then replaces the reply with an error.
//
// The limit is needed because a short request can ask for the same large value many times, which would produce a huge
// reply.
func addBulk[T string | []byte](c *cmd, text T) {
	if !c.isOverfull() {
		c.out = resp.AppendBulk(c.out, text)
	}
}

func (c *cmd) isOverfull() bool { return len(c.out) > c.Limits.ReplyBytes }

// lower converts an option name to lower case. Like Redis, it never turns a non-ASCII letter into an ASCII letter.
// strings.ToLower alone would, for example, turn the Kelvin sign into "k".
func lower(word string) string {
	folded := strings.ToLower(word)
	return choose(len(folded) == len(word), folded, word)
}
