package batch

import (
	"context"
	"errors"

	"github.com/slotmesh/slotmesh/routing"
)

// A call with bad arguments has a nil result. Go panics before it calls a promoted method through a nil pointer, so
// Values, TypedValues and Results declare the methods of Outcomes again.

// errNilResult is the error of each position in a nil result. With nil, a caller would take the key for a success.
var errNilResult = badArguments("batch", errors.New("the call had bad arguments, such as no keys, so it has no result"))

func (v *Values) outcomes() *Outcomes {
	if v == nil {
		return nil
	}
	return &v.Outcomes
}

func (v *TypedValues[V]) outcomes() *Outcomes {
	if v == nil {
		return nil
	}
	return v.Outcomes
}

func (r *Results) outcomes() *Outcomes {
	if r == nil {
		return nil
	}
	return &r.Outcomes
}

// Len is [Outcomes.Len].
func (v *Values) Len() int { return v.outcomes().Len() }

// Key is [Outcomes.Key].
func (v *Values) Key(i int) string { return v.outcomes().Key(i) }

// Err is [Outcomes.Err].
func (v *Values) Err(i int) error { return v.outcomes().Err(i) }

// Outcome is [Outcomes.Outcome].
func (v *Values) Outcome(i int) routing.Outcome { return v.outcomes().Outcome(i) }

// Strategy is [Outcomes.Strategy].
func (v *Values) Strategy() Strategy { return v.outcomes().Strategy() }

// Retry is [Outcomes.Retry].
func (v *Values) Retry(ctx context.Context, x Executor) error { return v.outcomes().Retry(ctx, x) }

// Len is [Outcomes.Len].
func (r *Results) Len() int { return r.outcomes().Len() }

// Key is [Outcomes.Key].
func (r *Results) Key(i int) string { return r.outcomes().Key(i) }

// Err is [Outcomes.Err].
func (r *Results) Err(i int) error { return r.outcomes().Err(i) }

// Outcome is [Outcomes.Outcome].
func (r *Results) Outcome(i int) routing.Outcome { return r.outcomes().Outcome(i) }

// Strategy is [Outcomes.Strategy].
func (r *Results) Strategy() Strategy { return r.outcomes().Strategy() }

// Retry is [Outcomes.Retry].
func (r *Results) Retry(ctx context.Context, x Executor) error { return r.outcomes().Retry(ctx, x) }

// Len is [Outcomes.Len].
func (v *TypedValues[V]) Len() int { return v.outcomes().Len() }

// Key is [Outcomes.Key].
func (v *TypedValues[V]) Key(i int) string { return v.outcomes().Key(i) }

// Err is [Outcomes.Err].
func (v *TypedValues[V]) Err(i int) error { return v.outcomes().Err(i) }

// Outcome is [Outcomes.Outcome].
func (v *TypedValues[V]) Outcome(i int) routing.Outcome { return v.outcomes().Outcome(i) }

// Strategy is [Outcomes.Strategy].
func (v *TypedValues[V]) Strategy() Strategy { return v.outcomes().Strategy() }

// Retry is [Outcomes.Retry].
func (v *TypedValues[V]) Retry(ctx context.Context, x Executor) error {
	return v.outcomes().Retry(ctx, x)
}
