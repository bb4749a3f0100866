package routing

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func ExampleKeys() {
	args := []any{"zunionstore", "destination", 2, "a", "b", "weights", 1, 2}
	keys, err := Keys(args)
	fmt.Println(keys, err)

	_, err = Keys([]any{"zunionstore", "destination", 3, "a", "b"})
	fmt.Println(err)
	// Output:
	// [1 3 4] <nil>
	// malformed arguments of zunionstore: argument 2: more keys than arguments
}

func TestLookupShowsTheWholeEntry(t *testing.T) {
	c, ok := Lookup("SELECT")
	require.True(t, ok)
	require.Equal(t, "select", c.Name)
	require.Equal(t, 2, c.Arity)
	require.Equal(t, Keyless|Connection, c.Flags)
	require.Contains(t, c.Refusal(), "key prefixes")

	c, ok = Lookup("cluster|countkeysinslot")
	require.True(t, ok)
	require.Equal(t, 2, c.SlotArg)

	c, ok = Lookup("del")
	require.True(t, ok)
	require.Equal(t, MultiShard, c.Request)
	require.Equal(t, AggSum, c.Response)

	_, ok = Lookup("nonsense")
	require.False(t, ok)
}

// Every read has the flag Repeatable. Most reads also have the flag FromReplica, but not those that are only useful on
// a master, such as TOUCH.
func TestOpFlagsOfReads(t *testing.T) {
	for name, want := range map[string]OpFlags{"exists": Repeatable | FromReplica, "touch": Repeatable, "del": 0} {
		c, ok := Lookup(name)
		require.True(t, ok)
		require.Equal(t, want, c.OpFlags(), name)
	}
}
