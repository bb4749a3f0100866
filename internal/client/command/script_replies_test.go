package command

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
		"*2 :0 :5":                        numbers,
		":0":                              nothing,
		"*2 :0 :0":                        nothing,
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
		call, _ := judged(nil, "evalsha", "abc", 0)
		isShort := func(replies ...[]byte) bool {
			var j Judge
			for _, r := range replies {
				j.NoteReply(call, r)
			}
			_, other := judged(&j, "evalsha", "def", 0)
			require.NotZero(t, other&SuspectedPop)
			_, traits := judged(&j, "evalsha", "abc", 0)
			require.True(t, traits.DelaysClose())
			return !traits.OutlastsContext()
		}
		require.Equal(t, want == numbers, isShort(reply), lines)
		require.Equal(t, want != data, isShort([]byte(":1\r\n"), reply, []byte(":1\r\n")), lines)
	}
}
