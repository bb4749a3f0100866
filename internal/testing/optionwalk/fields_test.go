//go:build integration

package optionwalk

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"

	"github.com/slotmesh/slotmesh"
)

var (
	clusterOptions   = reflect.TypeFor[redis.ClusterOptions]()
	plainOptions     = reflect.TypeFor[redis.Options]()
	failoverOptions  = reflect.TypeFor[redis.FailoverOptions]()
	universalOptions = reflect.TypeFor[redis.UniversalOptions]()
	ourOptions       = reflect.TypeFor[slotmesh.Options]()
)

// fields has the paths of the exported fields in each type of options, such as "Retry.MaxWait". A path has one meaning in all types.
var fields = map[reflect.Type][]string{
	clusterOptions:   pathsIn(clusterOptions),
	plainOptions:     pathsIn(plainOptions),
	failoverOptions:  pathsIn(failoverOptions),
	universalOptions: pathsIn(universalOptions),
	ourOptions:       pathsIn(ourOptions),
}

func hasField(options reflect.Type, path string) bool { return slices.Contains(fields[options], path) }

// pathsIn also enters nested structs, except those of the standard library. A pointer to one is an option itself.
func pathsIn(options reflect.Type) (paths []string) {
	for field := range options.Fields() {
		if !field.IsExported() {
			continue
		}
		inner := field.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		nested := inner.Kind() == reflect.Struct && strings.Contains(inner.PkgPath(), ".")
		if !nested || inner != field.Type {
			paths = append(paths, field.Name)
		}
		if nested {
			for _, path := range pathsIn(inner) {
				paths = append(paths, field.Name+"."+path)
			}
		}
	}
	return paths
}

// fieldAt returns a field of the struct to which options points. It allocates the structs on the way.
func fieldAt(options any, path string) reflect.Value {
	v := reflect.ValueOf(options)
	for name := range strings.SplitSeq(path, ".") {
		if v.Kind() == reflect.Pointer && v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		v = reflect.Indirect(v).FieldByName(name)
	}
	return v
}

func TestEachFieldHasValuesOrAReason(t *testing.T) {
	walked, known := make(map[string]bool), make(map[string]bool)
	for _, v := range usual {
		walked[v.field] = true
	}
	total := 0
	for options, paths := range fields {
		total += len(paths)
		for _, path := range paths {
			known[path] = true
			assert.True(t, walked[path] != (leftOut[path] != ""), "%v.%s needs either usual values or a reason in values_test.go", options, path)
		}
	}
	for path := range walked {
		assert.True(t, known[path], "%s has values, but is no field", path)
	}
	for path := range leftOut {
		assert.True(t, known[path], "%s is left out, but is no field", path)
	}
	t.Logf("%d fields with %d names: %d have %d values, and %d are left out", total, len(known), len(walked), len(usual), len(leftOut))
}
