package batch

import (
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
//   - data in an unexported field of a struct that has no `json` tag at all
//   - data in a field that has the JSON name of another field
//   - a string that is not valid UTF-8
//   - an integer beyond 2^53 inside an interface such as `any`, which would come back as a rounded float64
//   - a []byte inside an interface, which would come back as a string in base64
//
// Locks are no data. A type with its own method, such as MarshalJSON, MarshalJSONTo or AppendText, decides for itself what to keep.
//
// With this codec, slotmesh.Update keeps the members that V does not know, and a slotmesh.Loader loads a row again if it lacks a
// member. They cannot do that through a codec that wraps or embeds this one.
type JSONCodec[V any] struct{}

// Encode returns the text of json.Marshal, unless that loses something.
func (JSONCodec[V]) Encode(value V) (string, error) {
	return jsonloss.Marshal(&value) // the pointer lets json find a MarshalJSON with a pointer receiver
}

// Decode is json.Unmarshal. It also fails for text that would become U+FFFD, and for an integer that an interface would round.
func (JSONCodec[V]) Decode(data string, value *V) error { return jsonloss.Unmarshal(data, value) }

// StringCodec stores strings unchanged.
type StringCodec struct{}

// Encode returns the value.
func (StringCodec) Encode(value string) (string, error) { return value, nil }

// Decode stores the data.
func (StringCodec) Decode(data string, value *string) error {
	*value = data
	return nil
}

var errNilCodec = errors.New("nil codec: want one such as batch.JSONCodec")

// A decodeError is the error of a key whose value was read, but does not fit the caller's type.
type decodeError struct{ err error }

func (e *decodeError) Error() string { return fmt.Sprintf("decode value: %v", e.err) }
func (e *decodeError) Unwrap() error { return e.err }
