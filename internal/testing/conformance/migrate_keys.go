//go:build integration

package conformance

import (
	"encoding/binary"
	"hash/crc64"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	busyKey    = "-BUSYKEY Target key name already exists."
	badPayload = "-ERR DUMP payload version or checksum are wrong"
)

// testMigrateKeys checks the command MIGRATE, which moves keys between nodes.
func testMigrateKeys(t *testing.T, c Cluster) {
	t.Run("keys move, and missing keys are not an error", withSlots(c, func(s *fixture) {
		w, target := s.dial(s.owner), s.dial(s.other)
		w.ok("SET "+s.k1+" v", "SET "+s.k2+" w")
		s.openSlot()
		w.do(s.migrate(s.other, "KEYS", s.k1, s.k3, s.k2)...).mustEqual("+OK")
		w.do("EXISTS", s.k1).mustEqual(s.ask())
		w.do("EXISTS", s.k2).mustEqual(s.ask())
		target.asking("MGET", s.k1, s.k2).mustEqual(array(bulks("v", "w")...))
		w.do(s.migrate(s.other, "KEYS", s.k1, s.k2)...).mustEqual("+NOKEY")
	}))

	t.Run("single key and default timeout", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.ok("SET " + s.k1 + " v")
		s.openSlot()
		host, port := hostPort(s, s.other)
		w.do("MIGRATE", host, port, s.k2, "0", "0").mustEqual("+NOKEY")
		w.do("MIGRATE", host, port, s.k1, "0", "0").mustEqual("+OK")
		s.dial(s.other).asking("GET", s.k1).mustEqual(bulk("v"))
	}))

	t.Run("existing keys need REPLACE", withSlots(c, func(s *fixture) {
		w, target := s.dial(s.owner), s.dial(s.other)
		w.ok("SET "+s.k1+" v", "SET "+s.k2+" v", "SET "+s.k3+" v")
		s.openSlot()
		target.asking("SET", s.k2, "old").mustEqual("+OK")
		w.do(s.migrate(s.other, "KEYS", s.k1, s.k2, s.k3)...).mustEqual("-ERR Target instance replied with error: " + busyKey[1:])
		w.do("GET", s.k1).mustEqual(s.ask())
		w.do("GET", s.k2).mustEqual(bulk("v"))
		w.do("GET", s.k3).mustEqual(s.ask())
		target.asking("MGET", s.k1, s.k2, s.k3).mustEqual(array(bulks("v", "old", "v")...))
		w.do(s.migrate(s.other, "REPLACE", "KEYS", s.k2)...).mustEqual("+OK")
		w.do("GET", s.k2).mustEqual(s.ask())
		target.asking("GET", s.k2).mustEqual(bulk("v"))
	}))

	t.Run("COPY keeps the original", withSlots(c, func(s *fixture) {
		w, target := s.dial(s.owner), s.dial(s.other)
		w.ok("SET " + s.k1 + " v")
		s.openSlot()
		w.do(s.migrate(s.other, "COPY", "KEYS", s.k1)...).mustEqual("+OK")
		w.ok("SET " + s.k1 + " w")
		target.asking("GET", s.k1).mustEqual(bulk("v"))
		w.do(s.migrate(s.other, "COPY", "REPLACE", "KEYS", s.k1)...).mustEqual("+OK")
		w.do("GET", s.k1).mustEqual(bulk("w"))
		target.asking("GET", s.k1).mustEqual(bulk("w"))
	}))

	t.Run("the time to live is kept", withSlots(c, func(s *fixture) {
		w, target := s.dial(s.owner), s.dial(s.other)
		w.ok("SET "+s.k1+" v PX 1000000", "SET "+s.k2+" v")
		s.openSlot()
		target.asking("SET", s.k2, "old", "PX", "1000000").mustEqual("+OK")
		w.do(s.migrate(s.other, "REPLACE", "KEYS", s.k1, s.k2)...).mustEqual("+OK")
		left := target.asking("PTTL", s.k1).integer()
		require.LessOrEqual(s.t, left, 1000000)
		require.Greater(s.t, left, 1000000-int(suiteTimeout.Milliseconds()))
		target.asking("PTTL", s.k2).mustEqual(":-1")
	}))

	t.Run("invalid arguments", withSlots(c, func(s *fixture) {
		const keyTwice = "-ERR When using MIGRATE KEYS option, the key argument must be set to the empty string"
		w := s.dial(s.owner)
		host, port := hostPort(s, s.other)
		w.do("MIGRATE", host, port, s.k1, "0", "1000", "NOSUCH").mustEqual("-ERR syntax error")
		w.do("MIGRATE", host, port, s.k1, "0", "1000", "KEYS", s.k2).mustEqual(keyTwice)
		w.do(s.migrate(s.other, "KEYS", s.k1, s.keyInSecond)...).mustEqual(crossSlot)
	}))

	t.Run("the target does not import the slot", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.ok("SET " + s.k1 + " v")
		w.do(s.migrate(s.other, "KEYS", s.k1)...).mustEqual("-ERR Target instance replied with error: " + s.moved(s.owner)[1:])
		w.do("GET", s.k1).mustEqual(bulk("v"))
	}))

	t.Run("the target cannot be reached", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		down := refusedAddr(s.t)
		w.ok("SET " + s.k1 + " v")
		w.do(s.migrate(down, "KEYS", s.k2)...).mustEqual("+NOKEY")
		w.do(s.migrate(down, "KEYS", s.k1)...).hasPrefix("-IOERR error or timeout ")
		w.do("GET", s.k1).mustEqual(bulk("v"))
	}))

	for name, v := range valueTypes {
		t.Run(name, withSlots(c, func(s *fixture) {
			named := func(args []string) []string { return slices.Insert(slices.Clone(args), 1, s.k1) }
			w, target := s.dial(s.owner), s.dial(s.other)
			w.do(named(v.write)...)
			w.do(named(v.read)...).mustEqual(v.want)
			if name == "a stream" && strings.Contains(w.do("DUMP", s.k1).text, "cannot be exported") {
				s.t.Skip("the nodes cannot dump streams")
			}
			s.openSlot()
			w.do(s.migrate(s.other, "KEYS", s.k1)...).mustEqual("+OK")
			target.asking(named(v.read)...).mustEqual(v.want)
		}))
	}
}

var repetitive = strings.Repeat("compressible ", 100)

// valueTypes has a test case for each Redis data type: a write command, a read command, and the expected reply to the
// read. The test inserts the key as the first argument of both commands.
var valueTypes = map[string]struct {
	write, read []string
	want        string
}{
	"a string":            {[]string{"SET", "\x00\r\n\xff"}, []string{"GET"}, bulk("\x00\r\n\xff")},
	"a number":            {[]string{"SET", "12345"}, []string{"GET"}, bulk("12345")},
	"a repetitive string": {[]string{"SET", repetitive}, []string{"GET"}, bulk(repetitive)},
	"a list":              {[]string{"RPUSH", "a", "1", ""}, []string{"LRANGE", "0", "-1"}, array(bulks("a", "1", "")...)},
	"a set of integers":   {[]string{"SADD", "1", "2"}, []string{"SMISMEMBER", "2", "1", "0"}, array(":1", ":1", ":0")},
	"a set":               {[]string{"SADD", "a", "b"}, []string{"SMISMEMBER", "b", "a", "c"}, array(":1", ":1", ":0")},
	"a hash":              {[]string{"HSET", "f", "v"}, []string{"HGETALL"}, array(bulks("f", "v")...)},
	"a sorted set":        {[]string{"ZADD", "1.5", "a", "-inf", "b"}, []string{"ZRANGE", "0", "-1", "WITHSCORES"}, array(bulks("b", "-inf", "a", "1.5")...)},
	"a stream":            {[]string{"XADD", "1-2", "f", "v"}, []string{"XRANGE", "-", "+"}, array(array(bulk("1-2"), array(bulks("f", "v")...)))},
	"a HyperLogLog":       {[]string{"PFADD", "a", "b", "c"}, []string{"PFCOUNT"}, ":3"},
}

// testDumpAndRestore checks the commands DUMP and RESTORE.
func testDumpAndRestore(t *testing.T, c Cluster) {
	t.Run("DUMP and RESTORE", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.do("DUMP", s.k1).mustEqual("$-1")
		payload := dump(s, "value")
		w.do("RESTORE", s.k1, "0", payload).mustEqual("+OK")
		w.do("RESTORE", s.k1, "0", payload).mustEqual(busyKey)
		w.ok("SET " + s.k1 + " other")
		w.do("RESTORE", s.k1, "1000000", payload, "REPLACE").mustEqual("+OK")
		w.do("GET", s.k1).mustEqual(bulk("value"))
		require.Positive(s.t, w.do("PTTL", s.k1).integer())
		w.do("RESTORE", s.k1, "0", payload, "REPLACE").mustEqual("+OK")
		w.do("PTTL", s.k1).mustEqual(":-1")
		w.do("RESTORE", s.k1, "33177117420000", payload, "REPLACE", "ABSTTL").mustEqual("+OK")
		w.do("PEXPIRETIME", s.k1).mustEqual(":33177117420000")
	}))

	t.Run("RESTORE rejects invalid payloads", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		w.do("RESTORE", s.k1, "-1", dumpPayload("\x00\x01v", 10)).mustEqual("-ERR Invalid TTL value, must be >= 0")
		w.do("RESTORE", s.k1, "0", "").mustEqual(badPayload)
		w.do("RESTORE", s.k1, "0", "\x00\x01v\x0a\x0012345678").mustEqual(badPayload)
		w.do("RESTORE", s.k1, "0", dumpPayload("\x00\x01v", 0xffff)).mustEqual(badPayload)
		w.do("RESTORE", s.k1, "0", dumpPayload("\x00\x3fv", 10)).mustEqual("-ERR Bad data format")
		w.do("EXISTS", s.k1).mustEqual(":0")
	}))

	t.Run("RESTORE accepts simple encodings", withSlots(c, func(s *fixture) {
		w := s.dial(s.owner)
		for _, v := range []struct {
			body string
			read []string
			want string
		}{
			{"\x00\x01v", []string{"GET", s.k1}, bulk("v")},
			{"\x00\xc0\xff", []string{"GET", s.k1}, bulk("-1")},
			{"\x00\xc1\x39\x30", []string{"GET", s.k1}, bulk("12345")},
			{"\x01\x02\x01a\x01b", []string{"LRANGE", s.k1, "0", "-1"}, array(bulks("a", "b")...)},
			{"\x02\x02\x01b\x01a", []string{"SMISMEMBER", s.k1, "b", "a", "c"}, array(":1", ":1", ":0")},
			{"\x04\x01\x01f\x01v", []string{"HGETALL", s.k1}, array(bulks("f", "v")...)},
			{"\x05\x01\x01m\x00\x00\x00\x00\x00\x00\xf8\x3f", []string{"ZRANGE", s.k1, "0", "-1", "WITHSCORES"}, array(bulks("m", "1.5")...)},
		} {
			w.do("RESTORE", s.k1, "0", dumpPayload(v.body, 6), "REPLACE").mustEqual("+OK")
			w.do(v.read...).mustEqual(v.want)
		}
	}))
}

// dumpPayload returns a payload for RESTORE: the encoded value, the version of the format, and a
// checksum.
func dumpPayload(body string, version uint16) string {
	p := binary.LittleEndian.AppendUint16([]byte(body), version)
	jones := crc64.MakeTable(0x95AC9329AC4BC9B5)
	return string(binary.LittleEndian.AppendUint64(p, ^crc64.Update(^uint64(0), jones, p)))
}

func hostPort(s *fixture, addr string) (host, port string) {
	s.t.Helper()
	host, port, err := net.SplitHostPort(addr)
	require.NoError(s.t, err)
	return host, port
}

// refusedAddr returns an address that refuses connections for the whole test. It is the local address of an open
// client socket, so no server can listen on it.
func refusedAddr(t *testing.T) string {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Close() })
	conn, err := net.Dial("tcp", server.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn.LocalAddr().String()
}
