package conn

type markerState uint8

const (
	untried markerState = iota
	probing             // a new connection finds out whether markers work
	probed              // they do, so the next one must
	working
)

type markerEvent uint8

const (
	markerDue      markerEvent = iota
	riskyMarkerDue             // the peer may close a connection at a marker
	pingRefused                // as servers do in some states, and for some users
	markerRefused              // with another error, such as that of a proxy
	markerIgnored              // the reply is neither the token nor an error
)

type markerStep uint8

const (
	awaitProbe markerStep = iota
	sendMarker
	runProbe
	closeConn
)

// next chooses the step that follows an event.
func (s markerState) next(e markerEvent) markerStep {
	switch failed := e == markerRefused || e == markerIgnored; {
	case s == probing:
		return awaitProbe
	case failed && s == probed, e == markerIgnored && s == working:
		return closeConn
	case failed, e == riskyMarkerDue && s == untried:
		return runProbe
	}
	return sendMarker
}
