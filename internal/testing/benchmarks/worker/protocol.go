package worker

import (
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
)

// Request is sent to a worker. Exactly one field is set. Open must come before all requests except Ping.
type Request struct {
	Open     *OpenRequest     `json:",omitempty"`
	Ping     *clients.Config  `json:",omitempty"` // measures the round trip to the first node
	Measure  *MeasureRequest  `json:",omitempty"`
	Cancel   *CancelRequest   `json:",omitempty"`
	Traffic  *TrafficRequest  `json:",omitempty"`
	Overload *OverloadRequest `json:",omitempty"`
}

// OpenRequest tells a worker to connect a client, and to check that the client writes and reads the right values.
type OpenRequest struct {
	Client string
	Config clients.Config
}

// MeasureRequest asks a worker to run a workload (a Cell) for one time slice. All requests to the same worker must
// have the same Cell.
type MeasureRequest struct {
	Cell    Cell
	Ramp    time.Duration // time before the measurement starts; not used with long calls
	Window  time.Duration // duration of the measurement
	Steps   int           // amount of work that a handler computes; see Calibrate
	Profile string        // file for a CPU profile, or empty
}

// OverloadRequest asks a worker to start reads at a fixed rate. It must be the worker's last request, because calls may
// still run after the response.
type OverloadRequest struct {
	MeasureRequest
	Keys   [][]string // the keys of each call
	PerSec float64    // arrivals per second; with 0, the callers of the Cell run in a loop instead
}

// CancelRequest tells the worker to make a series of calls, and to cancel each call while it waits for its reply.
type CancelRequest struct {
	Command string // get or blpop
	Key     string
	Others  int // number of other calls that wait at the same time and are not cancelled
	Calls   int
}

// TrafficRequest starts or stops callers that write and read keys. After a start, the next TrafficRequest must set
// Stop.
type TrafficRequest struct {
	Every time.Duration // time between the starts of one caller's calls; 0 means no pause
	Stop  bool
}

// Response answers one Request. At most one field is set.
type Response struct {
	Error   string         `json:",omitempty"`
	Ping    time.Duration  `json:",omitempty"`
	Sample  *Sample        `json:",omitempty"` // the response to a MeasureRequest or an OverloadRequest
	Cancel  *CancelReport  `json:",omitempty"`
	Traffic *TrafficReport `json:",omitempty"` // the response when a TrafficRequest stops the callers
}
