package main

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/routing"
)

// outcomeOf returns the outcome of a failed call. A *slotmesh.Error contains the outcome. Any other error is an error
// reply from a node. It counts as NotExecuted if slotmesh.SafeToRetry returns true, and as Done otherwise.
func outcomeOf(err error) routing.Outcome {
	if e, ok := errors.AsType[*slotmesh.Error](err); ok {
		return e.Outcome
	}
	if slotmesh.SafeToRetry(err) {
		return routing.NotExecuted
	}
	return routing.Done
}

// cause describes err in a few words and without addresses, so that equal causes can be counted.
func cause(err error) string {
	last := root(err)
	switch {
	case last == context.DeadlineExceeded:
		return "deadline"
	case errors.Is(err, context.DeadlineExceeded): // the deadline expired while the client waited to retry after another error
		return "deadline after " + name(last)
	default:
		return name(last)
	}
}

// root returns the innermost error. If an error wraps several errors, root follows the last one, because that is the
// original cause.
func root(err error) error {
	for {
		var next error
		switch e := err.(type) {
		case redis.Error:
			return err
		case interface{ Unwrap() error }:
			next = e.Unwrap()
		case interface{ Unwrap() []error }:
			if all := e.Unwrap(); len(all) > 0 {
				next = all[len(all)-1]
			}
		}
		if next == nil {
			return err
		}
		err = next
	}
}

// name returns the code of an error reply, or a short text for other errors.
func name(err error) string {
	switch err {
	case io.EOF, io.ErrUnexpectedEOF, io.ErrClosedPipe, syscall.ECONNRESET, syscall.EPIPE, net.ErrClosed:
		return "connection broke"
	}
	if reply, ok := err.(redis.Error); ok {
		code, _, _ := strings.Cut(reply.Error(), " ")
		return code
	}
	return err.Error()
}
