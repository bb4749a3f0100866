package xxh3

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

// The hashes are the replies of Redis 8.8.0 to DIGEST, for the lengths at which the algorithm changes.
func TestSumIsTheDigestOfRedis(t *testing.T) {
	text := bytes.Repeat([]byte("abcdefghijklmnopqrstuvw"), 200)
	for length, want := range map[int]uint64{
		0: 0x2d06800538d394c2, 1: 0xe6c632b61e964e1f, 3: 0x78af5f94892f3950, 4: 0x6497a96f53a89890,
		8: 0x6f45a76842a96483, 9: 0xe0dde4fc174590a0, 16: 0x3d3ccac9af14d8a8, 17: 0xca7f3571df47cacf,
		97: 0x636f0fbe918772ae, 128: 0x0049ce86e6efcad5, 129: 0xc29a31796e9b6565, 240: 0x9d2acede5b65eddf,
		241: 0x541eba2a0d2c1a47, 1024: 0xd006ba063439e595, 1025: 0x40fba3fb3b456f13, 2500: 0x5840870419a70ca3,
	} {
		require.Equal(t, want, Sum(text[:length]), length)
	}
}
