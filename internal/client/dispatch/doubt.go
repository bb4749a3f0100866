package dispatch

import "fmt"

// A DoubtfulError is the cause of a failure whose outcome is unknown only because of an earlier attempt. Whatever a later attempt
// proves, the earlier one may have run, so an unknown outcome never becomes "not executed".
type DoubtfulError struct{ Last, Earlier error }

// Doubt returns a DoubtfulError. It does not grow with each attempt.
func Doubt(last, earlier error) error {
	if e, ok := earlier.(DoubtfulError); ok {
		earlier = e.Earlier
	}
	return DoubtfulError{last, earlier}
}

func (e DoubtfulError) Error() string {
	return fmt.Sprintf("%v; an earlier attempt ended in: %v", e.Last, e.Earlier)
}

func (e DoubtfulError) Unwrap() []error { return []error{e.Last, e.Earlier} }
