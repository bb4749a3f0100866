package lualib

import (
	"fmt"
	"math"
	"slices"

	"github.com/slotmesh/slotmesh/internal/refnode/lua"
)

// jsonSettings are the settings of one cjson instance. Each lua.Value field is true, false or a string.
type jsonSettings struct {
	sparseAsObject, encodeInvalid, decodeInvalid, keepBuffer     lua.Value
	sparseRatio, sparseSafe, encodeDepth, decodeDepth, precision int
}

func newJSON(s *lua.State) *lua.Table {
	j := &jsonSettings{
		sparseAsObject: false, encodeInvalid: false, decodeInvalid: true, keepBuffer: true,
		sparseRatio: 2, sparseSafe: 10, encodeDepth: 1000, decodeDepth: 1000, precision: 14,
	}
	const most = math.MaxInt32
	library := s.NewLibrary(map[string]lua.Native{
		"encode":                  j.encode,
		"decode":                  j.decode,
		"new":                     func(c lua.Call) []lua.Value { return lua.Values(newJSON(c.State)) },
		"encode_sparse_array":     configure(switchOption(&j.sparseAsObject), intOption(&j.sparseRatio, 0, most), intOption(&j.sparseSafe, 0, most)),
		"encode_max_depth":        configure(intOption(&j.encodeDepth, 1, most)),
		"decode_max_depth":        configure(intOption(&j.decodeDepth, 1, most)),
		"encode_number_precision": configure(intOption(&j.precision, 1, 14)),
		"encode_keep_buffer":      configure(switchOption(&j.keepBuffer)),
		"encode_invalid_numbers":  configure(switchOption(&j.encodeInvalid, "null")),
		"decode_invalid_numbers":  configure(switchOption(&j.decodeInvalid)),
	})
	library.Set("null", lua.Null{})
	library.Set("_NAME", "cjson")
	library.Set("_VERSION", "2.1.0")
	return library
}

// An option is a function that reads or changes one cjson setting. If argument i is not nil, the function stores that
// argument as the new value. The function always returns the current value of the setting.
type option func(c lua.Call, i int) lua.Value

func configure(options ...option) lua.Native {
	return func(c lua.Call) (values []lua.Value) {
		c.Require(len(c.Args) <= len(options), len(options)+1, "found too many arguments")
		for i, apply := range options {
			values = append(values, apply(c, i+1))
		}
		return values
	}
}

func intOption(setting *int, least, most int) option {
	return func(c lua.Call, i int) lua.Value {
		n := c.IntOr(i, *setting)
		c.Require(n >= least && n <= most, 1, fmt.Sprintf("expected integer between %d and %d", least, most))
		*setting = n
		return float64(n)
	}
}

func switchOption(setting *lua.Value, words ...string) option {
	return func(c lua.Call, i int) lua.Value {
		switch v := c.Arg(i); v {
		case nil:
		case true, "on":
			*setting = true
		case false, "off":
			*setting = false
		default:
			c.Require(slices.Contains(words, c.Text(i)), i, "invalid option '"+c.Text(i)+"'")
			*setting = v
		}
		return *setting
	}
}
