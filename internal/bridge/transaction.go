package bridge

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/routing"
)

// handleInTransaction answers a command behind MULTI. No node sees the transaction before EXEC, because only its keys
// tell which node that is.
func (s *session) handleInTransaction(ctx context.Context, cmd redis.Cmder) {
	switch cmd.Name() {
	case "exec":
		s.exec(ctx)
		s.endTransaction(ctx)
	case "discard":
		s.endTransaction(ctx)
		s.replyOK()
	case "multi":
		s.replyError("ERR MULTI calls can not be nested")
	case "watch":
		s.replyError("ERR WATCH inside MULTI is not allowed")
	default:
		s.queue = append(s.queue, cmd)
		s.out = resp.AppendSimple(s.out, "QUEUED")
	}
}

func (s *session) exec(ctx context.Context) {
	queued, whole := s.queue[1:], append(s.queue, redis.NewSliceCmd(ctx, "exec"))
	var err error
	hasKeys := func(cmd redis.Cmder) bool { return len(slices.Collect(command.CallOf(cmd).Keys)) > 0 }
	if s.hasNodeClients && s.watch == nil && !slices.ContainsFunc(queued, hasKeys) {
		_, err = s.checkNodeClient(ctx, queued) // keys would name the node
	}
	switch {
	case s.stopped != nil, s.unguarded:
		err = errStopped
	case err != nil:
	case s.watch != nil:
		err = s.watch.exec(ctx, whole)
	default:
		err = s.backend.ProcessPipeline(s.placeReads(ctx, queued), whole)
	}
	spread(err, queued)

	// err may concern the whole transaction, or be the result of one of its commands.
	failedWhole := (err != nil && !isReply(err)) || routing.SafeToRetry(err) || redis.IsExecAbortError(err)
	switch {
	case err == redis.TxFailedErr:
		s.out = s.spoken.AppendNullArray(s.out)
	case failedWhole:
		s.fail(err)
	case err != nil && slices.ContainsFunc(queued, wasAborted): // the node has refused to queue a command
		s.replyError("EXECABORT Transaction discarded because of: " + err.Error())
	default:
		s.out = resp.AppendArray(s.out, len(queued))
		for _, cmd := range queued {
			s.reply(cmd)
		}
	}
}

func wasAborted(cmd redis.Cmder) bool { return redis.IsExecAbortError(cmd.Err()) }

// endTransaction forgets the queued commands and the watched keys.
func (s *session) endTransaction(ctx context.Context) {
	if s.watch != nil {
		s.watch.close(ctx)
	}
	s.queue, s.watch, s.unguarded = nil, nil, false
}

// watchKeys answers WATCH.
func (s *session) watchKeys(ctx context.Context, cmd redis.Cmder) {
	var err error
	switch {
	case len(cmd.Args()) == 1:
		s.replyError("ERR wrong number of arguments for 'watch' command")
		return
	case s.watch == nil:
		s.watch, err = s.openWatch(ctx, cmd)
	default:
		err = s.watch.add(ctx, cmd)
	}
	if err != nil {
		s.unguarded = true
		s.fail(err)
		return
	}
	s.replyOK()
}

// A watch is a call of Backend.Watch that waits in its function, and so keeps its connection to a master. Only WATCH,
// UNWATCH and the transaction use that connection. Reads need not, because the server notices every change of a watched
// key anyway. So they may use any slot.
type watch struct {
	send  redis.ProcessPipelineHook
	armed bool               // the server watches all keys that the outer client has named
	wrote bool               // the outer client has sent a write outside of the transaction
	leave context.CancelFunc // lets the function return
	left  chan error         // receives the result of Backend.Watch
}

// openWatch runs the first WATCH. The watch ends with the connection at the latest.
func (s *session) openWatch(ctx context.Context, cmd redis.Cmder) (*watch, error) {
	var keys []string
	for _, key := range cmd.Args()[1:] {
		keys = append(keys, key.(string))
	}
	open, leave := context.WithCancel(s.life)
	w := &watch{armed: true, leave: leave, left: make(chan error, 1)}
	lent := make(chan redis.ProcessPipelineHook)
	go func() {
		w.left <- s.backend.Watch(ctx, keys, func(send redis.ProcessPipelineHook) error {
			if err := send(ctx, []redis.Cmder{cmd}); err != nil {
				return err
			}
			lent <- send
			<-open.Done()
			return nil
		})
	}()
	select {
	case w.send = <-lent:
		return w, nil
	case err := <-w.left:
		leave()
		return nil, err
	}
}

// add runs a further WATCH. If that fails, the transaction will fail too.
func (w *watch) add(ctx context.Context, cmd redis.Cmder) error {
	err := w.send(ctx, []redis.Cmder{cmd})
	w.armed = w.armed && err == nil
	return err
}

// exec sends a transaction. If it did not run because the watch was lost, the error is redis.TxFailedErr. Programs start
// again after that error, and their next WATCH finds the new master.
func (w *watch) exec(ctx context.Context, cmds []redis.Cmder) error {
	if !w.armed {
		return redis.TxFailedErr
	}
	w.armed = false
	err := w.send(ctx, cmds)
	if lostWatch(err) {
		return redis.TxFailedErr
	}
	return err
}

// lostWatch reports whether a transaction did not run because its connection has failed, or its keys have another master.
func lostWatch(err error) bool {
	if !isReply(err) {
		return routing.SafeToRetry(err) && !errors.Is(err, context.DeadlineExceeded)
	}
	switch code, _, _ := strings.Cut(err.Error(), " "); code {
	case "MOVED", "ASK", "TRYAGAIN", "READONLY":
		return routing.OutcomeOf(err) == routing.NotExecuted
	}
	return false
}

// close returns the connection to its pool.
func (w *watch) close(ctx context.Context) {
	if w.armed { // the backend would do this with the context of WATCH, which may have ended, and then close the connection
		_ = w.send(ctx, []redis.Cmder{redis.NewStatusCmd(ctx, "unwatch")})
	}
	w.leave()
	<-w.left
}
