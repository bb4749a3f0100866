package routing

import "github.com/slotmesh/slotmesh/internal/client/node"

// ClusterOptions.NewClient can give each node a redis.Limiter. As in go-redis, it is asked before each attempt, and is told the
// result of each that it has allowed. The client's own queries do not ask it.

// askLimiter reports whether the exchange may go on. Only the first dial to a node reveals its Limiter, so askLimiter is called
// before and after the wait for a connection.
func (e *exchange) askLimiter() bool {
	limiter := e.Node.Pool.Limiter()
	if limiter == nil || e.limiter != nil || e.Use == node.Querying || e.oldest {
		return true
	}
	if err := limiter.Allow(); err != nil {
		e.Release()
		e.err = refusalToSend{err}
		return false
	}
	e.limiter = limiter
	return true
}

// tellLimiter reports the result of the exchange, once.
func (e *exchange) tellLimiter(err error) {
	if limiter := e.limiter; limiter != nil {
		e.limiter = nil
		limiter.ReportResult(err)
	}
}
