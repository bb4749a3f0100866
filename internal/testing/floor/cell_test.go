//go:build integration

package floor

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

const ms = time.Millisecond

// A cell is a program, and what happens to its servers.
type cell struct {
	title string // only a fixed cell has one

	call       call
	event      event
	callers    callers
	deadlines  deadlines
	deployment deployment
	options    options
	transport  transport

	seed      uint64
	rate      float64       // ordinary calls a second
	loops     int           // number of callers in a loop
	roundTrip time.Duration // before the event
	longTrip  time.Duration // after the event longerTrip, and the longest in a jitter
	lasts     time.Duration // the event, unless it is a pause

	// One deadline for each class of callers. The classes have equal shares of the calls, and 0 is no deadline.
	classes []time.Duration

	poolTimeout time.Duration // 0 is the default
	fallback    time.Duration // if not 0, a request whose call fails asks a database, which takes this long
	countFrom   time.Duration // calls count if they begin this long after the start of the event, or later
	oneServer   bool          // the program uses slotmesh through Client.RedisOptions

	// ourPool is the PoolSize of slotmesh in a cell whose calls borrow from that pool, and otherwise 0. Only go-redis with the same
	// pool is the control then.
	ourPool  int
	unshared bool // DisableConnSharing

	handicap handicap

	afterwards func(*rig) // if set, it runs when all calls have ended, before the client is closed
}

// A handicap makes the calls of slotmesh worse, to show that the rules notice it.
type handicap struct {
	delay     time.Duration
	failEvery int // if not 0, one in so many calls fails
}

type deadlines string

const (
	noDeadline deadlines = "no-deadline"
	tight      deadlines = "tight"
	ample      deadlines = "ample"
	mixed      deadlines = "mixed"
)

type deployment string

const (
	cluster deployment = "cluster"
	plain   deployment = "plain"
)

// ContextTimeoutEnabled helps go-redis in some cells, and harms it in others, where each timeout costs it a connection. So
// it is a dimension, and all three clients of a cell get the same value.
type options string

const (
	defaults       options = "defaults"
	contextTimeout options = "ContextTimeoutEnabled"
)

type transport string

const (
	tcp transport = "TCP"
	tls transport = "TLS" // a handshake takes another round trip, and handshakeCost of the first master's CPU
)

const handshakeCost = 3 * ms

// avoidsABug reports whether the calls borrow by default. In a cluster, the read and the write of the pipeline go to different nodes.
func (c cell) avoidsABug() bool {
	return c.transport == tls && (c.call == script || (c.call == pipeline && c.deployment == plain))
}

func (c cell) name() string {
	if c.title != "" {
		return c.title
	}
	return fmt.Sprintf("%s,%s,%s,%s,%s,%s,%s", c.call, c.event, c.callers, c.deadlines, c.deployment, c.options, c.transport)
}

func (c cell) magnitudes() string {
	text := fmt.Sprintf("%.0f/s, round trip %v", c.rate, c.roundTrip)
	if c.event == longerTrip || c.event == jitter {
		text += fmt.Sprint(" then ", c.longTrip)
	}
	if c.ourPool != 0 {
		text += fmt.Sprint(", PoolSize ", c.ourPool)
	}
	if c.deadlines != noDeadline {
		text += ", deadline " + strings.Trim(fmt.Sprint(c.classes), "[]")
	}
	return text
}

var drawnEvents = []event{
	nothing, burst, shortPause, longPause, longerTrip, overload, cancellations, failover, deadMaster, loading, jitter, narrowLink, export, idleness,
}

// drawCells returns cells in which each value of a dimension meets each value of every other dimension.
func drawCells(seed uint64) (cells []cell) {
	var (
		allCalls       = []call{get, set, mget, pipeline, transaction, script, watch, xread, pop, largeSet}
		allEvents      = drawnEvents
		allCallers     = []callers{ownPace, inGroups, inLoop}
		allDeadlines   = []deadlines{noDeadline, tight, ample, mixed}
		allDeployments = []deployment{cluster, plain}
		allOptions     = []options{defaults, contextTimeout}
		allTransports  = []transport{tcp, tls}
	)
	random := rand.New(rand.NewPCG(seed, 0))
	sizes := []int{len(allCalls), len(allEvents), len(allCallers), len(allDeadlines), len(allDeployments), len(allOptions), len(allTransports)}
	for _, row := range allPairs(random, sizes) {
		c := cell{
			call: allCalls[row[0]], event: allEvents[row[1]], callers: allCallers[row[2]],
			deadlines: allDeadlines[row[3]], deployment: allDeployments[row[4]], options: allOptions[row[5]], transport: allTransports[row[6]],
		}
		c.drawMagnitudes(random)
		cells = append(cells, c)
	}
	return cells
}

func (c *cell) drawMagnitudes(random *rand.Rand) {
	between := func(low, high time.Duration) time.Duration {
		return (low + time.Duration(random.Int64N(int64(high-low)))).Round(ms)
	}
	c.seed = random.Uint64()
	c.rate = float64(300 + random.IntN(200))
	c.loops = 32 + random.IntN(33)
	c.roundTrip, c.longTrip = between(ms, 3*ms), between(100*ms, 200*ms)
	c.lasts = between(2000*ms, 3000*ms)
	// The next two cases keep the cost of a cell near that of the others.
	if c.call == largeSet {
		c.rate /= 40
	}
	if c.event == overload {
		c.rate /= 2
	}
	if c.event == idleness {
		c.roundTrip = between(20*ms, 70*ms)
	}
	switch c.deadlines {
	case noDeadline:
		c.classes = []time.Duration{0}
	case tight:
		c.classes = []time.Duration{between(100*ms, 300*ms)}
		switch c.event { // if no call can meet the deadline, the cell compares nothing
		case longerTrip, idleness:
			needed := c.call.roundTrips() * c.longTrip
			if c.event == idleness {
				needed = c.call.roundTrips() * c.roundTrip
			}
			c.classes[0] = between(needed*5/4, needed*2)
		case jitter:
			c.classes[0] = c.call.roundTrips() * c.longTrip * 98 / 100
		}
	case ample:
		c.classes = []time.Duration{between(5*time.Second, 10*time.Second)}
	case mixed:
		c.classes = []time.Duration{between(30*ms, 80*ms), between(1500*ms, 4000*ms)}
	}
}
