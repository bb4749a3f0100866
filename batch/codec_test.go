package batch_test

import (
	"encoding/json"
	"math/big"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
)

func encodeErr[V any](value V) error {
	_, err := batch.JSONCodec[V]{}.Encode(value)
	return err
}

type (
	money struct{ cents int64 }
	tree  struct {
		Children []*tree
		Price    money
	}
	named     struct{ Name string }
	alsoNamed struct{ Name string }

	// message has the shape of a generated protobuf type.
	message struct {
		state         *int
		sizeCache     int32
		unknownFields []byte
		hiddenName    string
		Name          string
	}

	event struct {
		time.Time
		Title string
	}
	// optionalTime replaces the method of its embedded field.
	optionalTime struct {
		time.Time
		IsSet bool
	}
	guard struct{ sync.RWMutex }
)

func (*message) ProtoReflect() {}

func (o *optionalTime) UnmarshalJSON(data []byte) error {
	o.IsSet = true
	return o.Time.UnmarshalJSON(data)
}

func TestJSONCodecRefusesWhatJSONWouldChange(t *testing.T) {
	const large, binary = 1<<53 + 1, "s3cr3t\xff"
	var counted struct{ N atomic.Int64 }
	counted.N.Store(1)
	type shadowed struct {
		named
		Name string
	}
	type ambiguous struct {
		named
		*alsoNamed
	}
	for reason, errs := range map[string][]error{
		"field cents of batch_test.money is not exported": {
			encodeErr(money{350}), encodeErr(&money{350}), encodeErr([1]money{{350}}), encodeErr(map[int]money{1: {350}}),
			encodeErr[any](money{350}), encodeErr(struct{ money }{money{350}}), encodeErr(map[string]any{"a": []any{money{350}}}),
			encodeErr(tree{Children: []*tree{nil, {Children: []*tree{{Price: money{350}}}}}}),
		},
		"is not exported": {
			encodeErr(&counted), encodeErr(&message{hiddenName: "a"}),
			encodeErr(map[string]big.Int{"its method needs a pointer": *big.NewInt(1)}),
		},
		"has the JSON name of another field": {encodeErr(shadowed{named{"a"}, "b"}), encodeErr(ambiguous{named: named{"a"}})},
		"field Title of batch_test.event":    {encodeErr(event{time.Now(), "launch"})},
		"not valid UTF-8": {
			encodeErr(binary), encodeErr([]named{{binary}}), encodeErr(map[string]int{binary: 1}), encodeErr[any](binary),
			encodeErr(map[string]any{binary: 1}), encodeErr(map[string]any{"a": &named{binary}}),
		},
		"base64": {encodeErr(map[string]any{"name": []byte("s3cr3t")}), encodeErr[any](struct{ Name []byte }{[]byte("a")})},
		"beyond 2^53": {
			encodeErr[any](int64(large)), encodeErr([]any{int64(-large)}), encodeErr(map[string]any{"a": []uint64{large}}),
			encodeErr[any](struct{ ID int64 }{large}), encodeErr[any](json.Number("9007199254740993")),
			encodeErr[any](new(big.Int).Lsh(big.NewInt(1), 80)),
		},
	} {
		for i, err := range errs {
			require.ErrorContains(t, err, reason, "case %d", i)
			require.NotContains(t, err.Error(), "s3cr3t")
		}
	}
}

func TestJSONCodecAcceptsWhatJSONKeeps(t *testing.T) {
	type row struct {
		named
		*tree
		sync.Mutex
		guard   guard
		once    *sync.Once
		memo    []string
		derived string `json:"-"`
		Secret  string `json:"-"`
		ID      int64
		Digest  []byte
		Text    string
		Extra   map[string]any
	}
	locked := &row{
		once: new(sync.Once), memo: []string{}, derived: "a", Secret: "\xff", ID: 1 << 60, Digest: []byte{0xff}, Text: "\ufffd \\ufffd",
		Extra: map[string]any{"n": int64(1 << 53), "f": 1e300, "t": time.Now(), "keys": map[int64]bool{1 << 60: true}, "nil": nil},
	}
	locked.Lock()
	defer locked.Unlock()
	locked.guard.RLock()
	defer locked.guard.RUnlock()
	type quoted struct {
		ID int64 `json:",string"`
	}
	for i, err := range []error{
		encodeErr(locked), encodeErr(money{}), encodeErr[*money](nil), encodeErr[any](nil), encodeErr[any](quoted{1 << 60}),
		encodeErr(&message{state: new(int), sizeCache: 7, unknownFields: []byte{1}, Name: "a"}),
		encodeErr(time.Now()), encodeErr(netip.IPv6Loopback()), encodeErr([]big.Int{*big.NewInt(1 << 60)}), encodeErr(json.RawMessage(`"\ufffd"`)),
		encodeErr(event{Time: time.Now()}), encodeErr(optionalTime{time.Now(), true}),
	} {
		require.NoError(t, err, "case %d", i)
	}
}

func TestJSONCodecRefusesToRoundAStoredInteger(t *testing.T) {
	type row struct {
		ID    int64
		Extra map[string]any
	}
	for stored, isRounded := range map[string]bool{
		`{"Extra":{"id":9007199254740993}}`:                        true,
		`{"Extra":{"ids":[1,-1152921504606846977]}}`:               true,
		`{"ID":9007199254740993,"Extra":{"id":9007199254740993}}`:  true,
		`{"ID":9007199254740993,"Extra":{"n":9007199254740992}}`:   false,
		`{"Extra":{"f":1e300,"g":1152921504606847000}}`:            false,
		`{"Unknown":1152921504606846977,"Extra":{"f":1e18}}`:       false,
		`{"Extra":{"text":"9007199254740993","n":-9007199254740}}`: false,
	} {
		err := batch.JSONCodec[row]{}.Decode(stored, new(row))
		require.Equal(t, isRounded, err != nil, "%s: %v", stored, err)
	}
}

func TestValueThatJSONWouldChangeIsNotWritten(t *testing.T) {
	runLargeCall(t, "MSetAs", func(c *largeCall) {
		items := []batch.Item[money]{{Key: "a"}, {Key: "s3cr3t", Value: money{350}}}
		done, err := batch.MSetAs(c.Context(), c.client, batch.JSONCodec[money]{}, items)
		require.Nil(c, done)
		require.ErrorContains(c, err, "encode item 1: JSON would change")
		require.NotContains(c, err.Error(), "s3cr3t")
		require.Zero(c, c.client.DBSize(c.Context()).Val())
	})
}

func benchmarkEncode[V any](b *testing.B, name string, value V) {
	b.Run(name+"/json", func(b *testing.B) {
		encode := func(value V) string {
			data, _ := json.Marshal(&value)
			return string(data)
		}
		for b.Loop() {
			encode(value)
		}
	})
	b.Run(name+"/codec", func(b *testing.B) {
		for b.Loop() {
			_ = encodeErr(value)
		}
	})
}

func BenchmarkJSONCodec(b *testing.B) {
	type line struct {
		SKU, Title string
		Cents      int64
	}
	type order struct {
		ID      int64
		Created time.Time
		Note    string
		Lines   []line
	}
	lines := make([]line, 10)
	for i := range lines {
		lines[i] = line{"sku-123456", "green tea, 100 g", 350}
	}
	benchmarkEncode(b, "struct", order{1, time.Now(), strings.Repeat("note ", 20), lines})
	benchmarkEncode(b, "map", map[string]any{"id": 1, "name": "tea", "tags": []any{"a", "b"}, "price": map[string]any{"cents": 350}})
	benchmarkEncode(b, "unexported", make([]tree, 10))
}
