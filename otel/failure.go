package slotmeshotel

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"syscall"

	"github.com/redis/go-redis/v9"
	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/routing"
)

// failed reports whether err is a real failure. It returns false for redis.Nil, which only means a missing key.
func failed(err error) bool { return err != nil && err != redis.Nil }

// namedErrors maps errors to values of the attribute error.type. The first matching entry is used.
var namedErrors = []struct {
	err  error
	name string
}{
	{context.Canceled, "canceled"},
	{context.DeadlineExceeded, "timeout"},
	{slotmesh.ErrClosed, "closed"},
	{slotmesh.ErrCircuitOpen, "circuit_open"},
	{slotmesh.ErrTooManyRedirects, "too_many_redirects"},
	{slotmesh.ErrUncovered, "uncovered"},
	{slotmesh.ErrNoReplica, "no_replica"},
	{slotmesh.ErrUnsupported, "unsupported"},
	{redis.TxFailedErr, "transaction_failed"},
}

// connectionErrors maps connection errors to values of error.type. errorType tries this table last, after it has
// checked for namedErrors, error replies and timeouts.
var connectionErrors = []struct {
	err  error
	name string
}{
	{syscall.ECONNREFUSED, "connection_refused"},
	{syscall.ECONNRESET, "connection_broken"},
	{syscall.Errno(10061), "connection_refused"}, // WSAECONNREFUSED of Windows
	{syscall.Errno(10053), "connection_broken"},  // WSAECONNABORTED
	{syscall.Errno(10054), "connection_broken"},  // WSAECONNRESET
	{syscall.EPIPE, "connection_broken"},
	{io.EOF, "connection_broken"},
	{io.ErrUnexpectedEOF, "connection_broken"},
	{net.ErrClosed, "connection_broken"},
}

// other is the fallback value of error.type.
const other = "_OTHER"

// errorType returns the value of the attribute error.type for err.
func errorType(err error) string {
	for _, c := range namedErrors {
		if errors.Is(err, c.err) {
			return c.name
		}
	}
	if code := replyCode(err); code != "" {
		return code
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		return "timeout"
	}
	for _, b := range connectionErrors {
		if errors.Is(err, b.err) {
			return b.name
		}
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return "dns"
	}
	return other
}

// replyCode returns the code of the error reply in err, or "" if there is none.
func replyCode(err error) string {
	reply, ok := errors.AsType[redis.Error](err)
	if !ok {
		return ""
	}
	code, _, _ := strings.Cut(reply.Error(), " ")
	if len(code) > maxCode || strings.ContainsFunc(code, invalidInCode) {
		return ""
	}
	return code
}

// maxCode is the maximum length of an error code. The limit is needed because scripts can return any text as an
// error.
const maxCode = 32

func invalidInCode(r rune) bool {
	return (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '_'
}

// errorAttrs returns the attributes of a span for a failed call.
func errorAttrs(err error) []attribute.KeyValue {
	attrs := []attribute.KeyValue{semconv.ErrorTypeKey.String(errorType(err))}
	if code := replyCode(err); code != "" {
		attrs = append(attrs, semconv.DBResponseStatusCode(code))
	}
	if partial, ok := errors.AsType[*batch.PartialError](err); ok {
		return append(attrs,
			attribute.Int("slotmesh.keys.failed", len(partial.Failed)),
			attribute.Int("slotmesh.keys.total", partial.Total))
	}
	if e, ok := errors.AsType[*slotmesh.Error](err); ok {
		attrs = append(attrs, outcomeKey.String(outcomeName(e.Outcome)), attribute.Int("slotmesh.attempts", e.Attempts))
		if e.Slot != routing.AnySlot {
			attrs = append(attrs, slotKey.Int(e.Slot))
		}
		attrs = append(attrs, peerAttrs(e.Addr)...)
	}
	return attrs
}

const (
	outcomeKey = attribute.Key("slotmesh.outcome")
	slotKey    = attribute.Key("slotmesh.slot")
)

func outcomeName(o routing.Outcome) string {
	if o == routing.NotExecuted {
		return "not_executed"
	}
	return o.String()
}

// peerAttrs returns the address of the last node that was tried, as attributes.
func peerAttrs(addr string) []attribute.KeyValue {
	return addrAttrs(addr, semconv.NetworkPeerAddressKey, semconv.NetworkPeerPortKey)
}

// serverAttrs returns the address of a node, as attributes.
func serverAttrs(addr string) []attribute.KeyValue {
	return addrAttrs(addr, semconv.ServerAddressKey, semconv.ServerPortKey)
}

// addrAttrs returns the host and the port of addr as attributes, or nothing if addr is empty.
func addrAttrs(addr string, address, port attribute.Key) []attribute.KeyValue {
	host, portText, err := net.SplitHostPort(addr)
	if err != nil {
		if addr == "" {
			return nil
		}
		return []attribute.KeyValue{address.String(addr)} // addr is the path of a Unix socket
	}
	attrs := []attribute.KeyValue{address.String(host)}
	if n, err := strconv.Atoi(portText); err == nil {
		attrs = append(attrs, port.Int(n))
	}
	return attrs
}
