package rdb

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestEqualComparesValuesAndNotEncodings(t *testing.T) {
	hash := func(deadlines []int64, items ...string) []byte {
		return sealPayload(appendValkeyHash(nil, Value{Kind: Hash, Items: items, Deadlines: deadlines}), uint16(firstValkey))
	}
	of := func(kind Kind, items ...string) []byte { return AppendPayload(nil, Value{Kind: kind, Items: items}) }
	for name, c := range map[string]struct {
		a, b         []byte
		equal, known bool
	}{
		"order of a set":    {of(Set, "a", "b"), of(Set, "b", "a"), true, true},
		"order of a list":   {of(List, "a", "b"), of(List, "b", "a"), false, true},
		"type":              {of(List, "a"), of(Set, "a"), false, true},
		"value of a field":  {of(Hash, "a", "1"), of(Hash, "a", "2"), false, true},
		"an expired field":  {hash([]int64{0, 99}, "a", "1", "b", "2"), of(Hash, "a", "1"), true, true},
		"a missing field":   {hash([]int64{0, 100}, "a", "1", "b", "2"), of(Hash, "a", "1"), false, true},
		"a missing payload": {of(Set, "a"), nil, false, false},
	} {
		equal, known := Equal(c.a, c.b, 100)
		assert.Equal(t, []bool{c.equal, c.known}, []bool{equal, known}, name)
	}
}
