package addrflag

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestErrorsHideThePassword(t *testing.T) {
	for _, list := range []string{
		"user:secret,x@a:1", "redis://:secret@a,redis://:other@b", "redis://:secret@a,rediss://b", "http://:secret@a",
		"redis://user:secret,x://y@a",
	} {
		_, err := Parse(list)
		require.Error(t, err, list)
		require.NotContains(t, err.Error(), "secret")
	}
}
