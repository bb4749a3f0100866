package errtext

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMissingCodeInTheWordsOfEachServer(t *testing.T) {
	for text, want := range map[string]bool{
		"NOSCRIPT No matching script. Please use EVAL.":          true, // Redis, Dragonfly
		"NOSCRIPT No matching script.":                           true, // Valkey
		"NOSCRIPT No matching script. Please use EVAL":           true, // Kvrocks
		"ERR Function not found":                                 true,
		"ERR No such function name found in storage: NotFound: ": true,  // Kvrocks
		"ERR No such function name found":                        true,  // Kvrocks
		"ERR unknown command `fcall`":                            false, // Redis 6.2: loading does not help
		"ERR Function not found script: f, on @user_function:1.": false,
	} {
		require.Equal(t, want, MissingCode(text), text)
	}
}

func TestWrongPasswordOfKvrocks(t *testing.T) {
	require.True(t, BadCredentials("ERR Invalid password"))
}
