package worker

import (
	"fmt"
	"runtime"
	"time"
)

// Cell is one workload: the command, the amount of data, the number of callers and the network.
type Cell struct {
	Command  string // get, set, mixed, urgent, mget, mset, pipeline, tx, evalsha, hgetall or zrange
	Keys     int    // number of keys or commands in each call; always 1 if ManyKeys is false
	Size     int    // size of a value in bytes
	Callers  int    // number of goroutines; each makes one call at a time
	Network  string // TLS, Delayed, or empty for plain connections
	OpenLoop bool   // true if calls start at a fixed rate
	Spin     bool   // true if 2 x GOMAXPROCS extra goroutines keep the CPUs busy
	Procs    int    // GOMAXPROCS
	MaxKeys  int    // maximum number of keys that the calls choose from
}

// Values of Cell.Network.
const (
	TLS     = "tls"
	Delayed = "1ms" // connections go through a proxy that adds 1 ms to each round trip
)

const megabyte = 1 << 20

// Name returns the unique name of the workload. The name includes GOMAXPROCS only if c.Procs differs from the
// machine's default.
func (c Cell) Name() string {
	name := c.Command
	if c.ManyKeys() {
		name += fmt.Sprint(c.Keys)
	}
	if c.isCollection() {
		name += fmt.Sprint(collectionSize)
	}
	name += fmt.Sprintf("/%s/%d", sizeName(c.Size), c.Callers)
	if c.Network != "" {
		name += "/" + c.Network
	}
	if c.OpenLoop {
		name += "/open"
	}
	if c.Spin {
		name += "/spin"
	}
	if c.Procs != runtime.GOMAXPROCS(0) {
		name += fmt.Sprintf("/p%d", c.Procs)
	}
	return name
}

// ManyKeys reports whether a call has several keys.
func (c Cell) ManyKeys() bool { return c.IsBatch() || c.IsPipeline() }

// IsGetOrSet reports whether all calls are GET, or all calls are SET.
func (c Cell) IsGetOrSet() bool { return c.Command == "get" || c.Command == "set" }

// IsBatch reports whether a call is an MGET or an MSET.
func (c Cell) IsBatch() bool { return c.Command == "mget" || c.Command == "mset" }

// IsPipeline reports whether a call is a pipeline or a transaction.
func (c Cell) IsPipeline() bool { return c.Command == "pipeline" || c.Command == "tx" }

// HasLargeValues reports whether a value has at least 64 KB.
func (c Cell) HasLargeValues() bool { return c.Size >= 64<<10 }

// IsHuge reports whether a single call transfers so much data that the call can take seconds.
func (c Cell) IsHuge() bool { return c.Keys*c.Size > 32*megabyte }

// hasLongCalls reports whether one call takes a noticeable part of a measurement period (a time slice).
func (c Cell) hasLongCalls() bool { return c.bytesInFlight() >= megabyte/2 }

func (c Cell) bytesInFlight() int { return c.Keys * c.Size * c.Callers }

func (c Cell) isMixed() bool { return c.Command == "mixed" || c.Command == "urgent" }

func (c Cell) isCollection() bool { return c.Command == "hgetall" || c.Command == "zrange" }

func (c Cell) reads() bool { return c.Command == "get" || c.Command == "mget" }

// latencyInterval says how often the latency is measured: a result of n means every nth call. For the fastest calls, n
// is greater than 1, because reading the clock for each call would slow them down.
func (c Cell) latencyInterval() int {
	if c.ManyKeys() || c.hasLongCalls() || c.Spin || c.Network == Delayed {
		return 1
	}
	return 8
}

// Window returns how long to measure the workload c in each round. Normally this is the duration `base`. Some
// workloads would make too few calls in that time for useful statistics, so they get a multiple of `base`.
func (c Cell) Window(base time.Duration) time.Duration {
	switch {
	case c.bytesInFlight() > 8*megabyte || c.OpenLoop:
		return 3 * base
	case c.Spin:
		return 2 * base
	}
	return base
}

func sizeName(size int) string {
	switch {
	case size >= megabyte:
		return fmt.Sprintf("%dMB", size/megabyte)
	case size >= 1<<10:
		return fmt.Sprintf("%dKB", size>>10)
	}
	return fmt.Sprintf("%dB", size)
}
