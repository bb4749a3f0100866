package command

import (
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/client/plan"
)

// A verdict is what the source of a script says about its replies.
type verdict uint32

const (
	// undecided is the verdict if the client has not seen the source, if the script computes the name of a command, or if it may
	// overwrite what it has read, as most rate limiters do. Its replies must then tell.
	undecided verdict = iota
	mayTake           // it may remove what it has read, as a queue does, but also the release of a lock; a pop unless it returns only numbers
	pops              // it names a popping command
	keepsData         // it names all its commands, and none removes or overwrites what it has read
)

// judgeSource judges a script in Lua. It reads only tokens, and whatever it does not understand is undecided.
func judgeSource(source string) verdict {
	tokens := luaTokens(source)
	calls, namesAll := scriptCalls(tokens)
	namesPop := func(t token) bool {
		info, known := Lookup(t.text)
		return t.isString && known && info.traits&Pop != 0
	}
	switch {
	case slices.ContainsFunc(calls, func(c Call) bool { return c.Traits&Pop != 0 }), !namesAll && slices.ContainsFunc(tokens, namesPop):
		return pops
	case !namesAll:
		return undecided
	}
	if slices.ContainsFunc(tokens, jumps) {
		calls = slices.Concat(calls, calls) // any command may follow any other
	}
	var read plan.Uses
	found := keepsData
	for _, c := range calls {
		use := keysInScript(c)
		use.Writes = c.Traits&(Changes|adds) == Changes
		if use.Writes && read.Conflict(use) {
			if c.Traits&Removes != 0 {
				return mayTake
			}
			found = undecided
		}
		if c.Traits&Reads != 0 {
			use.Writes = false
			read.Add(use)
		}
	}
	return found
}

// jumps reports whether t can make the commands run in another order than they are written.
func jumps(t token) bool { return t.is("function") || t.is("for") || t.is("while") || t.is("repeat") }

// computed stands for an argument that is neither a string nor an element of KEYS with a fixed index.
const computed = "\x00"

// keysInScript returns the keys of a call in a script. KEYS[1] and KEYS[2] count as different keys, and any other may be either.
func keysInScript(c Call) plan.Use {
	keys := slices.Collect(c.Keys)
	isOther := func(key string) bool { return !strings.HasPrefix(key, "KEYS[") }
	return plan.Use{Keys: keys, AllKeys: len(keys) == 0 || slices.ContainsFunc(keys, isOther)}
}

// scriptCalls returns the commands of a script in the order in which their calls end. namesAll is false if it may run others too.
func scriptCalls(tokens []token) (calls []Call, namesAll bool) {
	type bracket struct {
		isCall bool
		from   int // where the current argument begins
		args   []any
	}
	var open []bracket
	namesAll = true
	for i, t := range tokens {
		switch {
		case t.is("("), t.is("["), t.is("{"):
			open = append(open, bracket{isCall: i >= 3 && beginsCall(tokens[i-3:]), from: i + 1})
		case len(open) > 0 && (t.is(",") || t.is(")") || t.is("]") || t.is("}")):
			b := &open[len(open)-1]
			if b.isCall {
				b.args, b.from = append(b.args, argumentOf(tokens[b.from:i])), i+1
			}
			if t.is(",") {
				continue
			}
			if info, known := LookupArgs(b.args); known {
				calls = append(calls, Call{info, b.args, info.traitsOf(b.args)})
			} else if b.isCall {
				namesAll = false
			}
			open = open[:len(open)-1]
		case hidesCalls(tokens[i:]):
			namesAll = false
		}
	}
	return calls, namesAll && len(open) == 0
}

// isAPI reports whether t names the table with the server's functions. Valkey has a second name for it.
func isAPI(t token) bool { return t.is("redis") || t.is("server") }

// beginsCall reports whether tokens begin with `redis.call(` or its kin.
func beginsCall(tokens []token) bool {
	return len(tokens) > 3 && isAPI(tokens[0]) && tokens[1].is(".") && isCaller(tokens[2]) && tokens[3].is("(")
}

func isCaller(t token) bool { return t.is("call") || t.is("pcall") }

// hidesCalls reports whether tokens begin with a way to run commands that beginsCall misses, as in `local call = redis.call`.
func hidesCalls(tokens []token) bool {
	if t := tokens[0]; !isAPI(t) {
		return t.is("_G") || t.is("getfenv") || t.is("load") || t.is("loadstring")
	}
	usesOtherMember := len(tokens) > 2 && tokens[1].is(".") && !isCaller(tokens[2])
	return !usesOtherMember && !beginsCall(tokens)
}

// argumentOf returns the text of a string, of an element such as KEYS[1], or else `computed`.
func argumentOf(tokens []token) string {
	switch {
	case len(tokens) == 1 && tokens[0].isString:
		return tokens[0].text
	case len(tokens) == 4 && tokens[0].is("KEYS") && tokens[1].is("["):
		if _, isNumber := Int(tokens[2].text); isNumber {
			return "KEYS[" + tokens[2].text + "]"
		}
	}
	return computed
}

// A token is a word, a character of punctuation, or the contents of a string with its escapes left as they are.
type token struct {
	text     string
	isString bool
}

func (t token) is(text string) bool { return !t.isString && t.text == text }

// luaTokens divides Lua 5.1 into tokens, without its comments. The parser that clustertest uses would be a dependency of every client.
func luaTokens(rest string) (tokens []token) {
	for rest != "" {
		after, isComment := strings.CutPrefix(rest, "--")
		text, afterLong, isLong := cutLongString(after)
		switch c := rest[0]; {
		case isLong:
			if rest = afterLong; !isComment {
				tokens = append(tokens, token{text, true})
			}
		case isComment:
			rest = strings.TrimLeftFunc(rest, func(r rune) bool { return r != '\n' && r != '\r' })
		case c <= ' ':
			rest = rest[1:]
		case c == '"', c == '\'':
			end := 1
			for ; end < len(rest) && rest[end] != c; end++ {
				if rest[end] == '\\' {
					end++
				}
			}
			tokens, rest = append(tokens, token{rest[1:min(end, len(rest))], true}), rest[min(end+1, len(rest)):]
		default:
			end := max(1, len(rest)-len(strings.TrimLeftFunc(rest, isInWord)))
			tokens, rest = append(tokens, token{text: rest[:end]}), rest[end:]
		}
	}
	return tokens
}

func isInWord(r rune) bool {
	return r == '_' || ('0' <= r && r <= '9') || ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z')
}

// cutLongString cuts a string such as [[text]] or [==[text]==] from the beginning of s.
func cutLongString(s string) (text, rest string, found bool) {
	s, opens := strings.CutPrefix(s, "[")
	if !opens {
		return "", "", false
	}
	level := s[:len(s)-len(strings.TrimLeft(s, "="))]
	s, found = strings.CutPrefix(s[len(level):], "[")
	if found {
		text, rest, _ = strings.Cut(s, "]"+level+"]")
	}
	return text, rest, found
}
