// Package clients gives all Redis Cluster clients the same interface, so that the benchmarks run
// the same code with each client.
package clients

import (
	"context"
	"time"
)

// Client is a client for one cluster. It is safe for concurrent use, except for Close.
type Client interface {
	// Get returns the value of a key that exists.
	Get(ctx context.Context, key string) (string, error)
	Set(ctx context.Context, key, value string) error
	// PrepareReads returns a call that reads all keys. It converts the keys to the form that the
	// client's API needs, so that the conversion is not a part of the measurement.
	PrepareReads(keys []string) ReadCall
	// PrepareWrites returns a call that sets each key to the value with the same index, and gives it the time to
	// live unless that is 0. Like PrepareReads, it converts the arguments in advance.
	PrepareWrites(keys, values []string, ttl time.Duration) WriteCall
	// BLPop blocks on an empty list until an element arrives.
	BLPop(ctx context.Context, key string) error
	Close()
}

// A Hedger is a Client that sends slow reads to a second node.
type Hedger interface {
	// Requests returns how many requests the client has sent, and how many of them were such copies.
	Requests() (all, hedged int64)
}

// ReadCall reads keys, and calls the function `visit` once for each key with its value, in any order.
// It is safe for concurrent use.
type ReadCall func(ctx context.Context, visit func(key, value string)) error

// WriteCall sends commands and waits for the replies. It is safe for concurrent use.
type WriteCall func(ctx context.Context) error
