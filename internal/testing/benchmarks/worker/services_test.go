package worker

import (
	"context"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func TestZipfAllowsExponentsBelowAndAboveOne(t *testing.T) {
	for _, exponent := range []float64{0.3, 1.21} {
		var counts [10]float64
		draw := zipf(len(counts), exponent)
		for range 200_000 {
			counts[draw()]++
		}
		require.InEpsilon(t, math.Pow(10, exponent), counts[0]/counts[9], 0.1)
	}
}

// countingClient counts the kinds of calls. It has a value for each key that does not end with "?".
type countingClient struct {
	fakeClient
	hits, misses, writes int
	keySizes             map[int]bool
}

func (c *countingClient) Get(_ context.Context, key string) (string, error) {
	c.keySizes[len(key)] = true
	if strings.HasSuffix(key, "?") {
		c.misses++
		return "", redis.Nil
	}
	c.hits++
	return valueOf(799), nil
}

func (c *countingClient) Set(context.Context, string, string) error {
	c.writes++
	return nil
}

func TestMixHasItsSharesAndKeySize(t *testing.T) {
	c := Cell{Command: "twitter", Keys: 1, Size: 799, MaxKeys: 500, Mix: Mix{KeySize: 36, Reads: 0.75, Misses: 0.2, Zipf: 1.23}}
	client := &countingClient{keySizes: map[int]bool{}}
	mix := prepareMix(client, c, c.Dataset().names())
	for i := range mix.n {
		require.NoError(t, mix.do(t.Context(), i))
	}
	require.Equal(t, []int{600, 150, 250}, []int{client.hits, client.misses, client.writes})
	require.Equal(t, map[int]bool{36: true}, client.keySizes)
}

func TestServiceRunsTheCommandOfItsName(t *testing.T) {
	client := newFakeClient()
	r := MeasureRequest{Cell: Cell{Command: "mset", Keys: 10, Size: 1, Callers: 1, MaxKeys: 10, RoundTrip: time.Millisecond}, Window: time.Millisecond}
	callers, err := prepareService(client, r)
	require.NoError(t, err)
	_, err = measure(callers, r)
	require.NoError(t, err)
	require.Len(t, client.values, 10)

	r.Cell.Command = "lrange"
	_, err = prepareService(client, r)
	require.ErrorContains(t, err, "no service has the command lrange")
}
