package rdb_test

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/rdb"
)

func splitFile(file []byte) (f *rdb.FileReader, keys []rdb.FileKey, rest []byte, err error) {
	src := bufio.NewReader(bytes.NewReader(file))
	f = rdb.NewFileReader(src)
	for {
		key, err := f.Next()
		if err != nil {
			rest, _ = io.ReadAll(src)
			return f, keys, rest, err
		}
		keys = append(keys, key)
	}
}

// If the environment variable SLOTMESH_RECORD is set to a name, the test also stores the server's RDB file as
// testdata/files/<name>.rdb.
func TestFileReaderReturnsDumpsOfServer(t *testing.T) {
	s := startServer(t)
	long := strings.Repeat("x", 100)
	s.run(strings.ReplaceAll(`
		CONFIG SET maxmemory-policy allkeys-lfu
		SET 12 345 PXAT 99999999999999
		SET LONG LONG
		RPUSH list a 1 LONG
		SADD ints 1 2
		SADD set a
		SADD bigset LONG
		HSET hash a b
		HSET bighash a LONG
		HSET ttlhash a b c d
		HSET bigttlhash a LONG
		ZADD zset 1 a
		ZADD bigzset 1.5 LONG
		XADD stream 1-1 a b
		XGROUP CREATE stream group 0
		XREADGROUP GROUP group consumer STREAMS stream >`, "LONG", long))
	// Only newer servers know these commands.
	_, _ = s.try("HPEXPIREAT", "ttlhash", int64(9999999999999), "FIELDS", 1, "a")
	_, _ = s.try("HPEXPIREAT", "bigttlhash", int64(9999999999999), "FIELDS", 1, "a")
	_, _ = s.try("XADD", "stream", "IDMP", "producer", "id", "*", "a", "b")
	const library = "#!lua name=lib\nredis.register_function('f', function() return 1 end)"
	s.do("FUNCTION", "LOAD", library)
	s.do("SAVE")
	dir, err := s.c.Dir(s.c.Addrs()[0])
	require.NoError(t, err)
	file, err := os.ReadFile(filepath.Join(dir, "dump.rdb"))
	require.NoError(t, err)

	f, keys, _, err := splitFile(file)
	require.Equal(t, io.EOF, err)
	require.Equal(t, []string{library}, f.Libraries)
	require.Len(t, keys, 13)
	for _, key := range keys {
		dump := []byte(s.do("DUMP", key.Name).(string))
		rdb.LowerVersion(dump)
		require.Equal(t, dump, key.Payload, key.Name)
		require.Equal(t, max(0, s.do("PEXPIRETIME", key.Name).(int64)), key.ExpiresAt)
		s.do("RESTORE", "copy", 0, key.Payload, "REPLACE")
	}
	if name := os.Getenv("SLOTMESH_RECORD"); name != "" {
		require.NoError(t, os.WriteFile("testdata/files/"+name+".rdb", file, 0o644))
	}
}

func TestFileReaderReadsRecordedFilesAndNoticesAllDamage(t *testing.T) {
	paths, _ := filepath.Glob("testdata/files/*.rdb")
	require.NotEmpty(t, paths)
	for _, path := range paths {
		file, err := os.ReadFile(path)
		require.NoError(t, err)
		_, keys, rest, err := splitFile(slices.Concat(file, []byte("stream")))
		require.Equal(t, io.EOF, err, path)
		require.Len(t, keys, 13)
		require.Equal(t, "stream", string(rest))
		for i := range file {
			_, _, _, err = splitFile(file[:i])
			require.ErrorIs(t, err, io.ErrUnexpectedEOF)
			file[i] ^= 0x10
			_, _, _, err = splitFile(file)
			require.NotEqual(t, io.EOF, err, "%s, byte %d", path, i)
			file[i] ^= 0x10
		}
	}
}

func TestFileReaderDoesNotDependOnHowItsInputArrives(t *testing.T) {
	paths, _ := filepath.Glob("testdata/files/*.rdb")
	for _, path := range paths {
		file, err := os.ReadFile(path)
		require.NoError(t, err)
		_, want, _, _ := splitFile(file)
		for size := 16; size < 48; size++ {
			for _, parts := range []rdb.Parts{rdb.Everything, rdb.NoValues, rdb.Nothing} {
				src := bufio.NewReaderSize(iotest.HalfReader(bytes.NewReader(slices.Concat(file, []byte("stream")))), size)
				f := rdb.NewFileReader(src)
				f.Keep(parts)
				for _, key := range want {
					if parts != rdb.Everything {
						key.Payload = nil
					}
					if parts == rdb.Nothing {
						key.Name = ""
					}
					got, err := f.Next()
					require.NoError(t, err, path)
					require.Equal(t, key, got, path)
				}
				_, err = f.Next()
				require.Equal(t, io.EOF, err, path)
				rest, _ := io.ReadAll(src)
				require.Equal(t, "stream", string(rest))
			}
		}
	}
}

func TestChecksumCoversWhatFollowsAnUnknownType(t *testing.T) {
	payload := rdb.AppendPayload(nil, rdb.Value{Kind: rdb.String, Str: "a value that needs several reads to pass"})
	payload[0] = 99
	file := rdb.AppendFile(nil, nil, slices.Values([]rdb.FileKey{{Name: "k", Payload: payload}}))
	skip := func(size int) error {
		f := rdb.NewFileReader(bufio.NewReaderSize(bytes.NewReader(file), size))
		_, err := f.Next()
		require.ErrorIs(t, err, errors.ErrUnsupported)
		return f.SkipRest()
	}
	for size := 16; size < 2*len(file); size++ {
		require.Equal(t, io.EOF, skip(size), size)
		file[len(file)-10] ^= 1
		require.ErrorIs(t, skip(size), rdb.ErrFileChecksum, size)
		file[len(file)-10] ^= 1
	}
}
