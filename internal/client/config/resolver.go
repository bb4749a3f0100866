package config

import (
	"cmp"
	"fmt"
	"time"
)

// A FieldError says that an option is invalid. Whoever has converted the option from another type renames it.
type FieldError struct {
	Type, Field   string // such as Options and Retry.MaxWait
	Before, After string // the text around that name
}

func (e *FieldError) Error() string { return e.Before + e.Type + "." + e.Field + e.After }

// BadField returns the error for a field of Options, whose value is not what it should be.
func BadField(field string, value any, want string) error {
	return &FieldError{"Options", field, "bad ", fmt.Sprintf(" %v: want %s", value, want)}
}

// MinTimeout is the shortest plausible timeout. A smaller value means that the user forgot the unit, for example by
// writing 5 instead of 5*time.Second.
const MinTimeout = 100 * time.Microsecond

// CheckUnit returns an error if the unit of a timeout was forgotten.
func CheckUnit(field string, d time.Duration) error {
	if d <= 0 || d >= MinTimeout {
		return nil
	}
	advice := fmt.Sprintf(" %v: a time.Duration counts nanoseconds, so write %d * time.Second or %[2]d * time.Millisecond", d, int64(d))
	return &FieldError{"Options", field, "bad ", advice}
}

// A resolver has a method for each kind of option. It keeps the first error.
type resolver struct{ err error }

const aDuration = "a positive duration"

func (r *resolver) report(err error) { r.err = cmp.Or(r.err, err) }

func (r *resolver) require(ok bool, field string, value any, want string) {
	if !ok {
		r.report(BadField(field, value, want))
	}
}

// number replaces 0 by the default, and -1 by 0. For the error, `kind` describes the other values, and `off` the effect of -1.
func (r *resolver) number[T int | time.Duration](field string, n *T, byDefault T, kind, off string) {
	r.require(*n >= -1, field, *n, kind+", 0 for the default or -1 for "+off)
	*n = max(0, cmp.Or(*n, byDefault))
}

func (r *resolver) limit(field string, n *int, byDefault int) {
	r.number("Limits."+field, n, byDefault, "a count", "no limit")
}

// checkDuration checks d and limits it to Longest, but leaves 0 and -1 as they are.
func (r *resolver) checkDuration(field string, d *time.Duration) {
	r.require(*d >= -1, field, *d, aDuration+", 0 for the default or -1 for none")
	*d = min(*d, Longest)
}

func (r *resolver) timeout(field string, d *time.Duration, byDefault time.Duration) {
	r.checkDuration(field, d)
	r.report(CheckUnit(field, *d))
	*d = max(0, cmp.Or(*d, byDefault))
}

// age resolves the age at which a connection expires. That is at least a second, or else a shared connection could expire
// before the callers that have waited for it can use it.
func (r *resolver) age(field string, d *time.Duration, byDefault time.Duration) {
	r.checkDuration(field, d)
	*d = max(0, cmp.Or(*d, byDefault))
	if *d > 0 {
		*d = max(*d, time.Second)
	}
}
