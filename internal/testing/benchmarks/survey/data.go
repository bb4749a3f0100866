package main

import (
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

const (
	// The data of a cell has at most so many keys and bytes, unless one call needs more. Writing more would take longer than the race.
	maxKeys  = 10_000
	maxBytes = 16 * megabyte

	// markLength is the length of the start of a value, which tells it from all others.
	markLength = 16
)

// makeKeys makes n keys, and a different value for each. It stores nothing.
func (c *contest) makeKeys(n int) {
	c.keys, c.values = make([]string, n), make([]string, n)
	padding := strings.Repeat("v", c.bytes)
	for k := range n {
		c.keys[k] = "key:" + strconv.Itoa(k)
		c.values[k] = c.keys[k] + padding[len(c.keys[k]):]
	}
}

// usualKeys returns how many keys let each caller make a few calls before it repeats one.
func (c *contest) usualKeys() int {
	return max(c.count, min(max(32, 4*c.callers*c.count), maxKeys, maxBytes/c.bytes))
}

// suppliedKeys is usualKeys for a job in which a lap can use each key only once. It sets the supply.
func (c *contest) suppliedKeys() int {
	c.supply = max(1, min(maxKeys, maxBytes/c.bytes, 500*c.callers*c.count)/(c.callers*c.count))
	return c.supply * c.callers * c.count
}

// isValue reports whether v is the value of key k. It compares only the length and the start: comparing a large value
// would take longer than a hit in a cache.
func (c *contest) isValue(k int, v string) bool {
	return len(v) == len(c.values[k]) && v[:markLength] == c.values[k][:markLength]
}

// window returns the keys of call i, which are c.keys[first:first+c.count].
func (c *contest) window(i int) (first int, keys []string) {
	first = i * c.count % (len(c.keys) - c.count + 1)
	return first, c.keys[first : first+c.count]
}

// forEachKey runs the commands that `queue` adds for each key. They are not delayed, and are no part of a lap.
func (c *contest) forEachKey(queue func(p redis.Pipeliner, k int)) {
	p := c.site.admin.Pipeline()
	for k := range c.keys {
		queue(p, k)
		if p.Len() >= maxKeys || k == len(c.keys)-1 {
			must1(p.Exec(c.ctx))
		}
	}
	c.site.awaitReplicas(c.ctx)
}

// storeValues sets each key to its value.
func (c *contest) storeValues() {
	c.forEachKey(func(p redis.Pipeliner, k int) { p.Set(c.ctx, c.keys[k], c.values[k], 0) })
}

// storeStrings makes the usual keys, and stores them.
func (c *contest) storeStrings() {
	c.makeKeys(c.usualKeys())
	c.storeValues()
}

// expectWrites makes the usual keys for a job that writes them. A reply does not prove a write. So the first and the last
// key of the first call are deleted before each lap, and must satisfy isStored afterwards.
func (c *contest) expectWrites(isStored func(k int) bool) {
	c.makeKeys(c.usualKeys())
	probes := []int{0, c.count - 1}
	c.before = func() {
		for _, k := range probes {
			must(c.site.admin.Del(c.ctx, c.keys[k]).Err())
		}
	}
	c.after = func(int) {
		for _, k := range probes {
			expect(isStored(k), "%s was not written correctly", c.keys[k])
		}
	}
}

func (c *contest) hasValue(k int) bool {
	return c.site.admin.Get(c.ctx, c.keys[k]).Val() == c.values[k]
}

func (c *contest) expires(k int) bool { return c.site.admin.TTL(c.ctx, c.keys[k]).Val() > 0 }

// expectDeletions stores keys before each lap, and checks afterwards that each call has deleted its share.
func (c *contest) expectDeletions(keys int) {
	c.makeKeys(keys)
	c.before = c.storeValues
	c.after = func(calls int) { c.expectSize(keys - calls*c.count) }
}

func (c *contest) expectSize(want int) {
	got := c.site.size(c.ctx)
	expect(got == want, "the servers have %d keys instead of %d", got, want)
}

// A product is the value of the jobs with typed values.
type product struct {
	ID    int     `json:"id" redis:"id"`
	Name  string  `json:"name" redis:"name"`
	Price float64 `json:"price" redis:"price"`
	Text  string  `json:"text" redis:"text"`
}

// product returns the product with an ID, which can exceed the number of keys.
func (c *contest) product(id int) product {
	return product{ID: id, Name: "teapot", Price: 19.5, Text: c.values[id%len(c.values)]}
}

func (c *contest) isProduct(id int, p product) bool {
	return p.ID == id && p.Name == "teapot" && p.Price == 19.5 && c.isValue(id%len(c.values), p.Text)
}
