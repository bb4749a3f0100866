//go:build integration

package typedcheck

import (
	"errors"
	"reflect"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/routing"
)

// An acceptedDifference is a known difference between go-redis and slotmesh that does not fail the test.
//
// The test calls the function `match` whenever the go-redis outcome want[i] differs from the slotmesh outcome got[i].
// If `match` returns true, the test accepts the mismatch.
type acceptedDifference struct {
	name   string
	match  func(i int, want, got []outcome) bool
	reason string

	onlyInCluster bool
}

var acceptedDifferences = []acceptedDifference{
	{
		name: "an error that looks as if the command had not run",
		match: func(i int, want, got []outcome) bool {
			inner := errors.Unwrap(got[i].err)
			return want[i].sameValues(got[i]) && isReply(got[i].err) && inner != nil && sameError(want[i].err, inner)
		},
		reason: "slotmesh wraps the error to tell that the command ran, so that it is not repeated",
	},
	{
		name: "arguments in which no keys can be found", onlyInCluster: true,
		match: func(i int, want, got []outcome) bool {
			err, ok := errors.AsType[*slotmesh.Error](got[i].err)
			return ok && err.Outcome == routing.NotExecuted && strings.HasPrefix(err.Err.Error(), "malformed arguments") &&
				(isReply(want[i].err) || want[i].err != nil && strings.HasPrefix(want[i].err.Error(), "redis: cannot determine the routing key"))
		},
		reason: "slotmesh rejects invalid arguments before it sends anything, including the whole transaction",
	},
	{
		name: "a transaction whose code is missing",
		match: func(i int, want, got []outcome) bool {
			missing := want[ofCommand].err
			err, ok := errors.AsType[*slotmesh.Error](got[i].err)
			return (redis.HasErrorPrefix(missing, "NOSCRIPT") || redis.HasErrorPrefix(missing, "Function not found")) &&
				ok && err.Outcome == routing.NotExecuted && err.Err.Error() == missing.Error()
		},
		reason: "slotmesh does not send it, so that its other commands do not run without the script",
	},
	{
		name: "missing arguments", onlyInCluster: true,
		match: func(i int, want, got []outcome) bool {
			return want[i].err != nil && !isReply(want[i].err) && isReply(got[i].err) && strings.HasPrefix(want[i].err.Error(), "redis: ")
		},
		reason: "go-redis's ClusterClient refuses to route the command, and slotmesh returns the server's answer",
	},
	{
		name: "a reply that go-redis cannot decode",
		match: func(i int, want, got []outcome) bool {
			err, ok := got[i].err.(*slotmesh.Error)
			return ok && i <= ofPipeline && want[i].sameValues(got[i]) && !isReply(want[i].err) && sameError(err.Err, want[i].err)
		},
		reason: "the *Error tells the command, and that it may have run",
	},
	{
		name: "commands after a reply that go-redis does not read completely",
		match: func(i int, want, got []outcome) bool {
			return i != ofCommand && want[i].err != nil && !isReply(want[i].err) &&
				got[before].is(int64(8)) && got[after].is([]string{"one", "two"}) &&
				sameError(got[ofPipeline].err, got[ofCommand].err)
		},
		reason: "in slotmesh the other commands of the pipeline get the right replies",
	},
}

// isAccepted reports whether the difference between want[i] and got[i] is listed in acceptedDifferences.
func (d comparer) isAccepted(i int, want, got []outcome) bool {
	for _, a := range acceptedDifferences {
		if !(a.onlyInCluster && d.noSlots) && a.match(i, want, got) {
			return true
		}
	}
	return false
}

// isReply reports whether err is an error reply of the server, possibly wrapped in another type.
func isReply(err error) bool {
	_, ok := err.(redis.Error)
	return ok
}

// is returns true if the outcome consists only of the given value and has no error.
func (o outcome) is(value any) bool {
	return o.err == nil && len(o.values) == 1 && reflect.DeepEqual(o.values[0], value)
}
