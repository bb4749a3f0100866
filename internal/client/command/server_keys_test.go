//go:build integration

package command

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

func TestKeysMatchServer(t *testing.T) {
	client := realServer(t)
	for _, line := range invocations {
		args := fields(line)
		keys, err := Keys(args)
		require.NoError(t, err, line)
		require.Equal(t, askKeys(t, client, args), textsAt(args, keys), line)
	}
}

// The test builds random arguments for each command that has keys. The client and the server must find the same keys
// in these arguments.
func TestRandomKeysMatchServer(t *testing.T) {
	client := realServer(t)
	seed := testseed.First(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	agreed := map[string]bool{}
	for _, s := range serverCommands(t, client) {
		c, ok := Lookup(s.name)
		if !ok || !c.keyed() {
			continue
		}
		for range 20 {
			args := randomArgs(rnd, c)
			if onPurpose(c, args) != "" {
				continue
			}
			want := askKeys(t, client, args)
			keys, err := Keys(args)
			if want == nil {
				require.ErrorIs(t, err, ErrArguments, "%q; seed %d", args, seed)
				continue
			}
			require.NoError(t, err, "%q; seed %d", args, seed)
			require.Equal(t, want, textsAt(args, keys), "%q; seed %d", args, seed)
			agreed[c.Name] = true
		}
	}
	require.Greater(t, len(agreed), 150)
}

// onPurpose explains why the client may deliberately disagree with COMMAND GETKEYS about the keys in args. It returns
// "" if the two must agree.
func onPurpose(c *Info, args []any) string {
	switch c.Name {
	case "spublish", "ssubscribe", "sunsubscribe":
		return "channels have a slot, but are not keys"
	case "debug":
		return "the server does not tell which subcommands look at a key"
	case "migrate":
		if isWord(args[len(args)-1], "keys") {
			return "GETKEYS overlooks KEYS without keys, which is refused"
		}
	case "mset", "msetnx":
		if len(args)%2 == 0 {
			return "GETKEYS takes a key without a value"
		}
	case "pfmerge":
		if len(args) == 2 {
			return "GETKEYS misses a destination without sources, which is allowed"
		}
	case "eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro":
		if _, err := Keys(args); err != nil {
			return "GETKEYS takes a malformed number of keys for 0"
		}
	case "sort":
		for _, i := range words(args, "store") {
			if i+1 < len(args) && len(words(args[i+1:i+2], "store", "get", "by", "limit")) > 0 {
				return "GETKEYS takes a destination of that name for an option"
			}
		}
	case "georadius", "georadiusbymember":
		if len(words(args, "store", "storedist")) > 1 {
			return "GETKEYS takes the first STORE, the command the last"
		}
	}
	return ""
}

// words returns the positions of all arguments that are equal to one of the given words.
func words(args []any, words ...string) (at []int) {
	for i := range args {
		if slices.ContainsFunc(words, func(word string) bool { return isWord(args[i], word) }) {
			at = append(at, i)
		}
	}
	return at
}

// vocabulary contains the option names and numbers from which random arguments are picked.
var vocabulary = []string{
	"", "0", "1", "2", "3", "AUTH2", "BY", "COUNT", "KEYS", "STOREDIST", "STREAMS",
	"auth", "block", "copy", "get", "group", "keys", "limit", "noack", "store",
}

// randomArgs returns random arguments for c: the required ones, and sometimes a few extra ones if c allows that.
func randomArgs(rnd *rand.Rand, c *Info) []any {
	var args []any
	for word := range strings.SplitSeq(c.Name, "|") {
		args = append(args, word)
	}
	if strings.HasPrefix(c.Name, "xread") {
		return appendRandomStreams(rnd, args)
	}
	n := max(c.Arity, -c.Arity)
	if c.Arity < 0 {
		n += rnd.IntN(8)
	}
	return appendRandomWords(rnd, args, n-len(args))
}

// appendRandomWords appends n words, half of them from the vocabulary.
func appendRandomWords(rnd *rand.Rand, args []any, n int) []any {
	for range n {
		word := fmt.Sprintf("w%d", len(args))
		if rnd.IntN(2) == 0 {
			word = vocabulary[rnd.IntN(len(vocabulary))]
		}
		args = append(args, word)
	}
	return args
}

// appendRandomStreams appends well-formed arguments of XREAD or XREADGROUP. Malformed arguments would cause false
// differences: COMMAND GETKEYS finds keys in them, although the server would refuse to run the command.
func appendRandomStreams(rnd *rand.Rand, args []any) []any {
	options := [][]any{{"count", "1"}, {"BLOCK", "0"}}
	if args[0] == "xreadgroup" {
		args = appendRandomWords(rnd, append(args, "GROUP"), 2)
		options = append(options, []any{"noack"})
	}
	for _, i := range rnd.Perm(len(options))[:rnd.IntN(len(options)+1)] {
		args = append(args, options[i]...)
	}
	return appendRandomWords(rnd, append(args, "streams"), 2*(1+rnd.IntN(4)))
}

// askKeys returns the keys that the server finds in args, sorted. It returns nil if the server rejects args as
// malformed.
func askKeys(t *testing.T, client *redis.Client, args []any) []string {
	keys, err := client.Do(t.Context(), append([]any{"command", "getkeys"}, args...)...).StringSlice()
	if err != nil {
		require.ErrorContains(t, err, "Invalid arguments", "%q", args)
		return nil
	}
	slices.Sort(keys)
	return keys
}

// textsAt returns the arguments at the given positions, sorted.
func textsAt(args []any, keys []int) []string {
	list := []string{}
	for _, k := range keys {
		list = append(list, args[k].(string))
	}
	slices.Sort(list)
	return list
}
