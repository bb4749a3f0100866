package node

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func helloOf(server, version string) []byte {
	return fmt.Appendf(nil, "%%3\r\n+server\r\n+%s\r\n+version\r\n+%s\r\n+id\r\n:1\r\n", server, version)
}

func TestInfoTellsValkeyFromRedis72(t *testing.T) {
	const redis, refused = "redis_version:7.2.11\r\n", "-NOPERM no INFO\r\n"
	valkey := func(version string) string {
		return "redis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:" + version
	}
	for _, c := range []struct {
		version, info string
		cuts, crashes bool
	}{
		{"7.2.11", redis, true, false},
		{"7.2.4", redis, true, false},
		{"7.2.9", valkey("7.2.9"), false, true},
		{"7.2.14", valkey("7.2.14"), false, true},
		{"7.2.15", valkey("7.2.15"), false, false},
		{"7.2.4", valkey("8.0.2"), true, false},
		{"7.2.4", valkey("8.1.3"), false, true},
		{"7.2.4", valkey("9.1.2"), false, false},
		{"7.2.14", refused, true, true},
		{"7.2.15", refused, true, false},
	} {
		hello := elementsOf(helloOf("redis", c.version))
		require.True(t, mayBeValkey(hello), c)
		bugs := bugsByInfo(hello, c.info)
		require.Equal(t, [2]bool{c.cuts, c.crashes}, [2]bool{bugs.CutsPiledReplies, bugs.CrashesAtPiledReplies}, c)
	}
	for _, version := range []string{"7.0.15", "7.2.8", "7.4.0", "8.0.5"} {
		require.False(t, mayBeValkey(elementsOf(helloOf("redis", version))), "%s needs no INFO", version)
	}
}

func TestCallsShareRecordsOnlyIfThatAvoidsAllBugs(t *testing.T) {
	for server, want := range map[[2]string]bool{
		{"redis", "7.0.15"}: true, {"redis", "8.0.2"}: true, {"valkey", "7.2.8"}: true,
		{"valkey", "8.0.0"}: false, {"valkey", "8.0.2"}: false, {"valkey", "9.1.0"}: false, {"other", "1.0.0"}: false,
	} {
		require.Equal(t, want, bugsOf(elementsOf(helloOf(server[0], server[1])), true).AllowsSharedRecords(), server)
	}
}

func TestManualNamesTheMendedValkeys(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/servers.md")
	require.NoError(t, err)
	require.Contains(t, string(page), mendedValkeys())
}

func TestBugsOfServersWithTLS(t *testing.T) {
	for name, c := range map[string]struct {
		hello []byte
		want  Bugs
	}{
		"Redis 6.2":       {helloOf("redis", "6.2.14"), Bugs{}},
		"Redis 7.0":       {helloOf("redis", "7.0.12"), Bugs{KeepsLineBreaks: true, CutsPiledReplies: true}},
		"Redis 8.8":       {helloOf("redis", "8.8.0"), Bugs{KeepsLineBreaks: true, CutsPiledReplies: true}},
		"Valkey 8.0.2":    {helloOf("valkey", "8.0.2"), Bugs{KeepsLineBreaks: true, CutsPiledReplies: true, CutsLongReplies: true}},
		"Valkey 8.0.3":    {helloOf("valkey", "8.0.3"), Bugs{KeepsLineBreaks: true, CrashesAtPiledReplies: true}},
		"Valkey 8.0.10":   {helloOf("valkey", "8.0.10"), Bugs{KeepsLineBreaks: true, CrashesAtPiledReplies: true}},
		"Valkey 8.0.11":   {helloOf("valkey", "8.0.11"), Bugs{KeepsLineBreaks: true}},
		"Valkey 9.0.5":    {helloOf("valkey", "9.0.5"), Bugs{CrashesAtPiledReplies: true}},
		"Valkey 9.0.6":    {helloOf("valkey", "9.0.6"), Bugs{}},
		"Valkey 9.2":      {helloOf("valkey", "9.2.0"), Bugs{}},
		"Redis 8.0.5":     {helloOf("redis", "8.0.5"), Bugs{KeepsLineBreaks: true, CutsPiledReplies: true}},
		"Valkey 8.1.9":    {helloOf("valkey", "8.1.9"), Bugs{KeepsLineBreaks: true, CrashesAtPiledReplies: true}},
		"Valkey 8.1.10":   {helloOf("valkey", "8.1.10"), Bugs{KeepsLineBreaks: true}},
		"Valkey 9.0.2":    {helloOf("valkey", "9.0.2"), Bugs{KeepsLineBreaks: true, CrashesAtPiledReplies: true}},
		"Valkey 9.0.3":    {helloOf("valkey", "9.0.3"), Bugs{CrashesAtPiledReplies: true}},
		"Valkey 9.1.1":    {helloOf("valkey", "9.1.1"), Bugs{CrashesAtPiledReplies: true}},
		"Valkey 9.1.2":    {helloOf("valkey", "9.1.2"), Bugs{}},
		"Valkey as Redis": {helloOf("redis", "7.2.4"), Bugs{KeepsLineBreaks: true, CutsPiledReplies: true, CrashesAtPiledReplies: true}},
		"Kvrocks":         {[]byte("%2\r\n+server\r\n+redis\r\n+version\r\n+4.0.0\r\n"), Bugs{KeepsLineBreaks: true, HidesForgery: true}},
		"unknown":         {nil, Bugs{KeepsLineBreaks: true, HidesForgery: true, CutsPiledReplies: true, CrashesAtPiledReplies: true}},
	} {
		require.Equal(t, c.want, bugsOf(elementsOf(c.hello), true), name)
		c.want.CutsPiledReplies, c.want.CutsLongReplies, c.want.CrashesAtPiledReplies = false, false, false
		require.Equal(t, c.want, bugsOf(elementsOf(c.hello), false), name)
	}
}
