package link

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/shared/errno"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A Reply is a reply in RESP2. The fields that do not belong to its type are zero.
type Reply struct {
	Kind resp.Kind // zero for nil and for an error reply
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

// Value returns the reply as a string, an int64, a []any or nil. An error reply in a list becomes its text.
func (r Reply) Value() any {
	switch {
	case r.Err != nil:
		return r.Err.Error()
	case r.Kind == resp.Int:
		return r.Int
	case r.Kind == resp.Array:
		values := make([]any, len(r.List))
		for i, element := range r.List {
			values[i] = element.Value()
		}
		return values
	case r.Kind != 0:
		return r.Text
	}
	return nil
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

// FirstError returns the first error reply, or nil.
func FirstError(replies []Reply) error {
	for _, reply := range replies {
		if reply.Err != nil {
			return reply.Err
		}
	}
	return nil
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

// Unavailable reports whether err says that the server does not have the command, or that the user may not run it.
func Unavailable(err error) bool { return Unknown(err) || Refused(err, "NOPERM") }

// Rejected reports whether err shows that a server is running, but that it and this process do not accept each other's
// credentials or certificates.
func Rejected(err error) bool {
	_, certificate := errors.AsType[*tls.CertificateVerificationError](err)
	alert, ok := errors.AsType[*net.OpError](err)
	return certificate || (ok && alert.Op == "remote error") || Unavailable(err) || Refused(err, "NOAUTH", "WRONGPASS", protectedMode)
}

// A server sends these errors to a new connection without being asked, and closes it.
const (
	maxClients    = "max number of clients"
	protectedMode = "running in protected mode"
)

// AtMaxClients reports whether err says that the server accepts no further connection.
func AtMaxClients(err error) bool { return Refused(err, maxClients) }

// Expired reports whether err says that the certificate of the server has expired, or is not yet valid.
func Expired(err error) bool {
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	return ok && invalid.Reason == x509.Expired
}

// Closed reports whether err says that the server has closed the connection.
func Closed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errno.Is(err, syscall.ECONNRESET) || errno.Is(err, syscall.EPIPE)
}

// Replied reports whether err shows that the server is running.
func Replied(err error) bool { return Refused(err, "") || Rejected(err) }

// errorReply converts an error reply to an error. If retrying cannot help, the error is marked as final (see
// retry.Finalf).
func errorReply(text string) error {
	// Cut off the arguments, which may contain a password. A server repeats them in its reply to an unknown command.
	text, _, _ = strings.Cut(text, ", with args beginning with")
	err := serverError(text)
	if Refused(err, "NOAUTH", "WRONGPASS") {
		return retry.Finalf("%w (check Options.Username and Options.Password)", err)
	}
	if Unknown(err) || Refused(err, "NOPERM", "OOM ", "payload version", "support disabled") {
		return retry.Finalf("%w", err)
	}
	return err
}

// A replyReader reads one reply, and refuses it as soon as a header shows that it needs too much memory.
type replyReader struct {
	in    *bufio.Reader
	spent int64 // estimated memory of the reply so far, with what it has announced
}

// While a slice or a strings.Builder grows, its old and its new memory exist together. A Reply has 72 bytes.
const elementCost, byteCost = 160, 2

// maxPresized limits the elements for which a header alone gets memory. It covers a transaction with a command for each slot.
const maxPresized = 2 * hashtag.Slots

// spend counts n things with the given cost.
func (r *replyReader) spend(n, each int64) error {
	limit := int64(resp.DefaultReplyMemory)
	if n > (limit-r.spent)/each {
		if given := debug.SetMemoryLimit(-1); given != math.MaxInt64 { // a negative argument only reads the limit
			limit = max(limit, given)
		}
	}
	if n > (limit-r.spent)/each {
		return retry.Finalf("%w: it needs more than %d bytes of memory: set GOMEMLIMIT to allow more", resp.ErrReplyTooLarge, limit)
	}
	r.spent += n * each
	return nil
}

func (r *replyReader) read(depth int) (Reply, error) {
	line, err := r.in.ReadSlice('\n')
	if err != nil {
		return Reply{}, err
	}
	kind, text := resp.Kind(line[0]), bytes.TrimRight(line[1:], "\r\n")
	switch kind {
	case resp.Simple:
		return Reply{Kind: kind, Text: string(text)}, r.spend(int64(len(text)), 1)
	case resp.Error:
		return Reply{Err: errorReply(string(text))}, r.spend(int64(len(text)), 1)
	}
	switch n, err := strconv.ParseInt(string(text), 10, 64); {
	case err != nil || depth > resp.MaxDepth:
	case kind == resp.Int:
		return Reply{Kind: kind, Int: n}, nil
	case kind == resp.Bulk:
		return r.readBulk(n)
	case kind == resp.Array:
		return r.readArray(n, depth)
	}
	return Reply{}, fmt.Errorf("%w: %.40q", resp.ErrMalformed, line)
}

func (r *replyReader) readBulk(n int64) (Reply, error) {
	if n < 0 {
		return Reply{}, nil
	}
	if err := r.spend(n, byteCost); err != nil {
		return Reply{}, err
	}
	var text strings.Builder
	for n > 0 {
		piece, err := r.in.Peek(int(min(n, int64(r.in.Size()))))
		if err != nil {
			return Reply{}, err
		}
		text.Write(piece)
		_, _ = r.in.Discard(len(piece))
		n -= int64(len(piece))
	}
	_, err := r.in.Discard(len("\r\n"))
	return Reply{Kind: resp.Bulk, Text: text.String()}, err
}

func (r *replyReader) readArray(n int64, depth int) (Reply, error) {
	if n < 0 {
		return Reply{}, nil
	}
	if err := r.spend(n, elementCost); err != nil {
		return Reply{}, err
	}
	list := make([]Reply, 0, min(n, maxPresized))
	for range n {
		element, err := r.read(depth + 1)
		if err != nil {
			return Reply{}, err
		}
		list = append(list, element)
	}
	return Reply{Kind: resp.Array, List: list}, nil
}
