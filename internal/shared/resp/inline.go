package resp

// splitInline splits an inline request, such as `SET k "a b"`, and appends the arguments to dst. It returns false if a
// closing quote is missing, or is followed by something other than a space.
//
// Any part of an argument may be in quotes:
//   - Double quotes support the escapes \n \r \t \b \a and \xhh. Before any other byte, a backslash is dropped.
//   - Single quotes support only \'.
//
// splitInline overwrites `line` with the unquoted arguments, and the results point into `line`. They always fit,
// because unquoting never makes an argument longer.
func splitInline(dst [][]byte, line []byte) (args [][]byte, ok bool) {
	end := 0 // line[:end] holds the arguments that have been unquoted so far
	for i := 0; ; {
		for i < len(line) && isSpace(line[i]) {
			i++
		}
		if i == len(line) {
			return dst, true
		}
		start := end
		if i, end, ok = inlineWord(line, i, start); !ok {
			return dst, false
		}
		dst = append(dst, line[start:end:end])
	}
}

// inlineWord unquotes the word at line[i:] and writes the result to line[end:], where end <= i. It returns the next
// read index and the next write index.
func inlineWord(line []byte, i, end int) (next, wordEnd int, ok bool) {
	for i < len(line) {
		c := line[i]
		switch c {
		case ' ', '\n', '\r', '\t': // other white space, such as \v, may precede a word but does not end it
			return i, end, true
		case '"', '\'':
			return inlineQuoted(line, i+1, end, c)
		}
		line[end] = c
		i, end = i+1, end+1
	}
	return i, end, true
}

// inlineQuoted is like inlineWord, but begins after an opening quote.
func inlineQuoted(line []byte, i, end int, quote byte) (next, wordEnd int, ok bool) {
	for i < len(line) {
		c, size := line[i], 1
		switch {
		case c == quote:
			return i + 1, end, i+1 == len(line) || isSpace(line[i+1])
		case c == '\\' && quote == '"':
			c, size = unescape(line[i:])
		case c == '\\' && i+1 < len(line) && line[i+1] == '\'':
			c, size = '\'', 2
		}
		line[end] = c
		i, end = i+size, end+1
	}
	return i, end, false
}

// unescape returns the byte for the escape sequence at the beginning of text, and the length of the
// sequence. A backslash at the end of the line stands for itself.
func unescape(text []byte) (c byte, size int) {
	if len(text) == 1 {
		return '\\', 1
	}
	if text[1] == 'x' && len(text) > 3 {
		high, ok1 := hexDigit(text[2])
		low, ok2 := hexDigit(text[3])
		if ok1 && ok2 {
			return high<<4 | low, 4
		}
	}
	switch text[1] {
	case 'n':
		return '\n', 2
	case 'r':
		return '\r', 2
	case 't':
		return '\t', 2
	case 'b':
		return '\b', 2
	case 'a':
		return '\a', 2
	default:
		return text[1], 2
	}
}

func hexDigit(c byte) (value byte, ok bool) {
	switch {
	case c >= '0' && c <= '9':
		return c - '0', true
	case c >= 'a' && c <= 'f':
		return c - 'a' + 10, true
	case c >= 'A' && c <= 'F':
		return c - 'A' + 10, true
	default:
		return 0, false
	}
}

func isSpace(c byte) bool { return c == ' ' || (c >= '\t' && c <= '\r') }
