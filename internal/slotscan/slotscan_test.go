package slotscan

import (
	"context"
	"math"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
)

func TestSlotOfPattern(t *testing.T) {
	for pattern, tag := range map[string]string{
		"user:1":         "user:1",
		"{user:1}:*":     "user:1",
		"a{b}*":          "b",
		"a{b}{c*}":       "b",
		"{a*}b":          "",
		"*{a}":           "", // keys such as "{b}{a}" match too, and their hash tag is {b}
		"user:*":         "",
		"{}a*":           "",
		"{a*":            "",
		`{a\}b}*`:        "",
		"a?{b}":          "",
		"[ab]{c}":        "",
		"session:[0-9]*": "",
	} {
		slot, ok := SlotOfPattern(pattern)
		require.Equal(t, tag != "", ok, pattern)
		if ok {
			require.Equal(t, hashtag.Slot(tag), slot, pattern)
		}
	}
}

func TestPositionsCoverEachSlotOnce(t *testing.T) {
	seen := make(map[uint16]bool)
	for position := range End {
		slot := slotAt(position)
		require.Less(t, slot, uint16(hashtag.Slots))
		seen[slot] = true
	}
	require.Len(t, seen, hashtag.Slots)
}

// Callers of Scan may pass a huge COUNT. The Scanner must still read at most maxWindow slots at once.
func TestNumberOfKeysIsHuge(t *testing.T) {
	var s Scanner
	s.density.Store(1)
	require.Len(t, s.window(0, math.MaxInt), maxWindow)
}

func TestViewOfANode(t *testing.T) {
	cmd := newNodesCmd(context.Background())
	cmd.SetVal("a 10.0.0.1:1@2 master - 0 0 1 connected 0-99\n" +
		"b 10.0.0.2:1@2 myself,master - 0 0 2 connected 100-200 300 [150->-a] [7-<-a]\n")
	v, err := parseView(cmd)
	require.NoError(t, err)
	for slot, want := range map[uint16][3]bool{7: {false, false, true}, 50: {}, 150: {true, true, false}, 15: {}, 200: {true, false, false}, 300: {true, false, false}} {
		require.Equal(t, want, [3]bool{v.serves(slot), v.gives(slot), v.receives(slot)}, slot)
	}
	require.Equal(t, "a", v.receiver(150))
	_, err = parseView(redis.NewStringResult("", nil))
	require.Error(t, err)
}
