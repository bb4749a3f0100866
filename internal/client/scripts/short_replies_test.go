package scripts

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyNumbersAndStatusesMakeAScriptShort(t *testing.T) {
	for lines, want := range map[string]content{
		":1":                              numbers,
		"+OK":                             numbers,
		"*4 :1 :9 $2 -1 $6 0.0167":        numbers,
		"_":                               nothing,
		"*0":                              nothing,
		"$0 ":                             nothing,
		"*3 $-1 :1 $1 2":                  nothing,
		"*2 :1 -ERR":                      nothing,
		"-" + strings.Repeat("E", 200):    nothing,
		"$2 17":                           data,
		"*2 $2 17 $2 18":                  data,
		"$2 []":                           data,
		"*2 _ $4 +job":                    data,
		"*99" + strings.Repeat(" :1", 99): data,
	} {
		reply := []byte(strings.ReplaceAll(lines, " ", "\r\n") + "\r\n")
		var first, later ShortReplies
		first.Note("script", reply)
		require.Equal(t, want == numbers, first.Has("script"), lines)
		require.False(t, first.Has("another"))

		for _, r := range [][]byte{[]byte(":1\r\n"), reply, []byte(":1\r\n")} {
			later.Note("script", r)
		}
		require.Equal(t, want != data, later.Has("script"), lines)
	}
}
