package conn

import "bytes"

// request returns the encoded requests of x from request i on, without zero-copy values.
func (x *RequestBatch) request(i int) []byte {
	if i == 0 {
		return x.Request
	}
	return x.Request[x.zeroCopy.withoutValues(x.Ends[i-1]):]
}

// A requestHead is the beginning of an encoded request.
type requestHead [48]byte

func (x *RequestBatch) head(i int) (h requestHead) {
	copy(h[:], x.request(i))
	return h
}

// command returns the first word of the command's name, because a caller may have passed the arguments in the same string.
func (h requestHead) command() string {
	if words := bytes.Fields(h[:]); len(words) > 2 {
		return string(bytes.ToLower(words[2]))
	}
	return ""
}
