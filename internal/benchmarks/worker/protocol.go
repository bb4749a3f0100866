package worker

import (
	"time"

	"github.com/slotmesh/slotmesh/internal/benchmarks/clients"
)

// Request is sent to a worker. Exactly one field is set. The first request must be Open.
type Request struct {
	Open    *OpenRequest    `json:",omitempty"`
	Measure *MeasureRequest `json:",omitempty"`
	Cancel  *CancelRequest  `json:",omitempty"`
	Traffic *TrafficRequest `json:",omitempty"`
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
	Ramp    time.Duration // time before the measurement starts; not used with long calls or with a fixed call rate (open loop)
	Window  time.Duration // duration of the measurement
	Rate    float64       // calls per second in an open loop
	Profile string        // file for a CPU profile, or empty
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
	Sample  *Sample        `json:",omitempty"` // the response to a MeasureRequest
	Cancel  *CancelReport  `json:",omitempty"`
	Traffic *TrafficReport `json:",omitempty"` // the response when a TrafficRequest stops the callers
}
