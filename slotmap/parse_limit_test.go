package slotmap

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParseRefusesEndlessRepetitionsOfANode(t *testing.T) {
	var replica any = []any{"127.0.0.1", int64(7001), "b"}
	entry := []any{int64(0), int64(16383), []any{"127.0.0.1", int64(7000), "a"}}
	_, err := Parse([]any{append(entry, slices.Repeat([]any{replica}, maxListings)...)}, "127.0.0.1:7000")
	require.ErrorIs(t, err, ErrBadReply)
	require.ErrorContains(t, err, "listed more than")
}
