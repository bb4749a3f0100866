package routing

import (
	"context"
	"errors"
	"net"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/decode"
	"github.com/slotmesh/slotmesh/internal/client/node"
)

// The type `result` contains the result of one attempt to run an op.
type result struct {
	answered bool  // the node replied; if the reply is an error, err contains it
	executed bool  // the node executed the op, even if the reply is an error such as WRONGTYPE
	cut      bool  // the connection closed as it does at a limit of the server: in order, or in the middle of a huge request
	fault    Fault // why the op was not executed; only valid if executed is false
	err      error
}

// replied returns the result for an op that got a reply. Pass the command's error, which may be nil.
func replied(err error) result {
	if err == nil || err == redis.Nil {
		return result{answered: true, executed: true, err: err}
	}
	f := parseReply(err.Error()).fault
	return result{answered: true, executed: f == FaultReply, fault: f, err: err}
}

// unanswered returns the result of an op without a reply.
func unanswered(f Fault, err error) result {
	return result{fault: f, err: err}
}

// isReply reports whether err itself is an error reply or redis.Nil. It does not unwrap err.
func isReply(err error) bool {
	_, ok := err.(redis.Error)
	return ok
}

// unsent returns the result of an op that was not submitted to a connection.
func unsent(err error, decoder *decode.Decoder) result {
	connecting, ok := errors.AsType[*node.ConnectError](err)
	if away, isAway := err.(*node.UnavailableError); isAway {
		return unanswered(FaultNodeDown, circuitError{away})
	}
	switch {
	case err == ErrUncovered, err == ErrNoReplica:
		return unanswered(FaultUncovered, err)
	case err == node.ErrDemoted: // a whole backlog may meet this, and must not use up the retry budget
		return unanswered(FaultQueued, err)
	case err == conn.ErrFull:
		return unanswered(FaultInFlightLimit, err)
	case errors.Is(err, ErrTooManyBlocked):
		return unanswered(FaultRefused, err)
	case errors.Is(err, node.ErrPoolTimeout):
		return unanswered(FaultPoolTimeout, err)
	case err == conn.ErrClosed:
		return unanswered(FaultUnsent, errNodeLeft)
	case !ok:
		return unanswered(FaultUnsent, err) // ctx ended while the op waited for a connection
	case isTimeout(err):
		return unanswered(FaultDialTimeout, err)
	}
	if refusal, ok := errors.AsType[*node.HandshakeError](connecting.Err); ok {
		f := parseReply(refusal.Answer).fault
		if f == FaultReply || f == FaultNoAuth || rules[f].follow {
			f = FaultRefused
		}
		reply := decoder.GoRedis(redis.NewStatusCmd(context.Background(), refusal.Step), []byte("-"+refusal.Answer+"\r\n"))
		return unanswered(f, handshakeError{err, reply})
	}
	return unanswered(FaultDial, err)
}

// The function `lost` returns the fault of an op that was submitted to a connection but has no reply.
func lost(err error) Fault {
	switch {
	case errors.Is(err, context.Canceled):
		return FaultContext
	case errors.Is(err, conn.ErrStalled):
		return FaultStalled
	case errors.Is(err, conn.ErrProtocol), errors.Is(err, ErrReplyTooLarge):
		return FaultBadReply
	case isTimeout(err):
		return FaultTimeout
	default:
		return FaultBroken
	}
}

func isTimeout(err error) bool {
	var netErr net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &netErr) && netErr.Timeout()
}

// isRaw reports whether cmd stores every reply as its value, even an error reply.
func isRaw(cmd redis.Cmder) bool {
	switch cmd.(type) {
	case *redis.RawCmd, *redis.RawWriteToCmd:
		return true
	}
	return false
}

// rawRejection returns the error in the reply to a raw command (see isRaw), if the error is a redirection or a
// temporary rejection. The router handles these errors itself, so they must not become the value of the command. For
// all other replies, rawRejection returns nil.
func rawRejection(op *Op, raw []byte, decoder *decode.Decoder) error {
	if !isErrorReply(raw) || !isRaw(op.Cmd) {
		return nil
	}
	err := decoder.GoRedis(redis.NewStatusCmd(context.Background()), raw)
	if !isReply(err) {
		return nil
	}
	reply := parseReply(err.Error())
	rule := &rules[reply.fault]
	mayBeOfScript := op.Flags&Distrusted != 0 && !((rule.trustExact || op.Flags&FromReplica != 0) && op.believes(reply))
	if mayBeOfScript || !rule.follow && !rule.retry {
		return nil
	}
	return err
}
