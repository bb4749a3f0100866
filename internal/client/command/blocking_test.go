package command

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBlockTimeout(t *testing.T) {
	const forever = 0
	for _, test := range []struct {
		args   []any
		want   time.Duration
		blocks bool
	}{
		{fields("get k"), 0, false},
		{fields("blpop a b 0"), forever, true},
		{fields("BLPOP a 1.5"), 1500 * time.Millisecond, true},
		{[]any{"brpop", "a", 2}, 2 * time.Second, true},
		{[]any{"brpop", "a", 0.25}, 250 * time.Millisecond, true},
		{fields("blmove a b LEFT RIGHT 3"), 3 * time.Second, true},
		{fields("blmovem a b LEFT RIGHT 3 COUNT 2"), 3 * time.Second, true},
		{fields("bzmove a b MIN 3 COUNT 2"), 3 * time.Second, true},
		{fields("brpoplpush a b 4"), 4 * time.Second, true},
		{fields("bzpopmin a 5"), 5 * time.Second, true},
		{fields("bzpopmax a 0.0000000001"), 1, true}, // rounded up, because 0 would mean that there is no limit
		{fields("blmpop 6 1 a LEFT"), 6 * time.Second, true},
		{fields("bzmpop 7 1 a MIN"), 7 * time.Second, true},
		{fields("xread STREAMS a 0"), 0, false},
		{fields("xread BLOCK 0 STREAMS a $"), forever, true},
		{fields("xread COUNT 1 block 8 STREAMS block $"), 8 * time.Millisecond, true},
		{fields("xread STREAMS block 9"), 0, false},
		{fields("xreadgroup GROUP block 9 STREAMS a >"), 0, false},
		{fields("xreadgroup GROUP g c NOACK BLOCK 9 STREAMS a >"), 9 * time.Millisecond, true},
		{fields("ts.read block block"), 0, false},
		{fields("ts.read k - BLOCK 10 1"), 10 * time.Millisecond, true},
		{fields("wait 1 11"), 11 * time.Millisecond, true},
		{fields("waitaof 1 0 12"), 12 * time.Millisecond, true},
		{fields("migrate h 1 k 0 13"), 13 * time.Millisecond, true},
		{fields("migrate h 1 k 0 0"), time.Second, true},
		{fields("blpop a soon"), 0, false},
		{fields("blpop a -1"), 0, false},
		{fields("blpop a nan"), 0, false},
		{fields("blpop a 1e300"), forever, true},
		{fields("blpop a inf"), forever, true},
		{fields("blpop"), 0, false},
		{fields("wait 1"), 0, false},
	} {
		c, ok := LookupArgs(test.args)
		require.True(t, ok)
		d, blocks := c.BlockTimeout(test.args)
		require.Equal(t, test.blocks, blocks, "%v", test.args)
		require.Equal(t, test.want, d, "%v", test.args)
	}
}

func TestWithBlockTimeoutChangesOnlyACopy(t *testing.T) {
	for _, line := range []string{"blpop a b 10", "blmpop 10 1 a left", "xread count 1 block 10000 streams s 0"} {
		args := fields(line)
		c, _ := LookupArgs(args)
		for left, want := range map[time.Duration]time.Duration{1500*time.Millisecond + 7: 1501 * time.Millisecond, 0: minBlock, -time.Hour: minBlock} {
			d, _ := c.BlockTimeout(c.WithBlockTimeout(args, left))
			require.Equal(t, want, d, line)
		}
		require.Equal(t, fields(line), args)
	}
}
