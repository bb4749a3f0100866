//go:build integration

package refnode

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// line splits a command at its spaces and runs it.
func (p *rawConn) line(command string) string {
	p.t.Helper()
	return p.do(strings.Fields(command)...)
}

func testMonitor(t *testing.T, s server) {
	monitor, p := s.dial(t), s.dial(t)
	require.Equal(t, "+OK\r\n", monitor.line("MONITOR"))
	p.do("ECHO", "a\"\n\xff")
	p.line("CONFIG GET port")
	p.line("AUTH user secret")
	p.line("EVAL redis.call('publish',1,2) 0")
	for _, want := range []string{`] "ECHO" "a\"\n\xff"`, `] "AUTH" "(redacted)" "(redacted)"`, `] "EVAL" "redis.call('publish',1,2)" "0"`, `lua] "publish" "1" "2"`} {
		require.Regexp(t, `^\+\d+\.\d{6} \[0 \S*`+regexp.QuoteMeta(want)+"\r\n$", monitor.receive())
	}
	require.Equal(t, "+RESET\r\n", monitor.line("RESET"))
}

func testSlowlog(t *testing.T, s server) {
	p := s.dial(t)
	p.line("CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 2 latency-monitor-threshold 1")
	defer p.line("CONFIG SET slowlog-log-slower-than 10000 slowlog-max-len 128 latency-monitor-threshold 0")
	p.line("DEBUG SLEEP 0.005")
	p.do("ECHO", strings.Repeat("x", 130))
	p.line("AUTH secret")
	require.Regexp(t, `(?s)^\*2\r\n\*6\r\n.*AUTH.*\(redacted\).*ECHO.*\nx{128}\.\.\. \(2 more bytes\)`, p.line("SLOWLOG GET"))
	require.Contains(t, p.line("LATENCY LATEST"), bulk("command"))
	require.Regexp(t, `^\*\d+\r\n\*2\r\n:\d{10}\r\n:[1-9]`, p.line("LATENCY HISTORY command"))
	require.Regexp(t, `(?s)^\*2\r\n\$4\r\necho.*calls.*histogram_usec`, p.line("LATENCY HISTOGRAM echo"))
}

func testACLLog(t *testing.T, s server) {
	admin, p := s.dial(t), s.dial(t)
	admin.line("ACL LOG RESET")
	admin.line("ACL SETUSER logged on >pw +get ~a")
	defer admin.line("ACL DELUSER logged")
	for _, command := range []string{"AUTH logged wrong", "AUTH logged pw", "GET b", "SET a 1", "GET b"} {
		p.line(command)
	}
	log := regexp.MustCompile(`\r\n(\$\d+\r\n)?`).ReplaceAllString(admin.line("ACL LOG"), " ")
	require.Regexp(t, `^\*3 \*14 count :2 reason key context toplevel object b username logged age-seconds .*`+
		`count :1 reason command context toplevel object set .*reason auth context toplevel object AUTH username logged`, log)
}

func testBlockedGroupReader(t *testing.T, s server) {
	p, reader := s.dial(t), s.dial(t)
	for command, want := range map[string]string{
		"DEL jobs":              "-UNBLOCKED the stream key no longer exists\r\n",
		"SET jobs text":         "-UNBLOCKED the stream key no longer exists\r\n",
		"XGROUP DESTROY jobs g": "-NOGROUP the consumer group this client was blocked on no longer exists\r\n",
	} {
		p.line("XGROUP CREATE jobs g $ MKSTREAM")
		reader.send(strings.Fields("XREADGROUP GROUP g c BLOCK 0 STREAMS jobs >")...)
		require.Eventually(t, func() bool { return regexp.MustCompile(`flags=b .*cmd=xreadgroup`).MatchString(p.line("CLIENT LIST")) }, time.Minute, time.Millisecond)
		p.line(command)
		require.Equal(t, want, reader.receive(), command)
		p.line("DEL jobs")
	}
}

func testExpiredEvent(t *testing.T, s server) {
	p, subscriber := s.dial(t), s.dial(t)
	p.line("CONFIG SET notify-keyspace-events Kxm")
	defer p.do("CONFIG", "SET", "notify-keyspace-events", "")
	subscriber.line("SUBSCRIBE __keyspace@0__:brief")
	p.line("SET brief v PX 5")
	require.Contains(t, subscriber.receive(), bulk("expired"))
	p.line("GET brief")
	require.Contains(t, subscriber.receive(), bulk("keymiss"))
	subscriber.line("RESET")
}
