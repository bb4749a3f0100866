//go:build integration

package harness

import (
	"fmt"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
)

// KeyIn returns a key in the given slot.
func KeyIn(slot uint16, name string) string { return "{" + hashtag.ForSlot(slot) + "}" + name }

// KeyOn returns a key served by master i in a cluster of three masters. All keys for the same i are in one
// slot.
func KeyOn(i int, name string) string { return KeyIn(SlotOn(i), name) }

// SlotOn returns a slot that master i serves in a cluster of three masters. All keys from KeyOn(i, name) are in this
// slot.
func SlotOn(i int) uint16 { return uint16(i * 6000) }

// Value returns the value of a key on the node that serves it, or "" if the key does not exist.
func (c *Cluster) Value(key string) string {
	c.T.Helper()
	var got any
	var err error
	read := func() (byOwner bool) {
		addr, unknown := c.Owner(c.Context(), hashtag.Slot(key))
		require.NoError(c.T, unknown)
		got, err = c.Do(c.Context(), addr, "get", key)
		return !redis.HasErrorPrefix(err, "MOVED")
	}
	if !read() { // shortly after a failover, the nodes may disagree about the owner of the slot
		c.Eventually("the owner of "+key+" is known", read)
	}
	if err == redis.Nil {
		return ""
	}
	require.NoError(c.T, err)
	return fmt.Sprint(got)
}
