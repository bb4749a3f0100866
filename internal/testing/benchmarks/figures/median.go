// Package figures has the statistics and the number formats of the benchmarks.
package figures

import "slices"

type number interface{ ~int64 | ~float64 }

// Sorted returns the values of one field of all samples, in ascending order.
func Sorted[S any, T number](samples []S, field func(S) T) []T {
	values := make([]T, len(samples))
	for i, s := range samples {
		values[i] = field(s)
	}
	slices.Sort(values)
	return values
}

// Median returns the median of one field. If the number of samples is even, this is the mean of the
// two middle values. If there are no samples, it is 0.
func Median[S any, T number](samples []S, field func(S) T) T {
	values := Sorted(samples, field)
	n := len(values)
	if n == 0 {
		return 0
	}
	return (values[(n-1)/2] + values[n/2]) / 2
}
