package batch

import (
	"encoding/json"
	"errors"
	"fmt"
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
// In a string that is not valid UTF-8, each invalid byte becomes U+FFFD, without an error. Keep binary data in a []byte.
type JSONCodec[V any] struct{}

// Encode calls json.Marshal.
func (JSONCodec[V]) Encode(value V) (string, error) {
	data, err := json.Marshal(&value) // the pointer lets json find a MarshalJSON with a pointer receiver
	return string(data), err
}

// Decode calls json.Unmarshal.
func (JSONCodec[V]) Decode(data string, value *V) error { return json.Unmarshal([]byte(data), value) }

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
type decodeError struct {
	key string
	err error
}

func (e *decodeError) Error() string { return fmt.Sprintf("decode key %s: %v", quote(e.key), e.err) }
func (e *decodeError) Unwrap() error { return e.err }
