package jsonloss

import (
	"bytes"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"reflect"
	"strconv"
)

// Unmarshal is json.Unmarshal, but fails if the text is not UTF-8, or has an integer that an empty interface would round.
// Another program may have stored such a text, and an update would write the changed one back.
func Unmarshal(text string, pointer any) error {
	if shapeOf(reflect.TypeOf(pointer)).hasInterface {
		return jsonv2.Unmarshal([]byte(text), pointer, exactOptions)
	}
	return jsonv2.Unmarshal([]byte(text), pointer, options)
}

// exactOptions cost a lookup for each value, so only the types that need them get them.
var exactOptions = jsonv2.JoinOptions(options, jsonv2.WithUnmarshalers(jsonv2.UnmarshalFromFunc(unmarshalExactly)))

func unmarshalExactly(d *jsontext.Decoder, target *any) error {
	if d.PeekKind() != '0' || *target != nil {
		return errors.ErrUnsupported // the usual rules apply
	}
	literal, err := d.ReadValue()
	if err != nil {
		return err
	}
	n, err := strconv.ParseFloat(string(literal), 64)
	if err != nil {
		return errHugeNumber
	}
	isLargeInteger := (n >= maxExact || n <= -maxExact) && !bytes.ContainsAny(literal, ".eE")
	if isLargeInteger && strconv.FormatFloat(n, 'f', -1, 64) != string(literal) {
		return errLargeInteger
	}
	*target = n
	return nil
}

var errHugeNumber = &Error{"a number in an interface is beyond the range of a float64: use a json.Number"}
