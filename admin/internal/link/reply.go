package link

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/internal/resp"
)

// A Reply is a reply in RESP2. The fields that do not belong to its type are zero.
type Reply struct {
	Text string
	Int  int64
	List []Reply
	Err  error // an error reply
}

// Strings returns the texts of the elements.
func (r Reply) Strings() []string {
	texts := make([]string, len(r.List))
	for i, element := range r.List {
		texts[i] = element.Text
	}
	return texts
}

// Field reads the reply as a list of name-value pairs and returns the value with the given name. If the name is
// missing, it returns the zero Reply.
func (r Reply) Field(name string) Reply {
	for i := 0; i+1 < len(r.List); i += 2 {
		if r.List[i].Text == name {
			return r.List[i+1]
		}
	}
	return Reply{}
}

type serverError string

func (e serverError) Error() string { return string(e) }

// Refused reports whether err wraps an error reply that contains one of the texts.
func Refused(err error, texts ...string) bool {
	reply, ok := errors.AsType[serverError](err)
	return ok && slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(string(reply), text) })
}

// Unknown reports whether err says that the server does not have the command.
func Unknown(err error) bool {
	return Refused(err, "unknown command", "nknown subcommand", "not supported")
}

// errorReply converts an error reply to an error. If retrying cannot help, the error is marked as final (see
// retry.Finalf).
func errorReply(text string) error {
	// Cut off the arguments, which may contain a password. A server repeats them in its reply to an unknown command.
	text, _, _ = strings.Cut(text, ", with args beginning with")
	err := serverError(text)
	if Unknown(err) || Refused(err, "NOPERM", "NOAUTH", "WRONGPASS", "OOM ", "payload version", "support disabled") {
		return retry.Finalf("%w", err)
	}
	return err
}

func readReply(in *bufio.Reader, depth int) (Reply, error) {
	line, err := in.ReadSlice('\n')
	if err != nil {
		return Reply{}, err
	}
	kind, text := resp.Kind(line[0]), bytes.TrimRight(line[1:], "\r\n")
	switch kind {
	case resp.Simple:
		return Reply{Text: string(text)}, nil
	case resp.Error:
		return Reply{Err: errorReply(string(text))}, nil
	}
	switch n, err := strconv.ParseInt(string(text), 10, 64); {
	case err != nil || depth > resp.MaxDepth:
	case kind == resp.Int:
		return Reply{Int: n}, nil
	case kind == resp.Bulk:
		return readBulk(in, n)
	case kind == resp.Array:
		return readArray(in, n, depth)
	}
	return Reply{}, fmt.Errorf("%w: %.40q", resp.ErrMalformed, line)
}

func readBulk(in *bufio.Reader, n int64) (Reply, error) {
	if n < 0 {
		return Reply{}, nil
	}
	var text strings.Builder
	for n > 0 {
		piece, err := in.Peek(int(min(n, int64(in.Size()))))
		if err != nil {
			return Reply{}, err
		}
		text.Write(piece)
		_, _ = in.Discard(len(piece))
		n -= int64(len(piece))
	}
	_, err := in.Discard(len("\r\n"))
	return Reply{Text: text.String()}, err
}

func readArray(in *bufio.Reader, n int64, depth int) (Reply, error) {
	list := make([]Reply, 0, max(0, min(n, 1024)))
	for range n {
		element, err := readReply(in, depth+1)
		if err != nil {
			return Reply{}, err
		}
		list = append(list, element)
	}
	return Reply{List: list}, nil
}
