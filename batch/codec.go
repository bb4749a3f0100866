package batch

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/slotmesh/slotmesh/internal/client/jsonloss"
)

// A Codec converts between values of type V and the strings that Redis stores. A string may hold any bytes. Both
// methods must be safe for concurrent use.
type Codec[V any] interface {
	Encode(value V) (string, error)
	// Decode stores the result in *value, which is the zero value before the call.
	Decode(data string, value *V) error
}

// JSONCodec stores values as JSON text, with package encoding/json. The servers need no JSON module.
//
// Encode refuses a value that JSON would change without an error. That is a value with one of these:
//
//   - data in a field that JSON drops, such as an unexported field, unless the field has the tag `json:"-"`
//   - a string that is not valid UTF-8
//   - an integer beyond 2^53 inside an interface such as `any`, which would come back as a rounded float64
//   - a []byte inside an interface, which would come back as a string in base64
//
// Locks and the internal fields of protobuf messages are no data. A type with its own MarshalJSON decides for itself what to keep.
type JSONCodec[V any] struct{}

// Encode calls json.Marshal, and checks that nothing is lost.
func (JSONCodec[V]) Encode(value V) (string, error) {
	data, err := json.Marshal(&value) // the pointer lets json find a MarshalJSON with a pointer receiver
	if err == nil {
		err = jsonloss.Find(&value, data)
	}
	if err != nil {
		return "", err
	}
	return string(data), nil
}

// Decode calls json.Unmarshal. It fails if that has rounded an integer inside an interface.
func (JSONCodec[V]) Decode(data string, value *V) error {
	if err := json.Unmarshal([]byte(data), value); err != nil {
		return err
	}
	return jsonloss.FindRounded(value, data)
}

// StringCodec stores strings unchanged.
type StringCodec struct{}

// Encode returns the value.
func (StringCodec) Encode(value string) (string, error) { return value, nil }

// Decode stores the data.
func (StringCodec) Decode(data string, value *string) error {
	*value = data
	return nil
}

// BytesCodec stores byte slices unchanged.
type BytesCodec struct{}

// Encode returns a copy of the value.
func (BytesCodec) Encode(value []byte) (string, error) { return string(value), nil }

// Decode stores a copy of the data, which the caller may modify.
func (BytesCodec) Decode(data string, value *[]byte) error {
	*value = []byte(data)
	return nil
}

var errNilCodec = errors.New("nil codec: want one such as batch.JSONCodec")

// A decodeError is the error of a key whose value was read, but does not fit the caller's type.
type decodeError struct{ err error }

func (e *decodeError) Error() string { return fmt.Sprintf("decode value: %v", e.err) }
func (e *decodeError) Unwrap() error { return e.err }
