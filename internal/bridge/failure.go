package bridge

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/errtext"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/routing"
)

var errStopped = errors.New("not executed: an earlier command of the pipeline has failed")

// fail reports the error of a command or a transaction, as an error reply or as the error of Read.
//
// The error of Read keeps its type, so callers can test it with errors.Is. But after most such errors, and after replies
// such as CLUSTERDOWN, go-redis sends the command again, or its whole pipeline. So the outer client gets these forms only
// if that is harmless.
func (s *session) fail(err error) {
	harmless := s.alone && routing.SafeToRetry(err)
	reply, wrapsReply := errors.AsType[redis.Error](err)
	late := errors.Is(err, context.DeadlineExceeded)
	switch {
	case isReply(err) && harmless && s.watch == nil: // a repeated transaction would have lost its WATCH
		s.out = resp.AppendError(s.out, err.Error())
	case isReply(err):
		if routing.SafeToRetry(err) {
			s.stopped = cmp.Or(s.stopped, err)
		}
		s.partial = s.partial || routing.OutcomeOf(err) != routing.NotExecuted
		s.replyError(err.Error())
	case routing.SafeToRetry(err) && (errors.Is(err, redis.ErrNoScript) || redis.HasErrorPrefix(err, "Function not found")): // a transaction that was not sent
		s.replyError(reply.Error())
	case errors.Is(err, routing.ErrCrossSlot):
		s.replyError("CROSSSLOT the keys need a common hash tag: " + err.Error())
	case errors.Is(err, routing.ErrUnsupported), errors.Is(err, routing.ErrArguments):
		text, _, advisesLoop := strings.Cut(err.Error(), "ForEachMaster")
		if advisesLoop { // that of the outer client leads here again
			text += "a node client of the *slotmesh.Client itself: this connection stands for all nodes"
		}
		s.replyError("ERR " + text)
	case harmless && (late || !wrapsReply): // go-redis would take a wrapped reply for a sign that the connection works
		s.broken = err
	case s.alone && errors.Is(err, routing.ErrClosed):
		s.broken = err
	case s.single && errors.Is(err, routing.ErrClosed):
		s.broken = routing.ErrClosed // without the outcome, which would not hold for the whole Watch
	case s.single && late:
		s.broken = context.DeadlineExceeded // go-redis v8 retries after all other timeouts, and does not unwrap them
	default:
		s.stopped = cmp.Or(s.stopped, err)
		s.replyError(errtext.OwnCode + err.Error())
	}
}

// showFailure keeps a null among the replies in s.out[from:] from hiding s.stopped. go-redis returns the first error of a
// pipeline, and programs take redis.Nil for success. So if that error would be a null, an error reply takes its place.
//
// A real connection would fail instead, but go-redis would then drop the results of all other commands.
func (s *session) showFailure(from int) {
	var scanner resp.Scanner
	for from < len(s.out) {
		n, _, err := scanner.Scan(s.out[from:])
		if err != nil || scanner.Kind() == resp.Error {
			return
		}
		if isNull(s.out[from : from+n]) {
			rest := s.out[from+n:]
			s.out = slices.Clip(s.out[:from]) // the error must not overwrite the rest
			s.replyError(errtext.OwnCode + "the reply was nil, but another command of the pipeline has failed: " + s.stopped.Error())
			s.out = append(s.out, rest...)
			return
		}
		from += n
	}
}

func isNull(reply []byte) bool {
	return string(reply) == "_\r\n" || string(reply) == "$-1\r\n" || string(reply) == "*-1\r\n"
}

func isReply(err error) bool {
	_, ok := err.(redis.Error)
	return ok
}

// A replyText is an error reply as the outer client sees it.
type replyText string

func (t replyText) Error() string { return string(t) }
func (replyText) RedisError()     {}

// replyError appends an error reply after which the outer client sends nothing again.
func (s *session) replyError(text string) {
	if invitesRetry(text) {
		text = errtext.OwnCode + strings.ReplaceAll(text, readOnlyInScript, " "+readOnlyInScript[1:])
	} else if s.partial && routing.OutcomeOf(replyText(text)) == routing.NotExecuted {
		text += errtext.PartlyRun // go-redis returns this reply for the whole call, and only its text can tell the outcome
	}
	s.out = resp.AppendError(s.out, text)
}

// retriedReplies begin the error replies after which go-redis sends a command again. A script can return any of them
// after it has written.
var retriedReplies = []string{
	"ASK ", "CLUSTERDOWN ", "LOADING ", "MASTERDOWN ", "MOVED ", "NOREPLICAS ", "READONLY ", "TRYAGAIN ", errtext.MaxClients,
}

// go-redis also looks for this code in the middle of a reply, where Redis 6 puts it if a script has met the error.
const readOnlyInScript = "-READONLY "

func invitesRetry(text string) bool {
	begins := func(prefix string) bool { return strings.HasPrefix(text, prefix) }
	return slices.ContainsFunc(retriedReplies, begins) || strings.Contains(text, readOnlyInScript)
}
