package hll_test

import (
	"crypto/sha1"
	"errors"
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/refnode/hll"
)

var update = flag.Bool("update", false, "rewrite testdata with what redis-server replies")

// Each line of goldenFile contains a command and the reply of redis-server
// 7.0.15. An argument n..m stands for all numbers from n to m. HyperLogLogs are
// in hexadecimal. If a HyperLogLog is long, the line contains its SHA-1 digest
// instead.
const goldenFile = "testdata/replies-7.0.15.txt"

// replayGolden passes each command in the golden file to `do`. It returns two versions of the file: `want` has the
// recorded replies, and `got` has the new ones.
func replayGolden(t *testing.T, do func(words []string) string) (want, got string) {
	file, err := os.ReadFile(goldenFile)
	require.NoError(t, err)
	var replies strings.Builder
	for line := range strings.Lines(string(file)) {
		command, _, ok := strings.Cut(line, " -> ")
		if !ok {
			replies.WriteString(line)
			continue
		}
		fmt.Fprintf(&replies, "%s -> %s\n", command, do(expand(t, strings.Fields(command))))
	}
	return string(file), replies.String()
}

func expand(t *testing.T, words []string) (all []string) {
	for _, word := range words {
		from, to, ok := strings.Cut(word, "..")
		if !ok {
			all = append(all, word)
			continue
		}
		i, err := strconv.Atoi(from)
		require.NoError(t, err)
		last, err := strconv.Atoi(to)
		require.NoError(t, err)
		for ; i <= last; i++ {
			all = append(all, strconv.Itoa(i))
		}
	}
	return all
}

// show formats a reply for the golden file.
func show(reply any, err error) string {
	if err != nil {
		return err.Error()
	}
	s, ok := reply.(string)
	switch {
	case !ok:
		return fmt.Sprint(reply)
	case !strings.HasPrefix(s, "HYLL"):
		return s
	case len(s) > 100:
		return fmt.Sprintf("%d bytes, %x", len(s), sha1.Sum([]byte(s)))
	default:
		return fmt.Sprintf("%x", s)
	}
}

// keys is a minimal fake server that supports only GET and the HyperLogLog commands. It maps each key to its value.
type keys map[string][]byte

func (k keys) run(words []string) (reply any, err error) {
	key := words[1]
	switch words[0] {
	case "GET":
		return string(k[key]), nil
	case "PFADD":
		return k.add(key, words[2:])
	case "PFCOUNT":
		return k.count(words[1:])
	case "PFMERGE":
		return "OK", k.merge(words[1:])
	default:
		return nil, errors.New("unknown command")
	}
}

func (k keys) add(key string, elements []string) (reply int, err error) {
	if k[key] == nil {
		k[key], reply = hll.New(), 1
	}
	for _, element := range elements {
		out, changed, err := hll.Add(k[key], []byte(element))
		if err != nil {
			return 0, err
		}
		if k[key] = out; changed {
			reply = 1
		}
	}
	return reply, nil
}

func (k keys) count(names []string) (n uint64, err error) {
	if len(names) > 1 {
		return hll.CountUnion(k.all(names)...)
	}
	n, k[names[0]], err = hll.Count(k[names[0]])
	return n, err
}

func (k keys) merge(names []string) (err error) {
	k[names[0]], err = hll.Merge(k.all(names)...)
	return err
}

func (k keys) all(names []string) (values [][]byte) {
	for _, name := range names {
		values = append(values, k[name])
	}
	return values
}

func TestRecordedReplies(t *testing.T) {
	k := keys{}
	want, got := replayGolden(t, func(words []string) string { return show(k.run(words)) })
	require.Equal(t, want, got)
}

// If the flag -update is set, the test replaces the recorded replies.
func TestRecordedRepliesAreThoseOfRedis(t *testing.T) {
	m := startModel(t)
	want, got := replayGolden(t, func(words []string) string {
		return show(m.do(words[0], arguments(words[1:])...))
	})
	if *update {
		require.NoError(t, os.WriteFile(goldenFile, []byte(got), 0o644))
		return
	}
	require.Equal(t, want, got)
}
