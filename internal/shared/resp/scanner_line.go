package resp

import (
	"bytes"
	"math"
)

// wholeBulk measures the bulk string at the beginning of p. n is the length of the text, and size is the length of the
// whole encoding. For "$3\r\nabc\r\n", n is 3 and size is 9.
//
// Both results are 0 if the string is incomplete, null or invalid, or if its length has more than eight digits.
func wholeBulk(p []byte) (n, size int) {
	end := 1 // of the length
	for ; end < len(p) && end < 9 && p[end]-'0' <= 9; end++ {
		n = n*10 + int(p[end]-'0')
	}
	size = end + 2 + n + 2
	if end == 1 || size > len(p) || string(p[end:end+2]) != "\r\n" || string(p[size-2:size]) != "\r\n" {
		return 0, 0
	}
	return n, size
}

// wholeInt returns the value and the size of the integer at the beginning of p, if it is complete, has no sign, and has at most
// 18 digits, which cannot overflow. Otherwise the size is 0.
func wholeInt(p []byte) (n int64, size int) {
	for i, c := range p[1:min(len(p), 20)] {
		if c-'0' <= 9 {
			n = n*10 + int64(c-'0')
			continue
		}
		if i == 0 || c != '\r' || i+2 >= len(p) || p[i+2] != '\n' {
			break
		}
		return n, i + 3
	}
	return 0, 0
}

// readLine consumes text up to the first '\n'.
func (s *Scanner) readLine(p []byte) int {
	n := bytes.IndexByte(p, '\n')
	if s.head == Int && !s.isInt(p, n) {
		return len(p)
	}
	if n < 0 {
		s.cr = p[len(p)-1] == '\r'
		s.line += len(p)
		s.checkLine()
		return len(p)
	}
	s.line += n
	switch {
	case !s.checkLine():
	case (n > 0 && p[n-1] == '\r') || (n == 0 && s.cr):
		s.endElement()
	default:
		s.fail("line end without a carriage return")
	}
	return n + 1
}

// isInt reports whether p[:end] is valid in the line of an integer reply. Such a line may contain only an optional
// sign, digits and a final '\r'. If the line continues beyond p, pass a negative `end` to check all of p.
func (s *Scanner) isInt(p []byte, end int) bool {
	if end < 0 {
		end = len(p)
	}
	for i, c := range p[:end] {
		first := s.line+i == 1
		ended := (i == 0 && !first && s.cr) || (i > 0 && p[i-1] == '\r')
		if ended || ((c < '0' || c > '9') && c != '\r' && !(first && (c == '-' || c == '+'))) {
			s.fail("unexpected %q in an integer", c)
			return false
		}
	}
	return true
}

// readLength consumes a length, which consists of an optional sign, digits and a final '\r'.
func (s *Scanner) readLength(p []byte) int {
	for i, c := range p {
		switch first := s.line == 1; {
		case c >= '0' && c <= '9':
			s.digit(int(c - '0'))
		case c == '\r' && !first && (!s.neg || s.line > 2):
			s.state = lengthLF
		case c == '-' && first:
			s.neg = true
		case c == '?' && first:
			s.fail("streamed replies are not supported")
		default:
			s.fail("unexpected %q in a length", c)
		}
		s.line++
		if s.state != inLength || s.err != nil {
			return i + 1
		}
	}
	return len(p)
}

func (s *Scanner) digit(d int) {
	if s.num > (math.MaxInt-d)/10 {
		s.fail("length too large")
		return
	}
	s.num = s.num*10 + d
	s.checkLine()
}

// checkLine sets s.err and returns false if the current line is too long. A length of exactly MaxLine is already too
// long: the limit includes the final '\n', which s.line does not count yet.
func (s *Scanner) checkLine() bool {
	if s.line >= MaxLine {
		s.fail("line longer than %d bytes", MaxLine)
		return false
	}
	return true
}
