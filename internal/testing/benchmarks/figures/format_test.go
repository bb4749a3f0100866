package figures

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestNumbersHaveThreeDigits(t *testing.T) {
	require.Equal(t, "950", Count(950))
	require.Equal(t, "12.3k", Count(12_345))
	require.Equal(t, "123k", Count(123_456))
	require.Equal(t, "1.62M", Count(1_620_000))
	require.Equal(t, "0.146 us", Duration(146*time.Nanosecond))
	require.Equal(t, "1000 us", Duration(999_999*time.Nanosecond))
	require.Equal(t, "1.5 ms", Duration(1500*time.Microsecond))
	require.Equal(t, "2 s", Duration(2*time.Second))
}
