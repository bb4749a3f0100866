package jsonloss

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type (
	line struct {
		SKU string
		N   int
	}
	Audit struct{ By, Why string }
	cart  struct {
		Coupon string          `json:",omitempty"`
		Main   *line           `json:",omitempty"`
		Total  struct{ N int } `json:",omitzero"`
		Lines  []line          `json:",omitempty"`
		Saved  []line          `json:",omitempty"`
		ByShop map[string]line `json:",omitempty"`
		Extra  any             `json:",omitempty"`
		Pair   *[1]int         `json:",omitempty"`
		Owner  *person         `json:",omitempty"`
	}

	// A person also reads its name from an earlier member.
	person struct {
		Name string `json:",omitempty"`
	}
)

func (p *person) UnmarshalJSON(data []byte) error {
	var both struct{ Name, Login string }
	err := json.Unmarshal(data, &both)
	p.Name = both.Name + both.Login
	return err
}

func update[V any](t *testing.T, stored string, change func(*V)) (string, error) {
	var value V
	require.NoError(t, Unmarshal(stored, &value))
	change(&value)
	changed, err := Marshal(&value)
	require.NoError(t, err)
	return KeepUnknown(reflect.TypeFor[V](), stored, changed)
}

func TestUnknownMembersStayWithTheirObject(t *testing.T) {
	const (
		a, b, c = `{"SKU":"a","N":1,"x":1}`, `{"SKU":"b","N":2,"x":2}`, `{"SKU":"c","N":3,"x":3}`
		added   = `{"SKU":"d","N":4}`
		refused = ""
	)
	lines := func(elements ...string) string { return `{"Lines":[` + strings.Join(elements, ",") + `]}` }
	d := line{"d", 4}
	for name, test := range map[string]struct {
		stored string
		change func(*cart)
		want   string
	}{
		"exact text":            {` { "id" : 9007199254740993, "\u0078":[ "\"}\\" ] }`, func(c *cart) { c.Coupon = "c" }, `{"Coupon":"c","id" : 9007199254740993,"\u0078":[ "\"}\\" ]}`},
		"removed field":         {`{"Coupon":"c","x":1}`, func(c *cart) { c.Coupon = "" }, `{"x":1}`},
		"other case":            {`{"coupon":"c","main":` + a + `}`, func(c *cart) { c.Coupon = "" }, `{"Main":` + a + `}`},
		"removed pointer":       {`{"Main":` + a + `}`, func(c *cart) { c.Main = nil }, `{}`},
		"struct becomes zero":   {`{"Total":{"N":1,"x":1}}`, func(c *cart) { c.Total.N = 0 }, `{"Total":{"x":1}}`},
		"struct was zero":       {`{"Total":{"x":1}}`, func(c *cart) { c.Total.N = 1 }, `{"Total":{"N":1,"x":1}}`},
		"removed entry":         {`{"ByShop":{"a":` + a + `,"b":` + b + `}}`, func(c *cart) { delete(c.ByShop, "a") }, `{"ByShop":{"b":` + b + `}}`},
		"renamed entry":         {`{"ByShop":{"a":` + a + `}}`, func(c *cart) { c.ByShop = map[string]line{"b": c.ByShop["a"]} }, refused},
		"interface":             {`{"Extra":{"a":1},"x":1}`, func(c *cart) { c.Extra = map[string]any{} }, `{"Extra":{},"x":1}`},
		"longer array":          {`{"Pair":[1,2]}`, func(c *cart) { c.Pair[0] = 3 }, `{"Pair":[3,2]}`},
		"name twice":            {`{"Main":` + a + `,"Main":` + b + `}`, func(*cart) {}, refused},
		"own method":            {`{"Owner":{"name":"a","x":1}}`, func(c *cart) { c.Owner.Name = "" }, `{"Owner":{"x":1}}`},
		"own method reads more": {`{"Owner":{"Login":"a","x":1}}`, func(c *cart) { c.Owner.Name = "b" }, `{"Owner":{"Name":"b","x":1}}`},

		"edit":            {lines(a, b), func(c *cart) { c.Lines[0].N = 2 }, lines(`{"SKU":"a","N":2,"x":1}`, b)},
		"edit all":        {lines(a, b), func(c *cart) { c.Lines[0].N, c.Lines[1].N = 7, 7 }, lines(`{"SKU":"a","N":7,"x":1}`, `{"SKU":"b","N":7,"x":2}`)},
		"edit and append": {lines(a), func(c *cart) { c.Lines = []line{{"a", 5}, d} }, lines(`{"SKU":"a","N":5,"x":1}`, added)},
		"prepend":         {lines(a, b), func(c *cart) { c.Lines = slices.Insert(c.Lines, 0, d) }, lines(added, a, b)},
		"delete":          {lines(a, b, c), func(c *cart) { c.Lines = slices.Delete(c.Lines, 1, 2) }, lines(a, c)},
		"queue":           {lines(a, b), func(c *cart) { c.Lines = append(c.Lines[1:], d) }, lines(b, added)},
		"clear":           {lines(a, b), func(c *cart) { c.Lines = c.Lines[:0] }, `{}`},
		"sort known ones": {`{"Lines":[{"SKU":"e","N":5},` + added + `],"x":1}`, func(c *cart) { slices.Reverse(c.Lines) }, `{"Lines":[` + added + `,{"SKU":"e","N":5}],"x":1}`},

		"sort":              {lines(a, b), func(c *cart) { slices.Reverse(c.Lines) }, lines(b, a)},
		"sort and renumber": {lines(a, b), func(c *cart) { c.Lines = []line{{"b", 1}, {"a", 2}} }, lines(`{"SKU":"b","N":1,"x":2}`, `{"SKU":"a","N":2,"x":1}`)},
		"edit and delete":   {lines(a, b), func(c *cart) { c.Lines = []line{{"b", 1}} }, lines(`{"SKU":"b","N":1,"x":2}`)},
		"edit and prepend":  {lines(a), func(c *cart) { c.Lines = []line{d, {"a", 4}} }, lines(added, `{"SKU":"a","N":4,"x":1}`)},
		"newest first":      {lines(a, b), func(c *cart) { c.Lines = []line{d, c.Lines[0]} }, lines(added, a)},
		"append a twin":     {lines(a), func(c *cart) { c.Lines = append(c.Lines, c.Lines[0]) }, lines(a, `{"SKU":"a","N":1}`)},

		"replace":          {lines(a, b), func(c *cart) { c.Lines[0].SKU = "d" }, refused},
		"replace the last": {lines(a, b), func(c *cart) { c.Lines[1].SKU = "d" }, refused},
		"replace all":      {lines(a), func(c *cart) { c.Lines = []line{{"d", 1}} }, refused},
		"rename and sort":  {lines(a, b, c), func(c *cart) { c.Lines = []line{{"b", 2}, {"bb", 1}, {"c", 3}} }, refused},
		"identity twice":   {lines(a, b), func(c *cart) { c.Lines = []line{{"b", 2}, {"a", 5}, {"a", 6}} }, refused},
		"queue of twins":   {lines(a, b, `{"SKU":"a","N":1,"x":2}`), func(c *cart) { c.Lines = append(c.Lines[1:], line{"a", 1}) }, refused},
		"swapped entries":  {`{"ByShop":{"a":` + a + `,"b":` + b + `}}`, func(c *cart) { c.ByShop["a"], c.ByShop["b"] = c.ByShop["b"], c.ByShop["a"] }, refused},
		"rotated objects":  {`{"Main":` + a + `,"ByShop":{"b":` + b + `}}`, func(c *cart) { c.ByShop["b"], c.Main = *c.Main, &d }, refused},
		"assigned object":  {`{"Main":` + a + `}`, func(c *cart) { c.Main = &d }, `{"Main":{"SKU":"d","N":4,"x":1}}`},
		"delete one twin":  {lines(a, `{"SKU":"a","N":1,"x":2}`), func(c *cart) { c.Lines = c.Lines[1:] }, refused},
		"to another list":  {lines(a, b), func(c *cart) { c.Saved, c.Lines = c.Lines[:1], c.Lines[1:] }, refused},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := update(t, test.stored, test.change)
			require.Equal(t, test.want, got)
			require.Equal(t, test.want == refused, err == errCannotKeep, err)
		})
	}
}

func TestElementIsKnownByItsIDOrItsFirstString(t *testing.T) {
	type task struct {
		Title string
		ID    int `json:"Id,omitempty"`
		Size  struct{ N int }
	}
	got, err := update(t, `[{"Title":"a","Id":1,"Size":{"N":1,"x":1}},{"Title":"b","Id":2,"Size":{"N":1,"x":2}}]`, func(l *[]task) {
		*l = (*l)[1:]
		(*l)[0].Title = "a"
	})
	require.NoError(t, err)
	require.Equal(t, `[{"Title":"a","Id":2,"Size":{"N":1,"x":2}}]`, got)

	_, err = update(t, `[{"Title":"a","x":1}]`, func(l *[]task) { (*l)[0].Size.N++ })
	require.Equal(t, errCannotKeep, err, "the title does not replace an omitted ID")

	type counted struct {
		N   int
		SKU string
	}
	_, err = update(t, `[{"N":1,"SKU":"pen","x":1}]`, func(l *[]counted) { (*l)[0].SKU = "ink" })
	require.Equal(t, errCannotKeep, err, "a quantity is no identity")

	got, err = update(t, `{"Day":{"N":1,"x":1},"All":{"N":2,"x":2}}`, func(v *struct{ Day, All struct{ N int } }) { v.Day.N, v.All.N = 2, 3 })
	require.NoError(t, err, "a counter that reaches the old value of another has not moved")
	require.Equal(t, `{"Day":{"N":2,"x":1},"All":{"N":3,"x":2}}`, got)
}

type (
	// leases do not write the entries that have run out.
	leases struct{ left map[string]int }
	// A set writes its members in the order of a map.
	set map[string]bool
	// scores also read an earlier format, which was only the map.
	scores struct{ ByUser map[string]int }
)

func (l *leases) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &l.left) }

func (l leases) MarshalJSON() ([]byte, error) {
	live := maps.Clone(l.left)
	maps.DeleteFunc(live, func(_ string, left int) bool { return left == 0 })
	return json.Marshal(live)
}

func (s set) MarshalJSON() ([]byte, error) { return json.Marshal(slices.Collect(maps.Keys(s))) }

func (s *set) UnmarshalJSON(data []byte) error {
	var members []string
	err := json.Unmarshal(data, &members)
	*s = make(set)
	for _, m := range members {
		(*s)[m] = true
	}
	return err
}

var scoreDecodes int

func (s *scores) UnmarshalJSON(data []byte) error {
	scoreDecodes++
	type plain scores
	if err := json.Unmarshal(data, (*plain)(s)); err != nil || s.ByUser != nil {
		return err
	}
	return json.Unmarshal(data, &s.ByUser)
}

func TestEntriesThatATypeDropsStayDropped(t *testing.T) {
	got, err := update(t, `{"L":{"a":0,"b":0,"c":1},"x":1}`, func(v *struct{ L leases }) { delete(v.L.left, "a") })
	require.NoError(t, err)
	require.Equal(t, `{"L":{"c":1},"x":1}`, got)
}

func TestOrderOfASetIsNoChange(t *testing.T) {
	type post struct {
		Tags  set
		Owner person
	}
	for range 20 {
		got, err := update(t, `{"Tags":["a","b","c","d","e","f","g","h","i"],"Owner":{"Name":"a","x":1},"y":1}`, func(*post) {})
		require.NoError(t, err)
		require.Contains(t, got, `"Owner":{"Name":"a","x":1},"y":1}`)
	}
}

func TestEarlierFormatIsDecodedFewTimes(t *testing.T) {
	byUser := make(map[string]int)
	for i := range 100 {
		byUser[fmt.Sprint("user", i)] = i
	}
	stored, err := Marshal(&byUser)
	require.NoError(t, err)
	scoreDecodes = 0
	got, err := update(t, stored, func(*scores) {})
	require.NoError(t, err)
	require.Equal(t, `{"ByUser":`+stored+`}`, got)
	require.Less(t, scoreDecodes, 10)
}

func TestMissingMembersAreThoseThatTheTypeAlwaysWrites(t *testing.T) {
	type row struct {
		*Audit
		ID    int       `json:"id"`
		Note  string    `json:",omitempty"`
		Ended time.Time `json:",omitzero"`
		Began time.Time `json:",omitempty"` // a struct is never empty
		Next  *row      `json:",omitempty"`
		Cart  *cart     `json:",omitempty"`
	}
	findMissing := FindMissing(reflect.TypeFor[*row]())
	const least = `"id":1,"Began":null`
	for text, missing := range map[string]string{
		`null`:                        "",
		`{` + least + `}`:             "",
		`{"began":null, "\u0049D":1}`: "",
		`{"x":{"a":["}"]},` + least + `,"By":"","Why":""}`: "",
		`{"id":1,"id":1,"x":{"Began":null}}`:               "Began",
		`{` + least + `,"By":""}`:                          "Why",
		`{"By":"",` + least + `}`:                          "Why",
		`{` + least + `,"Next":{"Began":null}}`:            "ID",
		`{` + least + `,"Cart":{"Lines":[{"SKU":""}]}}`:    "N",
		`{` + least + `,"Cart":{"ByShop":{"a":{"N":1}}}}`:  "SKU",
	} {
		require.NoError(t, Unmarshal(text, new(*row)))
		if err := findMissing(text); missing == "" {
			require.NoError(t, err, text)
		} else {
			require.ErrorContains(t, err, "lacks the field "+missing+" of", text)
		}
	}
}

func TestNullIsMissingWhereTheTypeNeverWritesIt(t *testing.T) {
	findMissing := FindMissing(reflect.TypeFor[cart]())
	for _, text := range []string{`null`, `{"Total":null}`, `{"x":1,"Total": null}`, `{"Lines":[null]}`, `{"Main":{"SKU":"a","N":null}}`} {
		require.Equal(t, errNull, findMissing(text), text)
	}
	require.NoError(t, findMissing(`{"Main":null,"Lines":null,"ByShop":null,"Extra":null,"x":null}`))
}
