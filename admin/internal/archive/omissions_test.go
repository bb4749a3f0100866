package archive

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/hashtag"
)

func gapsWhere(empty func(slot uint16) bool) []uint16 {
	slots := slotset.Where(empty)
	return unlikelyGaps(slots, hashtag.Slots-len(slots))
}

func TestOnlyAMissingShardLeavesAnUnlikelyGap(t *testing.T) {
	for _, format := range []string{"%d", "k%d", "key:%d", "user:%06d:name", "{%x}cart", "%d:session", "%b"} {
		occupied := make([]bool, hashtag.Slots)
		for n, next := 0, 0; n <= 40000; n++ {
			if n == next {
				next += 1 + n/3
				assert.Empty(t, gapsWhere(func(slot uint16) bool { return !occupied[slot] }), "%d keys like %s", n, format)
				if n >= 200 {
					gaps := gapsWhere(func(slot uint16) bool { return !occupied[slot] || slot > 10922 })
					assert.GreaterOrEqual(t, len(gaps), 5461, "%d keys like %s", n, format)
				}
			}
			occupied[hashtag.Slot(fmt.Sprintf(format, n))] = true
		}
	}
}
