package jsonloss

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A generator makes random types and values of them. Fields have few names, so that they often displace each other.
type generator struct {
	*rand.Rand
	made []reflect.Type
	last int // each number and string is different, so a value in the wrong field shows
}

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *generator) anyType(depth int) reflect.Type {
	switch n := g.IntN(10); {
	case depth == 0 || n < 4:
		return pick(g, reflect.TypeFor[int64](), reflect.TypeFor[string](), reflect.TypeFor[any](), reflect.TypeFor[time.Time]())
	case n == 4:
		return reflect.SliceOf(g.anyType(depth - 1))
	case n == 5:
		return reflect.MapOf(reflect.TypeFor[string](), g.anyType(depth-1))
	case n == 6:
		return reflect.PointerTo(g.structType(depth - 1))
	default:
		return g.structType(depth - 1)
	}
}

func (g *generator) structType(depth int) reflect.Type {
	if len(g.made) > 0 && g.IntN(4) == 0 {
		return pick(g, g.made...)
	}
	var fields []reflect.StructField
	isTagged := g.IntN(4) > 0
	for _, n := range g.Perm(5)[:1+g.IntN(3)] {
		f := reflect.StructField{Name: string(rune('A' + n)), Type: g.anyType(depth)}
		target := withoutPointer(f.Type)
		isStruct := target.Kind() == reflect.Struct && target.Name() == ""
		switch {
		case isStruct && g.IntN(3) == 0:
			f.Anonymous = true
		case !isTagged && g.IntN(8) == 0:
			f.Name, f.PkgPath = strings.ToLower(f.Name), "jsonloss"
		case isTagged && (isStruct || target.Kind() == reflect.Map) && g.IntN(2) == 0:
			f.Tag = `json:",embed"`
		case isTagged:
			f.Tag = reflect.StructTag(fmt.Sprintf("json:%q", pick(g, "", "", "A", "a", "B'", "'", "-,", "<")+pick(g, "", ",omitempty", ",omitzero", ",omitempty ", ", omitzero", ",case:strict")))
		}
		fields = append(fields, f)
	}
	g.made = append(g.made, reflect.StructOf(fields))
	return g.made[len(g.made)-1]
}

// fill leaves nothing zero, so each field that JSON drops makes the round trip fail.
func (g *generator) fill(v reflect.Value) {
	v = reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem() // also for an unexported field
	g.last++
	switch v.Kind() {
	case reflect.Int64:
		v.SetInt(1<<60 + int64(g.last))
	case reflect.String:
		v.SetString(fmt.Sprint(g.last, pick(g, "", "", "", "", "", `\`, `"}`, "<\u2028", "\ufffd", "\xff")))
	case reflect.Interface:
		v.Set(reflect.ValueOf(pick[any](g, "text", 0.5, 1e300, true, []any{"a"}, map[string]any{"a": 1.0}, "a", "b", []byte{1}, int64(1<<60+1))))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		g.fill(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		g.fill(v.Index(0))
	case reflect.Map:
		element := reflect.New(v.Type().Elem()).Elem()
		g.fill(element)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf(pick(g, "key", "key", "A", "b")), element)
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[time.Time]() {
			v.Set(reflect.ValueOf(time.Unix(int64(g.last), 0).UTC()))
			return
		}
		for i := range v.NumField() {
			g.fill(v.Field(i))
		}
	}
}

// Marshal refuses a value exactly if it does not survive a round trip, and otherwise gives the text of package json.
func FuzzTypes(f *testing.F) {
	for seed := range uint64(300) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 0))}
		typ := g.structType(2)
		value, back := reflect.New(typ), reflect.New(typ)
		g.fill(value.Elem())
		plain, err := json.Marshal(value.Interface())
		require.NoError(t, err)
		survives := json.Unmarshal(plain, back.Interface()) == nil && reflect.DeepEqual(value.Interface(), back.Interface())

		text, err := Marshal(value.Interface())
		require.Equal(t, survives, err == nil, "%v\n%s\n%v", typ, plain, err)
		if !survives {
			return
		}
		require.Equal(t, string(plain), text)
		require.NoError(t, FindMissing(typ)(text), typ)
		zero, err := Marshal(reflect.New(typ).Interface())
		require.NoError(t, err)
		require.NoError(t, FindMissing(typ)(zero), typ)
		require.Equal(t, zero == "{}", FindMissing(typ)("{}") == nil, "%v\n%s", typ, zero)

		if !shapeOf(typ).hasFallback {
			stored := strings.TrimSuffix(text, "}") + `,"unknown":1}`
			merged, err := KeepUnknown(typ, stored, text)
			require.NoError(t, err)
			require.Equal(t, stored, merged, typ)
		}
	})
}

// No text that the type can read confuses the cursor, and keeping its members changes nothing that the type sees.
func FuzzTexts(f *testing.F) {
	f.Add(`{"Lines":[{"SKU":"a\\","x":{"y":[1e3,null]}},null],"ByShop":{"\u0061":{"z":"\""}},"Owner":{"Login":"a","x":[]}}`)
	f.Add(` {"total" : {"x":true} , "Pair":[1,{}],"Extra":[{"a":-0.5}], "Main":{"":0}} `)
	f.Fuzz(func(t *testing.T, stored string) {
		typ := reflect.TypeFor[cart]()
		old, err := recode(typ, stored)
		if err != nil {
			return
		}
		_ = FindMissing(typ)(stored)
		require.Equal(t, strings.TrimSpace(stored), parse(stored).text)
		if merged, err := KeepUnknown(typ, stored, old); err == nil {
			again, err := recode(typ, merged)
			require.NoError(t, err)
			require.Equal(t, old, again)
		}
	})
}
