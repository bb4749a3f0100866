package random

import (
	"time"
)

// ShortenTTL subtracts a random part from ttl, at most the given fraction of it, so that keys that were written together
// do not expire together. It never adds time, because callers rely
// on ttl as the limit for the age of a value. The result is at least 1 ms, the unit of Redis. A ttl of 0 means no
// expiry, and stays 0.
func ShortenTTL(ttl time.Duration, fraction float64) time.Duration {
	if ttl == 0 || fraction == 0 {
		return ttl
	}
	return max(time.Millisecond, ttl-time.Duration(Rand.Float64()*fraction*float64(ttl)))
}
