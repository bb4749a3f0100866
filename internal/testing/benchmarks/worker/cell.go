package worker

import (
	"fmt"
	"time"
)

// Cell is one workload: what the callers do, with how much data, and how far away the servers are.
type Cell struct {
	// Command is get, set, mget, mset, msetex, lrange, pipeline, setpipeline, tx, watch or update. A service may also have
	// handlers, job, light, hmget, xread or twitter.
	Command string
	Keys    int // number of keys, commands or list elements in each call
	Size    int // size of a value in bytes
	Callers int // number of goroutines; each makes one call at a time
	MaxKeys int // maximum number of keys that the calls choose from

	RoundTrip time.Duration // round trip to the servers; 0 for a microbenchmark
	Shards    int           // 0 means 3
	TLS       bool
	Mix       Mix `json:",omitzero"` // only for the command twitter
}

// Mix describes the GET and SET calls of one cache cluster in Twitter's published statistics (twitter/cache-trace).
type Mix struct {
	Cluster int
	KeySize int     // in bytes
	Reads   float64 // fraction of the calls
	Misses  float64 // fraction of the reads
	Zipf    float64 // the key with rank n is used in proportion to 1/n^Zipf
}

const megabyte = 1 << 20

// Name returns the unique name of the workload.
func (c Cell) Name() string {
	name := c.Command
	switch {
	case c.isBatch() || c.isPipeline() || c.readsList():
		name += fmt.Sprint(c.Keys)
	case c.Command == "twitter":
		name += fmt.Sprint(c.Mix.Cluster)
	}
	if !c.IsService() {
		name += fmt.Sprintf("/%s/%d", SizeName(c.Size), c.Callers)
	}
	if c.Shards != 0 {
		name += fmt.Sprintf("/%dshards", c.Shards)
	}
	if c.TLS {
		name += "/tls"
	}
	if !c.IsService() {
		return name
	}
	return fmt.Sprintf("%s/%gms", name, float64(c.RoundTrip)/float64(time.Millisecond))
}

// IsService reports whether the cell is a service, and not a microbenchmark.
func (c Cell) IsService() bool { return c.RoundTrip > 0 }

// IsPaced reports whether the calls start at a fixed rate, so that all clients make the same number of calls.
func (c Cell) IsPaced() bool { return c.Command == "light" }

func (c Cell) readsList() bool { return c.Command == "lrange" }

func (c Cell) updatesKeys() bool { return c.Command == "watch" || c.Command == "update" }

func (c Cell) hasJob() bool { return c.Command == "job" }

func (c Cell) isBatch() bool {
	return c.Command == "mget" || c.Command == "mset" || c.Command == "msetex"
}

func (c Cell) isPipeline() bool {
	return c.Command == "pipeline" || c.Command == "setpipeline" || c.Command == "tx"
}

// hasLongCalls reports whether the cell is a microbenchmark in which one call takes a noticeable part of a time slice.
func (c Cell) hasLongCalls() bool { return !c.IsService() && c.bytesInFlight() >= megabyte/2 }

func (c Cell) bytesInFlight() int { return c.Keys * c.Size * c.Callers }

// latencyInterval says how often the latency is measured: a result of n means every nth call. For the fastest calls, n
// is greater than 1, because reading the clock for each call would slow them down.
func (c Cell) latencyInterval() int {
	if c.Keys > 1 || c.hasLongCalls() || c.IsService() {
		return 1
	}
	return 8
}

// Window returns how long to measure the cell in each round, unless the user chooses a time.
func (c Cell) Window() time.Duration {
	switch {
	case c.IsService():
		return 750 * time.Millisecond
	case c.bytesInFlight() > 8*megabyte:
		return 300 * time.Millisecond
	}
	return 100 * time.Millisecond
}

// Ramp returns how long the callers run before a window of the given length, unless the user chooses a time. A client
// has been idle while the others ran, and needs a few round trips of all its callers to reach its steady state.
func (c Cell) Ramp(window time.Duration) time.Duration {
	if c.IsService() {
		return window / 3
	}
	return window / 8
}

// WarmUp returns how long a new process runs the cell, to open its connections and fill its buffers.
func (c Cell) WarmUp() time.Duration {
	if c.IsService() {
		return 300 * time.Millisecond // a client may have to open hundreds of connections
	}
	return c.Window() / 2
}

// SizeName returns a number of bytes as it stands in the name of a cell.
func SizeName(size int) string {
	switch {
	case size%megabyte == 0:
		return fmt.Sprintf("%dMB", size/megabyte)
	case size%(1<<10) == 0:
		return fmt.Sprintf("%dKB", size>>10)
	}
	return fmt.Sprintf("%dB", size)
}
