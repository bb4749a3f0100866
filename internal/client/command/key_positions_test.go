package command

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// fields splits a line into words and returns them as arguments, without quotes.
func fields(line string) []any {
	var args []any
	for word := range strings.FieldsSeq(line) {
		args = append(args, strings.Trim(word, "'"))
	}
	return args
}

func TestKeys(t *testing.T) {
	for line, want := range map[string][]int{
		"get k":                                          {1},
		"ZRANK k m WITHSCORE":                            {1}, // the option WITHSCORE is newer than the command table
		"mget a b c":                                     {1, 2, 3},
		"mset a 1 b 2":                                   {1, 3},
		"msetex 2 a 1 b 2 NX EX 10":                      {2, 4},
		"ping":                                           nil,
		"scan 0 MATCH {a}*":                              nil,
		"bitop AND dest a b":                             {2, 3, 4},
		"pfmerge dest":                                   {1},
		"sunsubscribe":                                   nil,
		"spublish channel message":                       {1},
		"ssubscribe a b":                                 {1, 2},
		"publish channel message":                        nil,
		"blpop a b 0":                                    {1, 2},
		"blmpop 0 2 a b LEFT":                            {3, 4},
		"blmovem a b LEFT RIGHT 0":                       {1, 2},
		"lmovem a b LEFT RIGHT":                          {1, 2},
		"zmovemember a b MEMBERS 1 x":                    {1, 2},
		"bless get a":                                    {2},
		"sdiffcard 2 a b LIMIT 3":                        {2, 3},
		"zunionstore dest 2 a b":                         {1, 3, 4},
		"eval script 0":                                  nil,
		"eval script 0 arg":                              nil,
		"EVALSHA sha 2 a b arg":                          {3, 4},
		"fcall_ro f 1 a":                                 {3},
		"sort k BY store_* GET STORE":                    {1},
		"sort k STORE dest":                              {1, 3},
		"sort k STORE store":                             {1, 3},
		"sort_ro k BY w_* STORE dest":                    {1},
		"georadius k 1 2 3 km STORE d":                   {1, 7},
		"georadius k 1 2 3 km":                           {1},
		"georadiusbymember k m 3 km STOREDIST d":         {1, 6},
		"migrate h 1 k 0 100":                            {3},
		"migrate h 1 '' 0 100":                           {3},
		"migrate h 1 '' 0 100 AUTH keys KEYS a b":        {9, 10},
		"xread STREAMS a 0":                              {2},
		"xread BLOCK 0 COUNT 2 STREAMS a b 0 0":          {6, 7},
		"xreadgroup GROUP streams block STREAMS a b > >": {5, 6},
		"xreadgroup COUNT 1 GROUP g streams NOACK STREAMS a >": {8},
		"xreadgroup GROUP g c CLAIM 100 STREAMS a >":           {7},
		"memory usage k":                      {2},
		"memory stats":                        nil,
		"object help":                         nil,
		"OBJECT ENCODING k":                   {2},
		"xinfo stream k FULL":                 {2},
		"xgroup create k g $":                 {2},
		"debug object k":                      {2},
		"debug SLEEP 1":                       nil,
		"debug object":                        nil,
		"debug digest-value a b":              {2, 3},
		"cluster keyslot k":                   nil,
		"cluster countkeysinslot 7":           nil,
		"command getkeys get k":               nil,
		"JSON.GET k $":                        {1},
		"JSON.MGET a b $":                     {1, 2},
		"JSON.MSET a $ 1 b $ 2":               {1, 4},
		"JSON.DEBUG MEMORY k":                 {2},
		"FT.SEARCH index *":                   nil,
		"FT.SUGADD k text 1":                  {1},
		"FT.CURSOR READ index 7":              nil,
		"TS.MADD a 1 2 b 1 2":                 {1, 4},
		"TS.MRANGE - + FILTER l=v":            nil,
		"TS.CREATERULE a b AGGREGATION avg 1": {1, 2},
		"TS.NRANGE 2 a b - +":                 {2, 3},
		"CMS.MERGE dest 2 a b":                {1, 3, 4},
		"TDIGEST.MERGE dest 1 a":              {1, 3},
		"BF.ADD k item":                       {1},
		"VSIM k ELE e":                        {1},
		"hexpire k 10 FIELDS 1 f":             {1},
		"arset k 0 v":                         {1},
		"clusterscan 0-{06S}-0 COUNT 10":      {1},
	} {
		got, err := Keys(fields(line))
		require.NoError(t, err, line)
		require.Equal(t, want, got, line)
	}
}

func TestKeysOfOtherTypes(t *testing.T) {
	text := func(s string) *string { return &s }
	for _, args := range [][]any{
		{"zunion", 2, "a", "b"},
		{"zunion", int64(2), "a", "b"},
		{"zunion", uint8(2), "a", "b"},
		{"zunion", "2", "a", "b"},
		{[]byte("ZUNION"), []byte("2"), "a", 7},
		{text("zunion"), text("2"), nil, text("b")},
	} {
		got, err := Keys(args)
		require.NoError(t, err, "%v", args)
		require.Equal(t, []int{2, 3}, got, "%v", args)
	}
	got, err := Keys([]any{"xread", text("BLOCK"), 0, []byte("streams"), 1, 0})
	require.NoError(t, err)
	require.Equal(t, []int{4}, got)
}

func TestKeysOfMalformedArguments(t *testing.T) {
	maxInt := strconv.Itoa(math.MaxInt)
	for line, want := range map[string]string{
		"get":                           "malformed arguments of get: 0 of them, want at least 1",
		"xinfo stream":                  "malformed arguments of xinfo|stream: 1 of them, want at least 2",
		"config":                        "malformed arguments of config: 0 of them, want at least 1",
		"zunion x a b":                  "malformed arguments of zunion: argument 1: not a number of keys",
		"zunion -1 a b":                 "malformed arguments of zunion: argument 1: not a number of keys",
		"zunion 3 a b":                  "malformed arguments of zunion: argument 1: more keys than arguments",
		"zunion 0 a b":                  "malformed arguments of zunion: argument 1: want at least one key",
		"zunion 99999999999999999999 a": "malformed arguments of zunion: argument 1: not a number of keys",
		"zunion " + maxInt + " a":       "malformed arguments of zunion: argument 1: more keys than arguments",
		"eval script secret":            "malformed arguments of eval: argument 2: not a number of keys",
		"eval script 2 a":               "malformed arguments of eval: argument 2: more keys than arguments",
		"msetex 2 a 1 b":                "malformed arguments of msetex: argument 1: more keys than arguments",
		"mset a 1 b":                    "malformed arguments of mset: argument 3: want groups of 2 arguments, each with a key",
		"json.mset a $ 1 b":             "malformed arguments of json.mset: argument 4: want groups of 3 arguments, each with a key",
		"xread COUNT 1 BLOCK 0":         "malformed arguments of xread: argument 4: no STREAMS with keys after it",
		"xread COUNT 1 STREAMS":         "malformed arguments of xread: argument 3: no STREAMS with keys after it",
		"xread STREAMS a b 0":           "malformed arguments of xread: argument 4: want an ID for each key",
		"migrate h 1 k 0 1 KEYS a":      "malformed arguments of migrate: argument 3: key is not empty, but there are KEYS",
		"migrate h 1 '' 0 1 KEYS":       "malformed arguments of migrate: argument 6: KEYS without keys",
	} {
		got, err := Keys(fields(line))
		require.ErrorIs(t, err, ErrArguments, line)
		require.EqualError(t, err, want)
		require.Nil(t, got)
	}
}

// The test covers the kinds of key specifications that Redis allows, but that no command in the table uses.
func TestKeySpecOfEveryKind(t *testing.T) {
	c := &Info{Name: "test"}
	for _, test := range []struct {
		spec keySpec
		line string
		want []int
	}{
		{keySpec{from: 1, keyword: "KEYS", last: -1, step: 1}, "test x keys a b", []int{3, 4}},
		{keySpec{from: 1, keyword: "KEYS", last: -1, step: 1}, "test x a b", nil},
		{keySpec{from: 1, keyword: "KEYS", last: -1, step: 1}, "test x keys", nil},
		{keySpec{from: -2, keyword: "KEYS", last: -1, step: 1}, "test keys a", []int{2}},
		{keySpec{from: -2, keyword: "KEYS", last: -1, step: 1}, "test keys keys a b", []int{3, 4}},
		{keySpec{from: -2, keyword: "KEYS", last: -1, step: 1}, "test keys", nil},
		{keySpec{from: -9, keyword: "KEYS", last: -1, step: 1}, "test keys a", nil},
		{keySpec{from: 1, last: -1, limit: 2, step: 1}, "test a b 0 0", []int{1, 2}},
		{keySpec{from: 2, last: 2, step: 2}, "test x a 1 b", []int{2, 4}},
		{keySpec{from: 1, counted: true, count: 1, first: 2, step: 2}, "test x 2 a 1 b 2", []int{3, 5}},
	} {
		got, err := test.spec.appendKeys(c, nil, fields(test.line))
		require.NoError(t, err, test.line)
		require.Equal(t, test.want, got, "%s with %+v", test.line, test.spec)
	}
}

// For any arguments, the positions of the keys must be valid positions in args, in ascending order.
func FuzzKeys(f *testing.F) {
	for _, line := range invocations {
		f.Add(line)
	}
	for _, c := range allCommands() {
		f.Add(strings.ReplaceAll(c.Name, "|", " ") + " 1 2 STORE KEYS 3 STREAMS 1 1")
	}
	f.Fuzz(func(t *testing.T, line string) {
		args := fields(line)
		keys, err := Keys(args)
		last := 0
		for _, k := range keys {
			if k <= last || k >= len(args) {
				t.Fatalf("keys %v of %q", keys, args)
			}
			last = k
		}
		if err != nil && !errors.Is(err, ErrArguments) && !errors.Is(err, ErrUnknownCommand) {
			t.Fatal(err)
		}
		if c, ok := LookupArgs(args); ok {
			if d, blocks := c.BlockTimeout(args); d < 0 || d > 0 && !blocks {
				t.Fatalf("%q blocks for %v", args, d)
			}
		}
	})
}

// invocations contains sample command lines. For each of them, the server and the client must find the same keys.
var invocations = []string{
	"GET k", "SET k v EX 10", "MGET a b c", "MSET a 1 b 2", "MSETNX a 1 b 2", "DEL a", "DEL a b c",
	"BITOP AND dest a b", "BITOP NOT dest a", "LCS a b LEN", "COPY a b DB 1 REPLACE",
	"SORT k", "SORT k BY w_* LIMIT 0 5 GET # GET o_* DESC ALPHA", "SORT k STORE dest",
	"SORT k BY store GET store LIMIT store store STORE dest", "SORT k STORE d1 STORE d2", "SORT_RO k BY w_* GET o_*",
	"SORT k BY nosort GET get STORE dest ASC",
	"GEORADIUS k 1 2 3 km", "GEORADIUS k 1 2 3 km COUNT 4 STORE dest", "GEORADIUS k 1 2 3 km STOREDIST dest ASC",
	"GEORADIUSBYMEMBER k m 3 km", "GEORADIUSBYMEMBER k m 3 km STORE dest", "GEORADIUSBYMEMBER k m 3 km WITHDIST STOREDIST dest",
	"GEORADIUS_RO k 1 2 3 km", "GEOSEARCHSTORE dest src FROMMEMBER m BYRADIUS 1 km",
	"MIGRATE h 1 k 0 100", "MIGRATE h 1 k 0 100 COPY AUTH keys", "MIGRATE h 1 '' 0 100 KEYS a b c",
	"MIGRATE h 1 '' 0 100 COPY REPLACE AUTH keys KEYS a b", "MIGRATE h 1 '' 0 100 AUTH2 keys keys KEYS a",
	"EVAL script 0", "EVAL script 0 arg", "EVAL script 2 a b arg", "EVALSHA sha 1 a", "EVAL_RO script 1 a x", "EVALSHA_RO sha 2 a b",
	"FCALL f 0", "FCALL f 1 a arg", "FCALL_RO f 2 a b arg",
	"XREAD STREAMS a 0", "XREAD COUNT 1 BLOCK 2 STREAMS a b 0 0", "XREAD BLOCK 0 STREAMS streams $",
	"XREADGROUP GROUP g c STREAMS a >", "XREADGROUP GROUP streams block COUNT 2 BLOCK 5 NOACK STREAMS a b > >",
	"XREADGROUP GROUP g streams STREAMS a b 1 2",
	"ZUNIONSTORE dest 2 a b WEIGHTS 1 2", "ZINTERSTORE dest 1 a", "ZDIFFSTORE dest 3 a b c", "ZUNION 2 a b WITHSCORES", "ZINTER 1 a",
	"ZDIFF 2 a b", "ZINTERCARD 2 a b LIMIT 3", "SINTERCARD 3 a b c", "LMPOP 2 a b LEFT", "ZMPOP 1 a MIN COUNT 2",
	"BLMPOP 0 2 a b LEFT", "BZMPOP 1.5 1 a MAX", "BLPOP a b 0", "BRPOP a 1", "BZPOPMIN a b c 0", "BLMOVE a b LEFT RIGHT 0", "BRPOPLPUSH a b 0",
	"LMOVE a b LEFT LEFT", "RENAME a b", "SMOVE a b m", "SINTERSTORE dest a b", "SUNIONSTORE dest a", "PFMERGE dest a b",
	"PFCOUNT a b", "ZRANGESTORE dest src 0 -1", "MEMORY USAGE k SAMPLES 3", "OBJECT ENCODING k", "OBJECT FREQ k", "XINFO STREAM k FULL",
	"XINFO CONSUMERS k g", "XGROUP CREATE k g $ MKSTREAM", "XGROUP DELCONSUMER k g c", "PFDEBUG GETREG k", "RESTORE k 0 x", "TOUCH a b",
	"UNLINK a b", "EXISTS a a", "WATCH a b", "HSET k f v", "SSCAN k 0", "XADD k * f v", "MOVE k 1",
}
