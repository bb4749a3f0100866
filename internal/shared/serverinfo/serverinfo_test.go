package serverinfo_test

import (
	"maps"
	"strings"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/serverinfo"
)

var replies = map[string]map[string]string{
	"":                                    {},
	"-NOPERM no permissions\r\n":          {},
	"# Server\r\nrun_id:a\r\n\r\nos:\r\n": {"run_id": "a", "os": ""},
	"role:slave\nmaster_host:fd00::1":     {"role": "slave", "master_host": "fd00::1"},
	"$13\r\nrole:master\r\n\r\n":          {"role": "master"},
	"old_role:master\r\nrole:slave\r\n":   {"old_role": "master", "role": "slave"},
}

func TestFieldsOfAReply(t *testing.T) {
	for reply, want := range replies {
		require.Equal(t, want, maps.Collect(serverinfo.All(reply)), "%q", reply)
		for _, name := range []string{"role", "run_id", "master_host", "os"} {
			require.Equal(t, want[name], serverinfo.Field(reply, name), "%s in %q", name, reply)
		}
	}
}

func TestIntIsZeroWithoutANumber(t *testing.T) {
	const reply = "=48\r\ntxt:# Replication\r\ndown:-1\r\noffset:7\r\nrole:slave\r\n"
	for name, want := range map[string]int64{"down": -1, "offset": 7, "role": 0, "missing": 0} {
		require.Equal(t, want, serverinfo.Int(reply, name), name)
	}
}

func TestFieldDoesNotKeepTheReplyInMemory(t *testing.T) {
	const reply = "run_id:abc"
	require.NotSame(t, unsafe.StringData(reply[len("run_id:"):]), unsafe.StringData(serverinfo.Field(reply, "run_id")))
}

func TestPartsOfAValue(t *testing.T) {
	require.Equal(t, map[string]string{"keys": "1", "options": "[a=b]", "flag": ""}, serverinfo.Parts("keys=1,options=[a=b],flag"))
}

func FuzzFieldFindsWhatAllReturns(f *testing.F) {
	for reply := range replies {
		f.Add(reply)
	}
	f.Fuzz(func(t *testing.T, reply string) {
		seen := make(map[string]bool)
		for name, value := range serverinfo.All(reply) {
			require.Contains(t, reply, name+":"+value)
			require.NotContains(t, name+value, "\n")
			if !seen[name] {
				require.Equal(t, strings.TrimSpace(value), serverinfo.Field(reply, name))
			}
			seen[name] = true
		}
	})
}
