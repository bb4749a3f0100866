package wholecluster_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/scenarios/harness"
)

// A master that joins the cluster later lacks the scripts that were loaded before. The client must load a missing
// script on that master and repeat the command. The test simulates a new master with SCRIPT FLUSH.
func TestScriptThatOneMasterMissesIsLoadedThere(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		sha := c.Client.ScriptLoad(ctx, "return redis.call('incr', KEYS[1])").Val()
		c.MustDo(c.Masters()[1], "script", "flush")
		key := harness.KeyOn(1, "script")
		require.EqualValues(c.T, 1, c.Client.EvalSha(ctx, sha, []string{key}).Val())
		c.MustDo(c.Masters()[1], "script", "flush")
		pipe := c.Client.Pipeline()
		first, second := pipe.EvalSha(ctx, sha, []string{key}), pipe.EvalSha(ctx, sha, []string{key})
		_, err := pipe.Exec(ctx)
		require.NoError(c.T, err)
		require.NoError(c.T, cmp.Or(first.Err(), second.Err()))
		require.EqualValues(c.T, 2, first.Val())
		require.EqualValues(c.T, 3, second.Val())

		require.NoError(c.T, c.Client.ScriptFlush(ctx).Err())
		require.True(c.T, redis.HasErrorPrefix(c.Client.EvalSha(ctx, sha, []string{key}).Err(), "NOSCRIPT"), "flushed on purpose")
	})
}

func TestFunctionThatOneMasterMissesIsLoadedThere(t *testing.T) {
	harness.Real(t, func(c *harness.Cluster) {
		ctx := c.Context()
		require.NoError(c.T, c.Client.FunctionFlush(ctx).Err())
		const code = "#!lua name=counters\nredis.register_function('add', function(keys, args) return redis.call('incrby', keys[1], args[1]) end)"
		require.Equal(c.T, "counters", c.Client.FunctionLoad(ctx, code).Val())
		libraries, err := c.Client.FunctionList(ctx, redis.FunctionListQuery{}).Result()
		require.NoError(c.T, err)
		require.Len(c.T, libraries, 1)
		c.MustDo(c.Masters()[1], "function", "flush")
		sum, err := c.Client.FCall(ctx, "add", []string{harness.KeyOn(1, "f")}, 5).Int64()
		require.NoError(c.T, err)
		require.EqualValues(c.T, 5, sum)
		require.ErrorContains(c.T, c.Client.FCall(ctx, "no such function", []string{harness.KeyOn(1, "f")}).Err(), "Function not found")
		require.NoError(c.T, c.Client.FunctionFlush(ctx).Err())
	})
}

// library returns the code of a library with one function. The library and the function have the given name, and the
// function returns the given version.
func library(name string, version int) string {
	return fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() return %d end)", name, version)
}

// After FUNCTION DELETE, the client must never reload the deleted library. This holds even if the command returned an
// error because one master lacked the library. The client must still load other libraries on masters that lack them.
func TestClientForgetsExactlyTheLibraryThatItDeletes(t *testing.T) {
	for name, lacking := range map[string]bool{"all masters have it": false, "one master lacks it": true} {
		t.Run(name, func(t *testing.T) {
			harness.Real(t, func(c *harness.Cluster) {
				ctx := c.Context()
				require.NoError(c.T, c.Client.FunctionFlush(ctx).Err())
				require.NoError(c.T, c.Client.FunctionLoad(ctx, library("deleted", 1)).Err())
				require.NoError(c.T, c.Client.FunctionLoad(ctx, library("kept", 1)).Err())
				if lacking {
					c.MustDo(c.Masters()[1], "function", "flush")
				}
				require.Equal(c.T, lacking, c.Client.FunctionDelete(ctx, "deleted").Err() != nil)
				c.MustDo(c.Masters()[1], "function", "flush")
				require.ErrorContains(c.T, c.Client.FCall(ctx, "deleted", []string{harness.KeyOn(0, "f")}).Err(), "Function not found")
				require.NoError(c.T, c.Client.FCall(ctx, "kept", []string{harness.KeyOn(1, "f")}).Err())
				require.NoError(c.T, c.Client.FunctionFlush(ctx).Err())
			})
		})
	}
}

func TestReplacedVersionOfALibraryIsNeverLoadedAgain(t *testing.T) {
	for name, tc := range map[string]struct {
		code string
		want any // expected reply to FCALL; nil if the client does not remember the new version
	}{
		"other first line":      {strings.Replace(library("lib", 2), "#!lua ", "#!lua  ", 1), int64(2)},
		"too large to remember": {library("lib", 2) + strings.Repeat(" ", 64<<10), nil},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Real(t, func(c *harness.Cluster) {
				ctx := c.Context()
				require.NoError(c.T, c.Client.FunctionLoadReplace(ctx, library("lib", 1)).Err())
				require.NoError(c.T, c.Client.FunctionLoadReplace(ctx, tc.code).Err())
				c.MustDo(c.Masters()[1], "function", "flush")
				require.Equal(c.T, tc.want, c.Client.FCall(ctx, "lib", []string{harness.KeyOn(1, "f")}).Val())
				require.NoError(c.T, c.Client.FunctionFlush(ctx).Err())
			})
		})
	}
}
