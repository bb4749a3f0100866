package main

import (
	"errors"
	"net/http"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
)

// A callerError is an error that the caller of the service has caused. Its text is sent as the response.
type callerError struct {
	status int
	text   string
}

func (e callerError) Error() string { return e.text }

// answerError writes the response for a failed request. Details about the cluster are logged, but not sent to
// the caller.
func (s *service) answerError(w http.ResponseWriter, r *http.Request, err error) {
	if wrong, ok := errors.AsType[callerError](err); ok {
		http.Error(w, wrong.text, wrong.status)
		return
	}
	if r.Context().Err() != nil {
		return // the caller has disconnected
	}
	if unavailable(err) {
		s.log.Warn("unavailable", "method", r.Method, "path", r.URL.Path, "error", err)
		w.Header().Set("Retry-After", "1")
		http.Error(w, "temporarily unavailable, try again", http.StatusServiceUnavailable)
		return
	}
	s.log.Error("request failed", "method", r.Method, "path", r.URL.Path, "error", err)
	http.Error(w, "internal error", http.StatusInternalServerError)
}

// unavailable reports whether err looks like a shard outage: the command did not run, or got no reply. After such an
// error, the same request may succeed later. After any other error, a retry does not help: the service or the servers
// must be fixed.
//
// If several keys failed, only the first error is checked.
func unavailable(err error) bool {
	if partial, ok := errors.AsType[*batch.PartialError](err); ok {
		err = partial.Failed[0].Err
	}
	if redis.IsAuthError(err) || redis.IsPermissionError(err) {
		return false
	}
	failed, ok := errors.AsType[*slotmesh.Error](err)
	return slotmesh.SafeToRetry(err) || (ok && failed.Outcome == slotmesh.Unknown)
}
