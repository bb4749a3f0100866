package engine

import (
	"math"
	"slices"

	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

var stringCommands = map[string]handler{
	"get":    (*cmd).getString,
	"set":    (*cmd).setString,
	"setex":  func(c *cmd) error { return c.setFor(expiry{unit: 1000, relative: true}) },
	"psetex": func(c *cmd) error { return c.setFor(expiry{unit: 1, relative: true}) },
	"setnx":  (*cmd).setnx,
	"mset":   func(c *cmd) error { return c.mset(false) },
	"msetnx": func(c *cmd) error { return c.mset(true) },
	"getset": (*cmd).getset,
	"getdel": (*cmd).getdel,
	"getex":  (*cmd).getex,
	"mget":   (*cmd).mget,
	"msetex": (*cmd).msetex,
}

func (c *cmd) getString() error {
	text, found, err := c.str(c.args[1])
	if err != nil {
		return err
	}
	return c.bulkOrNull(text, found)
}

// setOptions are the options of SET, MSETEX or GETEX.
type setOptions struct {
	words     map[string]bool // the options in lower case
	condition condition       // its word is "" if there is none
	expiry    expiry
	at        int // index of the expiry time in the arguments, or 0 if there is none
}

// expiryWords are the options that set an expiry time.
var expiryWords = map[string]expiry{
	"ex": {unit: 1000, relative: true}, "px": {unit: 1, relative: true},
	"exat": {unit: 1000}, "pxat": {unit: 1},
}

// conflicts maps each option to the options that cannot be combined with it, such as NX to XX. An expiry option such
// as EX does not conflict with itself, because Redis allows it to appear twice.
var conflicts = map[string][]string{
	"nx":      {"xx"},
	"xx":      {"nx"},
	"get":     {},
	"keepttl": {"persist", "ex", "exat", "px", "pxat"},
	"persist": {"keepttl", "ex", "exat", "px", "pxat"},
	"ex":      {"keepttl", "persist", "exat", "px", "pxat"},
	"px":      {"keepttl", "persist", "ex", "exat", "pxat"},
	"exat":    {"keepttl", "persist", "ex", "px", "pxat"},
	"pxat":    {"keepttl", "persist", "ex", "exat", "px"},
}

// setOptions parses the options of SET or GETEX, starting at argument i. It always accepts the expiry options, such
// as EX. The caller lists the other options that the command allows.
func (c *cmd) setOptions(i int, allowed ...string) (*setOptions, error) {
	s := &setOptions{words: map[string]bool{}}
	for ; i < len(c.args); i++ {
		word := lower(c.args[i])
		expiry, expires := expiryWords[word]
		compares := c.name == "set" && c.argsAfter(i) > 0 && c.isCondition(word)
		known := compares || (expires && c.argsAfter(i) > 0) || slices.Contains(allowed, word)
		if !known || s.conflictsWith(word) || c.conflictsWithCondition(s, word) {
			return nil, errSyntax
		}
		s.words[word] = true
		if compares {
			i++
			s.condition = condition{word, c.args[i]}
		}
		if expires {
			i++
			s.expiry, s.at = expiry, i
		}
	}
	return s, nil
}

func (s *setOptions) conflictsWith(word string) bool {
	for _, other := range conflicts[word] {
		if s.words[other] {
			return true
		}
	}
	return false
}

// conflictsWithCondition reports whether the next option cannot follow the earlier ones, because of a condition. Redis
// is more lenient than Valkey: it accepts the same condition again, and NX or XX after a condition.
func (c *cmd) conflictsWithCondition(s *setOptions, word string) bool {
	earlier, lenient := s.condition.word, c.has(dialect.Conditions)
	if c.isCondition(word) {
		return s.words["nx"] || s.words["xx"] || (earlier != "" && (earlier != word || !lenient))
	}
	return (word == "nx" || word == "xx") && earlier != "" && !lenient
}

// newExpiry returns the new expiry time, or 0 if no option sets one.
func (c *cmd) newExpiry(s *setOptions) (int64, error) {
	if s.at == 0 {
		return 0, nil
	}
	return c.positiveExpiry(s.at, s.expiry)
}

// positiveExpiry parses argument i as an expiry time. The parameter e gives the format of the time. The number must be
// positive.
func (c *cmd) positiveExpiry(i int, e expiry) (int64, error) {
	n, err := c.int(i)
	if err != nil {
		return 0, err
	}
	at, ok := e.at(n, c.now)
	if n <= 0 || !ok {
		return 0, c.errExpiry()
	}
	return at, nil
}

func (c *cmd) setString() error {
	if len(c.args) == 3 {
		c.put(c.args[1], c.args[2], 0)
		return c.ok()
	}
	return c.setWithOptions()
}

func (c *cmd) setWithOptions() error {
	s, err := c.setOptions(3, "nx", "xx", "get", "keepttl")
	if err != nil {
		return err
	}
	at, err := c.newExpiry(s)
	if err != nil {
		return err
	}
	key := c.args[1]
	old, found, err := c.str(key)
	skips := s.words[choose(c.exists(key), "nx", "xx")]
	compares := !skips && s.condition.word != ""
	if err != nil && (s.words["get"] || compares) {
		return err
	}
	if compares {
		holds, err := s.condition.holds(old, found)
		if err != nil && !s.words["get"] {
			return err
		}
		skips = !holds
	}
	if !skips {
		c.putWithOptions(key, c.args[2], at, s)
	}
	if s.words["get"] {
		return c.bulkOrNull(old, found)
	}
	return choose(skips, c.null, c.ok)()
}

func (c *cmd) bulkOrNull(text []byte, found bool) error {
	if !found {
		return c.null()
	}
	addBulk(c, text)
	return nil
}

// setFor runs SETEX and PSETEX.
func (c *cmd) setFor(e expiry) error {
	at, err := c.positiveExpiry(2, e)
	if err != nil {
		return err
	}
	c.put(c.args[1], c.args[3], at)
	return c.ok()
}

func (c *cmd) setnx() error {
	if c.exists(c.args[1]) {
		return c.count(0)
	}
	c.put(c.args[1], c.args[2], 0)
	return c.count(1)
}

// mset runs MSET and MSETNX.
func (c *cmd) mset(onlyNew bool) error {
	if len(c.args)%2 == 0 {
		return c.errArity()
	}
	for i := 1; onlyNew && i < len(c.args); i += 2 {
		if c.exists(c.args[i]) {
			return c.count(0)
		}
	}
	for i := 1; i < len(c.args); i += 2 {
		c.put(c.args[i], c.args[i+1], 0)
	}
	if onlyNew {
		return c.count(1)
	}
	return c.ok()
}

func (c *cmd) msetex() error {
	errCount, errPairs := replyError("ERR invalid numkeys value"), replyError("ERR wrong number of key-value pairs")
	if c.has(dialect.ValkeyOptions) {
		errCount, errPairs = errCount+" or out of range", errSyntax
	}
	n, err := c.intFrom(1, 1, errCount)
	switch {
	case err != nil || n > math.MaxInt32:
		return errCount
	case 2*n > int64(c.argsAfter(1)):
		return errPairs
	}
	pairs := slices.Collect(slices.Chunk(c.args[2:][:2*n], 2))
	s, err := c.setOptions(2+2*len(pairs), "nx", "xx", "keepttl")
	if err != nil {
		return err
	}
	at, err := c.newExpiry(s)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(pairs, func(pair []string) bool { return s.words[choose(c.exists(pair[0]), "nx", "xx")] }) {
		return c.count(0)
	}
	for _, pair := range pairs {
		c.putWithOptions(pair[0], pair[1], at, s)
	}
	return c.count(1)
}

// putWithOptions is put, but honours KEEPTTL.
func (c *cmd) putWithOptions(key, text string, deadline int64, s *setOptions) {
	kept := c.deadline(key)
	c.put(key, text, deadline)
	if s.words["keepttl"] {
		c.entries[key].deadline = kept
	}
}

func (c *cmd) getset() error {
	old, found, err := c.str(c.args[1])
	if err != nil {
		return err
	}
	c.put(c.args[1], c.args[2], 0)
	return c.bulkOrNull(old, found)
}

func (c *cmd) getdel() error {
	text, found, err := c.str(c.args[1])
	if err != nil {
		return err
	}
	c.del(c.args[1])
	return c.bulkOrNull(text, found)
}

func (c *cmd) getex() error {
	s, err := c.setOptions(2, "persist")
	if err != nil {
		return err
	}
	text, found, err := c.str(c.args[1])
	if err != nil || !found {
		return c.orNull(err)
	}
	at, err := c.newExpiry(s)
	switch {
	case err != nil:
		return err
	case at != 0:
		c.expireAt(c.args[1], at)
	case s.words["persist"]:
		c.persist(c.args[1])
	}
	return c.bulkOrNull(text, true)
}

func (c *cmd) mget() error {
	c.array(len(c.args) - 1)
	for _, key := range c.args[1:] {
		text, found, _ := c.str(key) // a key of another type counts as missing
		_ = c.bulkOrNull(text, found)
	}
	return nil
}

// str returns the value of a string key. It does not copy the bytes.
func (c *cmd) str(key string) (text []byte, found bool, err error) {
	s, err := lookup[str](c, key)
	if s == nil {
		return nil, false, err
	}
	return s.bytes, true, nil
}

// put stores a string at key, replacing a value of any type. If deadline is 0, the key does not expire.
func (c *cmd) put(key, text string, deadline int64) {
	c.store(key, &str{bytes: []byte(text)}).deadline = deadline
	c.changed(StringEvent, "set", key)
	if deadline != 0 {
		c.notify(GenericEvent, "expire", key)
		c.replicate("set", key, text, "PXAT", itoa(deadline))
	}
}
