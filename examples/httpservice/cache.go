package main

import (
	"sync"
	"time"
)

const (
	maxCached = 1000 // maximum number of pages; each has at most maxBody bytes
	// maxAge limits how long a page stays in the cache. If the connection for invalidations fails, the cache may
	// be stale for up to maxAge.
	maxAge = time.Minute
)

// cache maps page names to their texts. It stores nothing until the instance has subscribed to invalidations and has
// called cache.reset. Without the subscription, the instance would not notice that a cached page has changed.
type cache struct {
	mu      sync.Mutex
	entries map[string]*cacheEntry // guarded by mu
}

// A cacheEntry holds the text of one page. The entry is reserved before the page is read from the cluster. If the page
// changes during the read, the entry is removed from the cache, so the outdated text is not stored.
type cacheEntry struct {
	text    string
	expires time.Time // zero while the entry is only reserved
}

// get returns the text of a page. If the page is not cached, get reserves an entry for it. The caller then reads
// the page and passes the entry to cache.fill.
func (c *cache) get(name string) (text string, reserved *cacheEntry, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := c.entries[name]
	switch {
	case entry != nil && entry.expires.IsZero():
		return "", entry, false // another request is reading the page; the caller reads it too, instead of waiting
	case entry != nil && time.Now().Before(entry.expires):
		return entry.text, nil, true
	}
	entry = &cacheEntry{}
	if c.entries != nil {
		for old := range c.entries {
			if len(c.entries) < maxCached {
				break
			}
			delete(c.entries, old)
		}
		c.entries[name] = entry
	}
	return "", entry, false
}

// fill stores the text, unless the page has changed since the entry was reserved.
func (c *cache) fill(name string, reserved *cacheEntry, text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries[name] == reserved {
		reserved.text, reserved.expires = text, time.Now().Add(maxAge)
	}
}

func (c *cache) remove(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.entries, name)
}

// reset removes all pages.
func (c *cache) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries = make(map[string]*cacheEntry)
}
