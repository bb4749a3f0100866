package jsonloss

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A scribbler uses its input as scratch space.
type scribbler struct{}

func (*scribbler) UnmarshalText(text []byte) error {
	clear(text)
	return nil
}

// The text can be a constant, or belong to a cache.
func TestUnmarshalLeavesItsTextUnchanged(t *testing.T) {
	type tree struct {
		Children []*tree
		A        *scribbler
	}
	for text, target := range map[string]any{
		`"a"`:                      new(scribbler),
		`["a"]`:                    new([]scribbler),
		`{"a":1}`:                  new(map[scribbler]int),
		`{"b":"a"}`:                new(map[string]*scribbler),
		`{"Children":[{"A":"a"}]}`: new(tree),
		`{"A":"a"}`:                &struct{ A any }{new(scribbler)},
	} {
		given := strings.Clone(text)
		require.NoError(t, Unmarshal(given, target))
		require.Equal(t, text, given)
	}
}

func TestUsualTypesNeedNoCopyOfTheText(t *testing.T) {
	var row struct {
		Names map[string][]string
		At    *time.Time
		Data  []byte
		Raw   json.RawMessage
	}
	require.False(t, shapeOf(reflect.TypeOf(&row)).exposesText)
	const text = `{"Names":{"a":["\u00e4"]},"At":"2020-01-02T03:04:05Z","Data":"AQI=","Raw":[1]}` // in read-only memory
	require.NoError(t, Unmarshal(text, &row))
	require.Equal(t, []byte{1, 2}, row.Data)
	clear(row.Data)
	clear(row.Raw)
}
