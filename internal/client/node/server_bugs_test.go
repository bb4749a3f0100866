package node

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBugsOfServersWithTLS(t *testing.T) {
	hello := func(server, version string) []byte {
		return fmt.Appendf(nil, "%%3\r\n+server\r\n+%s\r\n+version\r\n+%s\r\n+id\r\n:1\r\n", server, version)
	}
	for name, c := range map[string]struct {
		hello []byte
		want  Bugs
	}{
		"Redis 6.2":       {hello("redis", "6.2.14"), Bugs{}},
		"Redis 7.0":       {hello("redis", "7.0.12"), Bugs{KeepsLineBreaks: true, CutsPiledReplies: true}},
		"Redis 8.8":       {hello("redis", "8.8.0"), Bugs{KeepsLineBreaks: true, CutsPiledReplies: true}},
		"Valkey 8.0.2":    {hello("valkey", "8.0.2"), Bugs{KeepsLineBreaks: true, CutsPiledReplies: true}},
		"Valkey 8.0.3":    {hello("valkey", "8.0.3"), Bugs{KeepsLineBreaks: true, CrashesAtPiledReplies: true}},
		"Valkey 8.1.9":    {hello("valkey", "8.1.9"), Bugs{KeepsLineBreaks: true, CrashesAtPiledReplies: true}},
		"Valkey 8.1.10":   {hello("valkey", "8.1.10"), Bugs{KeepsLineBreaks: true}},
		"Valkey 9.0.2":    {hello("valkey", "9.0.2"), Bugs{KeepsLineBreaks: true, CrashesAtPiledReplies: true}},
		"Valkey 9.0.3":    {hello("valkey", "9.0.3"), Bugs{CrashesAtPiledReplies: true}},
		"Valkey 9.1.1":    {hello("valkey", "9.1.1"), Bugs{CrashesAtPiledReplies: true}},
		"Valkey 9.1.2":    {hello("valkey", "9.1.2"), Bugs{}},
		"Valkey as Redis": {hello("redis", "7.2.4"), Bugs{KeepsLineBreaks: true, CutsPiledReplies: true, CrashesAtPiledReplies: true}},
		"Kvrocks":         {[]byte("%2\r\n+server\r\n+redis\r\n+version\r\n+4.0.0\r\n"), Bugs{KeepsLineBreaks: true, HidesForgery: true}},
		"unknown":         {nil, Bugs{KeepsLineBreaks: true, HidesForgery: true, CutsPiledReplies: true, CrashesAtPiledReplies: true}},
	} {
		require.Equal(t, c.want, bugsOf(elementsOf(c.hello), true), name)
		c.want.CutsPiledReplies, c.want.CrashesAtPiledReplies = false, false
		require.Equal(t, c.want, bugsOf(elementsOf(c.hello), false), name)
	}
}
