//go:build integration

package difftest

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// luaGrammar maps the name of each rule to its alternatives, which are separated by "|". An alternative can refer
// to a rule: "@name" expands that rule once, and "@name*" expands it up to seven times.
//
// In Redis, the order of strings depends on the locale. So the rule `ordered` uses only strings that have the same
// order in all locales.
var luaGrammar = map[string]string{
	"start": `string.find('@text*','@pattern*',@index)|string.match('@text*@text*','@pattern@pattern@pattern')|` +
		`string.gsub('@text*@text*','@pattern@pattern','@template')|` +
		`(function() local t={} for a,b in ('@text*'):gmatch('@pattern@pattern') do t[#t+1]={a,b} end return t end)()|` +
		`string.sub('@text*',@index,@index)|string.format('%@flag@width@verb',@number)|tonumber('@digit*')|` +
		`@value @operator @value|@ordered @order @ordered|cjson.decode([==[@json* ]==])|cjson.encode(@table)|cjson.decode(cjson.encode(@table))|` +
		`cmsgpack.pack(@value,@table)|cmsgpack.unpack(cmsgpack.pack(@table))|bit.@bit(@number,@number)|` +
		`struct.pack('@layout*',@number,@number,@number,@number)|struct.unpack('@layout*','@text*\200@text*@text*')|struct.size('@layout*')|` +
		`(function() local t=@table @change*@change*@change* return #t,t end)()|` +
		`(function() local t={@record*@record*@record*} table.sort(t,function(a,b) return a[1]<b[1] end) return t end)()`,
	"text":     `a|a|b|ab|1|23| |(|)|.|-|Z|]`,
	"pattern":  `a|b|.|%a|%d+|%W|.-|a*|b?|(.)|(%w+)|()|(|)|[a-c]|[^%d]|[]-]|[|^|$|%1|%b()|%f[%w]|%|-|%p|%s*`,
	"template": `x||%0%0|<%1>|%2|%%`,
	"index":    `-9|-2|-1|0|1|2|3|9`,
	"flag":     `||-|+| |0`,
	"width":    `||8|.3|12.0|.17`,
	"verb":     `d|i|u|x|X|o|e|f|g|G|s`,
	"digit":    `0|1|9|5|.|e|-|+|0x| |f`,
	"number":   `1|2|7|-1|-33|127|128|-129|255|65536|0.5|2.5|0.1|-1234567.25|1e-7|2147483648|-2147483649|4294967296|1700000000123|1e15`,
	"operator": `+|-|*|/|%|..|==|and|or`,
	"order":    `<|>=`,
	"ordered":  `@number|@number|''|'a'|'ab'|'b'|true|nil|{}`,
	"value":    `@number|@number|'@text*'|true|false|nil|{@number}|{}`,
	"key":      `@index|@index|4|5|6|8|1.5|'@text*'|'@text'|'a key that is longer than thirty-two bytes @text'`,
	"table":    `{@field*}|{@field*@field*@field*@field*}`,
	"field":    `@value,|@value,|[@key]=@value,`,
	"change":   `t[@key]=@value |t[@key]=nil |t[#t+1]=1 |table.remove(t) |table.insert(t,1,2) `,
	"record":   `{@index,@number},`,
	"json":     `{|}|[|[|]|,|:|"a"|{"k":|"|1|-|0|.5|e2|true|null|inf| |\n|\u0041|\ud800|\x|+`,
	"bit":      `tobit|bnot|bswap|band|bor|bxor|lshift|rshift|arshift|rol|ror`,
	"layout":   `<|>|!|!2|b|B|h|H|i|I3|l|L|f|d|x|c1| `,
}

var luaRule = regexp.MustCompile(`@[a-z]+\*?`)

func expandRules(random *rand.Rand, text string) string {
	return luaRule.ReplaceAllStringFunc(text, func(rule string) string {
		if single, repeated := strings.CutSuffix(rule, "*"); repeated {
			return expandRules(random, strings.Repeat(single, random.IntN(8)))
		}
		alternatives := strings.Split(luaGrammar[rule[1:]], "|")
		return expandRules(random, alternatives[random.IntN(len(alternatives))])
	})
}

func TestRandomScriptsReplyLikeRedis(t *testing.T) {
	count := 2000
	if integration.Soak() {
		count = 100_000
	}
	p, random := dialPair(t, startReset(t), "2"), rand.New(rand.NewPCG(1, 1))
	for i := 0; i < count && !t.Failed(); i += 1000 {
		for range 1000 {
			p.sameValues(expandRules(random, "@start"))
		}
		p.same("SCRIPT", "FLUSH")
	}
}
