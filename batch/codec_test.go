package batch_test

import (
	"database/sql/driver"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"math/big"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/routing"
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

	// A tagged struct has said what it stores.
	tagged struct {
		Name   string `json:"name"`
		Price  money
		loaded bool
	}

	// opaque has the shape of a message with the opaque API of protobuf.
	opaque struct {
		sizeCache  int32
		hiddenName string
	}

	// These have only the methods that encoding/json/v2 has added.
	amount struct{ cents int64 }
	email  struct{ text string }

	event struct {
		time.Time
		Title string
	}
	// optionalTime replaces the method of its embedded field.
	optionalTime struct {
		time.Time
		IsSet bool
	}
	// nullTime replaces the method that encodes.
	nullTime struct {
		time.Time
		Valid bool
	}
	guard struct{ sync.RWMutex }
)

func (*opaque) ProtoReflect() {}

func (n nullTime) MarshalJSON() ([]byte, error) {
	if !n.Valid {
		return []byte("null"), nil
	}
	return n.Time.MarshalJSON()
}

func (a amount) MarshalJSONTo(e *jsontext.Encoder) error { return e.WriteToken(jsontext.Int(a.cents)) }

func (a *amount) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return jsonv2.UnmarshalDecode(d, &a.cents)
}

func (e email) AppendText(b []byte) ([]byte, error) { return append(b, e.text...), nil }

func (e *email) UnmarshalText(text []byte) error {
	e.text = string(text)
	return nil
}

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
	type route struct {
		From named `json:",embed"`
		To   named `json:",embed"`
	}
	type open struct {
		Name string
		Rest map[string]int `json:",embed"`
	}
	type priced struct {
		amount
		Currency string `json:"currency"`
	}
	for reason, errs := range map[string][]error{
		"field cents of batch_test.money is not exported": {
			encodeErr(money{350}), encodeErr(&money{350}), encodeErr([1]money{{350}}), encodeErr(map[int]money{1: {350}}),
			encodeErr[any](money{350}), encodeErr(struct{ money }{money{350}}), encodeErr(map[string]any{"a": []any{money{350}}}),
			encodeErr(tree{Children: []*tree{nil, {Children: []*tree{{Price: money{350}}}}}}),
		},
		"is not exported": {
			encodeErr(&counted), encodeErr(tagged{Price: money{350}}), encodeErr(&opaque{hiddenName: "a"}),
			encodeErr(map[string]big.Int{"its method needs a pointer": *big.NewInt(1)}),
		},
		"has the JSON name of another field": {
			encodeErr(shadowed{named{"a"}, "b"}), encodeErr(ambiguous{named: named{"a"}}), encodeErr(route{named{"a"}, named{"b"}}),
		},
		"member with the JSON name of another field": {encodeErr(open{Rest: map[string]int{"name": 1}})},
		"field Title of batch_test.event":            {encodeErr(event{time.Now(), "launch"}), encodeErr(struct{ event }{event{time.Now(), "launch"}})},
		"field Currency":                             {encodeErr(priced{amount{350}, "EUR"})},
		"not valid UTF-8": {
			encodeErr(binary), encodeErr([]named{{binary}}), encodeErr(map[string]int{binary: 1}), encodeErr[any](binary),
			encodeErr(map[string]any{binary: 1}), encodeErr(email{binary}), encodeErr(map[string]any{"a": &named{binary}}),
		},
		"base64": {encodeErr(map[string]any{"name": []byte("s3cr3t")}), encodeErr[any](struct{ Name []byte }{[]byte("a")})},
		"beyond 2^53": {
			encodeErr[any](int64(large)), encodeErr([]any{int64(-large)}), encodeErr(map[string]any{"a": []uint64{large}}),
			encodeErr[any](struct{ ID int64 }{large}), encodeErr[any](json.Number("9007199254740993")),
			encodeErr[any](amount{large}), encodeErr[any](new(big.Int).Lsh(big.NewInt(1), 80)),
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
		encodeErr(tagged{Name: "a", loaded: true}), encodeErr(&opaque{sizeCache: 1}), encodeErr([]amount{{350}}), encodeErr(map[email]email{{"a"}: {"b"}}),
		encodeErr(time.Now()), encodeErr(netip.IPv6Loopback()), encodeErr([]big.Int{*big.NewInt(1 << 60)}), encodeErr(json.RawMessage(`"\ufffd"`)),
		encodeErr(event{Time: time.Now()}), encodeErr(optionalTime{time.Now(), true}),
		encodeErr(nullTime{Time: time.Now()}), encodeErr(struct{ nullTime }{nullTime{Time: time.Now()}}), encodeErr(event{Time: time.Time{}.Local()}),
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

func TestJSONCodecRefusesStoredTextThatIsNotUTF8(t *testing.T) {
	for _, stored := range []string{"{\"Name\":\"s3cr3t\xe9\"}", "{\"Other\":\"\xe9\",\"Name\":\"\ufffd\xe9\"}", `{"Name":"\ud800"}`} {
		err := batch.JSONCodec[named]{}.Decode(stored, new(named))
		require.Error(t, err, stored)
		require.NotContains(t, err.Error(), "s3cr3t")
	}
}

func TestJSONCodecKeepsInvalidTextThatJSONDoesNotReplace(t *testing.T) {
	type response struct {
		Name string
		Body json.RawMessage
	}
	var codec batch.JSONCodec[response]
	for _, body := range []string{`"cut \ud83d"`, "\"caf\xe9\""} {
		want, stored := response{"\ufffd", json.RawMessage(body)}, "{\"Name\":\"\ufffd\",\"Body\":"+body+"}"
		text, err := codec.Encode(want)
		require.NoError(t, err)
		require.Equal(t, stored, text)
		var got response
		require.NoError(t, codec.Decode(stored, &got))
		require.Equal(t, want, got)
		require.NoError(t, batch.JSONCodec[named]{}.Decode(stored, new(named)), "the type skips the body")
		require.ErrorContains(t, encodeErr(response{"\xe9", want.Body}), "not valid UTF-8")
	}
}

// A logEntry has a method only for encoding.
type logEntry struct{ Meta map[string]any }

func (e logEntry) MarshalJSON() ([]byte, error) { return json.Marshal(map[string]any{"Meta": e.Meta}) }

func TestJSONCodecRoundsNoIntegerInAnyKindOfInterface(t *testing.T) {
	type row struct {
		ID     int64
		Entry  logEntry
		Values []driver.Value
	}
	for stored, isRounded := range map[string]bool{
		`{"Entry":{"Meta":{"id":9007199254740993}}}`: true,
		`{"Values":[1, 9007199254740993]}`:           true,
		`{"Values":[{"id":9007199254740993}]}`:       true,
		`{"ID":9007199254740993,"Values":[9007199254740992,"9007199254740993",{"a":[null]}],"x":9007199254740993}`: false,
	} {
		err := batch.JSONCodec[row]{}.Decode(stored, new(row))
		require.Equal(t, isRounded, err != nil, "%s: %v", stored, err)
	}
}

func TestValueThatJSONWouldChangeFailsOnlyItsKey(t *testing.T) {
	runLargeCall(t, "MSetAs", func(c *largeCall) {
		ctx, codec := c.Context(), batch.JSONCodec[money]{}
		done, err := batch.MSetAs(ctx, c.client, codec, []batch.Item[money]{{Key: "{a}1"}, {Key: "{a}2", Value: money{350}}})
		require.Nil(c, done, "a call in one slot is atomic")
		require.ErrorContains(c, err, "encode item 1: JSON would change")
		require.Zero(c, c.client.DBSize(ctx).Val())

		done, err = batch.MSetAs(ctx, c.client, codec, []batch.Item[money]{{Key: "a"}, {Key: "s3cr3t", Value: money{350}}})
		for _, err := range []error{err, done.Retry(ctx, c.client)} {
			require.ErrorContains(c, err, "1 of 2 keys failed; position 1: mset: encode item 1: JSON would change")
			require.NotContains(c, err.Error(), "s3cr3t")
		}
		require.Equal(c, routing.NotExecuted, done.Outcome(1))
		require.EqualValues(c, 1, done.Count())
		require.Equal(c, []any{"{}", nil}, c.client.MGet(ctx, "a", "s3cr3t").Val())

		for _, strategy := range []batch.Strategy{batch.Serial, batch.Pipelined, batch.Parallel} { // some nodes get no key at all
			items := []batch.Item[money]{{Key: "a", Value: money{350}}, {Key: "b", Value: money{350}}, {Key: "{c}1"}, {Key: "{c}2"}}
			done, err = batch.MSetAs(ctx, c.client, codec, items, batch.WithStrategy(strategy), batch.WithLimits(batch.Limits{Keys: 1}))
			require.ErrorContains(c, err, "2 of 4 keys failed")
			require.EqualValues(c, 2, done.Count())
			require.ErrorContains(c, done.Retry(ctx, c.client), "2 of 4 keys failed")
		}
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
