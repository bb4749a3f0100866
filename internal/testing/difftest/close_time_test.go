//go:build integration

package difftest

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// These inline requests create large values.
const (
	twoTexts  = "SETRANGE {k}a 4000 a\nSETRANGE {k}b 4000 b\n"
	largeText = "SETRANGE k 50000000 a\n"
	largeSet  = `EVAL "for i=1,1e6 do redis.call('sadd','k',i*7919%1000003) end" 0` + "\n"
)

// A workload keeps a node busy. Its clients send the requests and never read a reply.
type workload struct {
	prepare, requests string
	clients           int
}

var workloads = map[string]workload{
	"endless script":           {"", "EVAL 'while true do end' 0\n", 1},
	"script that catches all":  {"", "EVAL 'while true do pcall(function() while true do end end) end' 0\n", 1},
	"script with slow pattern": {"", `EVAL "return string.find(string.rep('a',1e4),'.-.-.-.-b')" 0` + "\n", 1},
	"script with large texts":  {"", `EVAL "local s=string.rep('a',2e7) while true do redis.sha1hex(s:upper()) end" 0` + "\n", 1},
	"script of slow commands":  {twoTexts, `EVAL "while true do redis.pcall('lcs','{k}a','{k}b') end" 0` + "\n", 1},
	"blocked clients":          {"", "BLPOP k 0\n", 500},
	"clients in WAIT":          {"", "WAIT 5 0\n", 100},
	"paused clients":           {"CLIENT PAUSE 100000 WRITE\n", "SET k v\n", 100},
	"stuck readers":            {largeText, "GET k\n", 4},
	"incomplete requests":      {"", "*2\r\n$3\r\nGET\r\n$100\r\n", 100},
	"slow pipelines":           {twoTexts, strings.Repeat("LCS {k}a {k}b\n", 100), 2},
	"slow transaction":         {twoTexts, "MULTI\n" + strings.Repeat("LCS {k}a {k}b\n", 200) + "EXEC\n", 1},
	"DEBUG SLEEP":              {"", "DEBUG SLEEP 100\n", 1},
	"DEBUG POPULATE":           {"", "DEBUG POPULATE 3000000\n", 1},
	"BITOP":                    {largeText, "BITOP XOR k" + strings.Repeat(" k", 100) + "\n", 1},
	"SORT":                     {largeSet, "SORT k STORE {k}sorted\n", 1},
	"SINTER":                   {largeSet, "SINTER" + strings.Repeat(" k", 200) + "\n", 1},
	"SUNION":                   {largeSet, "SUNION" + strings.Repeat(" k", 10) + "\n", 1},
	"ZUNIONSTORE":              {largeSet, "ZUNIONSTORE {k}z 5 k k k k k\n", 1},
}

// This test uses the real clock. It cannot use synctest, because virtual time does not advance while a command keeps
// the CPU busy.
func TestCloseTakesLessThanASecond(t *testing.T) {
	integration.RequireSoak(t) // measures real time, so the machine must be idle
	for name, w := range workloads {
		t.Run(name, func(t *testing.T) {
			took := max(w.timeToClose(t, false, 200*time.Millisecond), w.timeToClose(t, true, time.Second))
			t.Logf("Close took %v", took)
			require.Less(t, took, time.Second)
		})
	}
}

// timeToClose lets the workload run for the given time, and then measures Close.
func (w workload) timeToClose(t *testing.T, elect bool, runFor time.Duration) time.Duration {
	c := clustertest.Start(t, clustertest.Config{Masters: 1, Replicas: 1, Elect: elect})
	first := mustDial(t, c.Addrs()[0])
	require.NoError(t, first.send([]byte(w.prepare)))
	require.NoError(t, first.SetDeadline(time.Now().Add(time.Minute)))
	for range strings.Lines(w.prepare) {
		reply, err := first.receive()
		require.NoError(t, err)
		require.NotEqual(t, byte('-'), reply[0], "%s", reply)
	}
	for range w.clients {
		require.NoError(t, mustDial(t, c.Addrs()[0]).send([]byte(w.requests)))
	}
	time.Sleep(runFor)
	began := time.Now()
	require.NoError(t, c.Close())
	return time.Since(began)
}
