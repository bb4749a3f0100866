package scripts

import (
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func loadScript(t *testing.T, l *Loaded, sha, code string) {
	cmd := redis.NewStringCmd(t.Context(), "script", "load", code)
	cmd.SetVal(sha)
	l.Note("script|load", cmd)
}

func TestScriptIsRememberedUntilAFlush(t *testing.T) {
	var l Loaded
	loadScript(t, &l, "abc", "return 1")
	script, _ := l.Script("ABC")
	require.Equal(t, "*3\r\n$6\r\nscript\r\n$4\r\nload\r\n$8\r\nreturn 1\r\n", string(script.Request))
	l.Note("script|flush", redis.NewStatusCmd(t.Context(), "script", "flush"))
	_, known := l.Script("abc")
	require.False(t, known)
}

func TestOldAndLargeScriptsAreForgotten(t *testing.T) {
	var l Loaded
	for i := range maxScripts + 1 {
		loadScript(t, &l, strconv.Itoa(i), "return 1")
	}
	loadScript(t, &l, "large", strings.Repeat(" ", maxScriptSize))
	for sha, want := range map[string]bool{"0": false, "1": true, "large": false} {
		_, known := l.Script(sha)
		require.Equal(t, want, known, sha)
	}
}

func TestLatestLibraryIsLoadedWithoutReplace(t *testing.T) {
	var l Loaded
	for _, code := range []string{"old", "new"} {
		cmd := redis.NewStringCmd(t.Context(), "function", "load", "replace", "#!lua name=a\n"+code)
		cmd.SetVal("a")
		l.Note("function|load", cmd)
	}
	requests := l.Libraries(t.Context(), "f", nil, nil)
	require.Len(t, requests, 1)
	require.Contains(t, string(requests[0]), "new")
	require.NotContains(t, string(requests[0]), "replace")
}
