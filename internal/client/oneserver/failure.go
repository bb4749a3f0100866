package oneserver

import (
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
	_, wrapsReply := errors.AsType[redis.Error](err)
	late := errors.Is(err, context.DeadlineExceeded)
	switch {
	case isReply(err) && harmless && s.watch == nil: // a repeated transaction would have lost its WATCH
		s.out = resp.AppendError(s.out, err.Error())
	case isReply(err):
		s.stopped = s.stopped || routing.SafeToRetry(err)
		s.partial = s.partial || routing.OutcomeOf(err) != routing.NotExecuted
		s.replyError(err.Error())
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
	case s.alone && late:
		s.broken = context.DeadlineExceeded // go-redis v8 retries after all other timeouts, and does not unwrap them
	default:
		s.stopped = true
		s.replyError(errtext.OwnCode + err.Error())
	}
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
