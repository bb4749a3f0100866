//go:build integration

package refnode

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func requireInfo(t *testing.T, p *rawConn, lines ...string) {
	t.Helper()
	reply := p.do("INFO")
	for _, line := range lines {
		require.Contains(t, reply, "\r\n"+line+"\r\n")
	}
}

func TestInfoCountsTrafficAndRecentRates(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		const pings, requestSize = 159, len("*1\r\n$4\r\nPING\r\n") // an INFO request has the same size as a PING request
		p := s.dial(t)
		p.do("CONFIG", "RESETSTAT")
		for range pings {
			time.Sleep(10 * time.Millisecond)
			p.do("PING")
		}
		requireInfo(t, p, "instantaneous_ops_per_sec:100", "instantaneous_input_kbps:1.37", "total_reads_processed:160",
			fmt.Sprint("total_net_input_bytes:", (pings+1)*requestSize),
			fmt.Sprint("total_net_output_bytes:", len("+OK\r\n")+pings*len("+PONG\r\n")))
		time.Sleep(2 * time.Second)
		requireInfo(t, p, "instantaneous_ops_per_sec:0", "instantaneous_output_kbps:0.00", "total_commands_processed:161")
	})
}

func TestInfoMeasuresTheTimeAboveMaxmemory(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		p := s.dial(t)
		p.do("CONFIG", "SET", "maxmemory", "1")
		time.Sleep(time.Second)
		requireInfo(t, p, "total_eviction_exceeded_time:1000", "current_eviction_exceeded_time:1000")
		p.do("CONFIG", "SET", "maxmemory", "0")
		time.Sleep(time.Second)
		requireInfo(t, p, "total_eviction_exceeded_time:1000", "current_eviction_exceeded_time:0")
	})
}

func TestInfoReportsTimeoutsScriptsAndGoodReplicas(t *testing.T) {
	inBubble(t, func(t *testing.T, s server, _ *Node) {
		s.dial(t).send("BLPOP", "k", "0")
		s.dial(t).send("BLPOP", "k", "9")
		synctest.Wait()
		p := s.dial(t)
		p.do("SCRIPT", "LOAD", strings.Repeat(" ", 100))
		p.do("CONFIG", "SET", "min-replicas-to-write", "1")
		requireInfo(t, p, "blocked_clients:2", "clients_in_timeout_table:1", "used_memory_scripts:100", "min_slaves_good_slaves:0")
		p.do("SCRIPT", "FLUSH")
		requireInfo(t, p, "used_memory_scripts:0")
	})
}
