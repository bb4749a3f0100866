//go:build integration

package typedcheck

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"
)

// sortElements sorts the elements of a reply, because some replies have random order.
func sortElements(values []any) { values[0] = sorted(values[0]) }

// roundTimes rounds times and durations, because they differ slightly between two calls.
func roundTimes(values []any) {
	for i := range values {
		values[i] = rounded(reflect.ValueOf(&values[i]).Elem()).Interface()
	}
}

// sorted returns a copy of a slice, sorted by the printed text of the elements.
func sorted(list any) any {
	v := reflect.ValueOf(list)
	if v.Kind() != reflect.Slice || v.Len() < 2 {
		return list
	}
	elements := make([]reflect.Value, v.Len())
	for i := range elements {
		elements[i] = v.Index(i)
	}
	slices.SortFunc(elements, func(x, y reflect.Value) int {
		return cmp.Compare(fmt.Sprint(x), fmt.Sprint(y))
	})
	return reflect.Append(reflect.MakeSlice(v.Type(), 0, v.Len()), elements...).Interface()
}

// rounded returns a copy of v with durations rounded to minutes. It also sets every nonzero time to one fixed value.
func rounded(v reflect.Value) reflect.Value {
	to := reflect.New(v.Type()).Elem()
	to.Set(v)
	switch at := to.Addr().Interface().(type) {
	case *time.Duration:
		*at = at.Round(time.Minute)
		return to
	case *time.Time:
		if !at.IsZero() {
			*at = time.Unix(1, 0)
		}
		return to
	}
	switch v.Kind() {
	case reflect.Interface, reflect.Pointer:
		if v.IsNil() {
			break
		}
		elem := rounded(v.Elem())
		if v.Kind() == reflect.Interface {
			to.Set(elem)
		} else {
			to.Set(reflect.New(elem.Type()))
			to.Elem().Set(elem)
		}
	case reflect.Slice:
		if v.IsNil() {
			break
		}
		to.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
		for i := range v.Len() {
			to.Index(i).Set(rounded(v.Index(i)))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				to.Field(i).Set(rounded(v.Field(i)))
			}
		}
	}
	return to
}
