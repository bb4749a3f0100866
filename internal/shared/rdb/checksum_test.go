package rdb

import (
	"hash/crc64"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChecksumIsThatOfPackageCRC64WhereverTheInputIsCut(t *testing.T) {
	input := make([]byte, 100)
	_, _ = rand.NewChaCha8([32]byte{}).Read(input)
	want := ^crc64.Update(^uint64(0), &jones()[0], input)
	for cut := range input {
		require.Equal(t, want, extendChecksum(checksum(input[:cut]), input[cut:]), cut)
	}
}
