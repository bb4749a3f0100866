package engine

import (
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/collection"
)

// An entry is what the engine stores for a key.
type entry struct {
	value    any   // *str, *list, *hash, *set, *sortedSet or *stream.Stream
	deadline int64 // Unix time in ms; 0 means that the key does not expire
	usage    Usage
	size     int64 // estimated memory usage in bytes; see Engine.Size
}

type (
	list      = collection.List
	hash      = collection.Table[field]
	set       = collection.Table[struct{}]
	sortedSet = collection.SortedSet
	member    = collection.Member
)

// A str is the value of a string key.
type str struct {
	bytes   []byte
	edited  bool // the string was modified in place, so OBJECT ENCODING reports "raw"
	isFloat bool // the string was written by INCRBYFLOAT, so OBJECT ENCODING never reports "int"
}

// Len returns the length in bytes.
func (s *str) Len() int { return len(s.bytes) }

// A field is the value of one field of a hash.
type field struct {
	text     string
	deadline int64 // Unix time in ms; 0 means that the field does not expire
}

// These are the classes of keyspace events.
const (
	GenericEvent = 'g'
	StringEvent  = '$'
	NewKeyEvent  = 'n'
	ExpiredEvent = 'x'
	listEvent    = 'l'
	setEvent     = 's'
	hashEvent    = 'h'
	zsetEvent    = 'z'
	streamEvent  = 't'
)

func (e *Engine) exists(key string) bool { return e.entries[key] != nil }

// deadline returns the expiry time of a key as a Unix time in ms, or 0.
func (e *Engine) deadline(key string) int64 {
	if found := e.entries[key]; found != nil {
		return found.deadline
	}
	return 0
}

// peek returns the value of a key, or nil. It does not update the key's LRU and LFU data.
func (e *Engine) peek(key string) any {
	if found := e.entries[key]; found != nil {
		return found.value
	}
	return nil
}

// use returns the value of a key, or nil. Unlike peek, it counts as an access for LRU and LFU.
func (c *cmd) use(key string) any {
	found := c.entries[key]
	if found == nil {
		return nil
	}
	if !c.noTouch {
		found.usage = Usage{c.now, found.usage.Count + 1}
	}
	return found.value
}

// lookup returns the value of a key, or nil if the key is missing. A value of another type is an error.
func lookup[T any](c *cmd, key string) (*T, error) {
	value := c.use(key)
	typed, ok := value.(*T)
	if value != nil && !ok {
		return nil, errWrongType
	}
	return typed, nil
}

// on returns a handler for a command whose first argument is a key. The handler looks up the key's
// value and passes the value to the function `run`.
func on[T any](run func(c *cmd, value *T) error) handler {
	return func(c *cmd) error {
		value, err := lookup[T](c, c.args[1])
		if err != nil {
			return err
		}
		return run(c, value)
	}
}

// store sets the value of a key, and keeps its expiry time.
func (c *cmd) store(key string, value any) *entry {
	found := c.entries[key]
	if found == nil {
		found = &entry{}
		// Copy the key. All arguments of the command share one allocation, so storing the original key would keep all
		// arguments in memory.
		c.entries[strings.Clone(key)] = found
		c.notify(NewKeyEvent, "new", key)
	}
	found.value, found.usage.At = value, c.now
	return found
}

// storeResult stores the result of a command such as SUNIONSTORE under the given key, replacing the old value. It
// replies with the number of elements in the result.
func (c *cmd) storeResult(key string, value interface{ Len() int }, class byte, event string) error {
	if value.Len() == 0 {
		c.del(key)
		return c.count(0)
	}
	c.store(key, value).deadline = 0
	c.changed(class, event, key)
	return c.count(value.Len())
}

// del removes a key and reports whether it existed.
func (c *cmd) del(key string) bool {
	existed := c.Delete(key)
	if existed {
		c.changed(GenericEvent, "del", key)
	}
	return existed
}

func (c *cmd) notify(class byte, event, key string) {
	c.Events = append(c.Events, Event{class, event, key})
}

// changed marks key as modified and records a keyspace event for it.
func (c *cmd) changed(class byte, event, key string) {
	c.notify(class, event, key)
	if n := len(c.Changed); n == 0 || c.Changed[n-1] != key {
		c.Changed = append(c.Changed, key)
	}
}

// shrunk must be called instead of cmd.changed after a command has removed elements from a key. It calls cmd.changed,
// and deletes the key if no element is left.
func (c *cmd) shrunk(class byte, event, key string) {
	c.changed(class, event, key)
	if c.peek(key).(interface{ Len() int }).Len() == 0 {
		c.del(key)
	}
}

// removeEach calls the given function for each argument after the key. It replies with the number of calls that
// removed something.
func (c *cmd) removeEach(class byte, remove func(name string) bool) error {
	removed := countFunc(c.args[2:], remove)
	if removed > 0 {
		c.shrunk(class, c.name, c.args[1])
	}
	return c.count(removed)
}

func countFunc[T any](items []T, counts func(T) bool) (n int) {
	for _, item := range items {
		if counts(item) {
			n++
		}
	}
	return n
}

// replicate records a command that replicas run in place of the current command. If a handler changes a key
// without calling replicate, the current command is replicated verbatim.
func (c *cmd) replicate(args ...string) { c.Effects = append(c.Effects, args) }

func itoa(n int64) string { return strconv.FormatInt(n, 10) }
