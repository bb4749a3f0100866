package bridge

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/routing"
)

// A session answers the commands of one connection. It handles those that concern the connection, and passes the others
// to the backend.
type session struct {
	backend  Backend
	life     context.Context // ends when the connection is closed
	protocol resp.Protocol   // of the backend
	db       int             // of the backend

	hasNodeClients, checksReads bool // see Conn.ServeClusterClient

	spoken resp.Protocol // by the outer client
	queue  []redis.Cmder // MULTI and the commands behind it; nil outside a transaction
	watch  *watch        // nil if no key is watched

	unguarded bool // WATCH has failed, and the client may not have read that yet

	// These fields belong to one call of `answer`.
	out     []byte
	single  bool  // the commands are one command or one transaction
	alone   bool  // they are single, and follow no write in a Watch, whose error theirs may become
	partial bool  // a refusal of one command may not hold for the whole call
	stopped error // of the first command that has failed without a result; the later ones must not overtake it
	broken  error // takes the place of all replies
}

// answer runs cmds, and appends exactly one reply for each to dst. After an error the connection must be closed. `whole`
// is false if cmds may be only a part of a pipeline.
//
// The session itself answers connection commands such as WATCH. So the commands before and after one take separate round trips.
func (s *session) answer(ctx context.Context, dst []byte, cmds []redis.Cmder, whole bool) ([]byte, error) {
	s.unguarded = s.unguarded && !whole
	s.single = whole && (len(cmds) == 1 || isTransaction(cmds))
	whole = whole && (s.watch == nil || !s.watch.wrote)
	s.alone = whole && s.single
	s.out, s.partial, s.stopped, s.broken = dst, !s.alone, nil, nil
	from := 0
	for i, cmd := range cmds {
		if s.concernsConnection(cmd) {
			s.route(ctx, cmds[from:i], false)
			s.handle(ctx, cmd)
			from = i + 1
		}
	}
	s.route(ctx, cmds[from:], whole && from == 0)
	if s.stopped != nil {
		s.showFailure(len(dst))
	}
	dst, s.out = s.out, nil
	return dst, s.broken
}

// isTransaction reports whether cmds are one transaction and nothing else.
func isTransaction(cmds []redis.Cmder) bool {
	ends := func(cmd redis.Cmder) bool { return cmd.Name() == "exec" || cmd.Name() == "discard" }
	return cmds[0].Name() == "multi" && slices.IndexFunc(cmds, ends) == len(cmds)-1
}

func (s *session) concernsConnection(cmd redis.Cmder) bool {
	if s.queue != nil || s.spoken != s.protocol {
		return true
	}
	switch args := cmd.Args(); cmd.Name() {
	case "hello", "auth", "multi", "exec", "discard", "watch", "unwatch":
		return true
	case "select": // the backend refuses other databases, together with the rest of their pipeline
		return len(args) == 2 && args[1] == strconv.Itoa(s.db)
	case "client":
		return len(args) > 2 && (isWord(args[1], "setname") || isWord(args[1], "setinfo"))
	}
	return false
}

func isWord(arg any, word string) bool { return strings.EqualFold(arg.(string), word) }

const noCredentials = "ERR this connection takes no credentials: set them in the options of the slotmesh client"

// handle answers a command for which concernsConnection is true.
func (s *session) handle(ctx context.Context, cmd redis.Cmder) {
	switch name := cmd.Name(); {
	case s.queue != nil:
		s.handleInTransaction(ctx, cmd)
	case name == "hello":
		s.hello(cmd.Args()[1:])
	case name == "auth":
		s.replyError(noCredentials)
	case s.spoken != s.protocol:
		s.replyError("NOPROTO this connection speaks RESP2, so the slotmesh client needs the option Protocol: 2")
	case name == "multi":
		s.queue = []redis.Cmder{cmd}
		s.replyOK()
	case name == "exec", name == "discard":
		s.replyError("ERR " + strings.ToUpper(name) + " without MULTI")
	case name == "watch":
		s.watchKeys(ctx, cmd)
	case name == "unwatch":
		s.endTransaction(ctx)
		s.replyOK()
	default: // a name for the connection, which no server would see, or the database of the backend
		s.replyOK()
	}
}

// hello accepts only the protocol of the backend, because some replies have another shape in the other protocol.
func (s *session) hello(args []any) {
	switch {
	case len(args) > 0 && args[0] != strconv.Itoa(int(s.protocol)):
		s.replyError(fmt.Sprintf("NOPROTO the slotmesh client has the option Protocol: %d, and speaks no other version", s.protocol))
	case len(args) > 3: // more than the version, SETNAME and a name
		s.replyError(noCredentials)
	default:
		if len(args) > 0 {
			s.spoken = s.protocol
		}
		s.replyValue(map[any]any{"server": "slotmesh", "proto": int64(s.spoken), "mode": "standalone", "role": "master"})
	}
}

// route runs commands on the backend, and replies to them. `whole` says that they are all commands of their call.
func (s *session) route(ctx context.Context, cmds []redis.Cmder, whole bool) {
	if len(cmds) == 0 {
		return
	}
	ctx = s.placeReads(ctx, cmds)
	if s.watch != nil {
		s.watch.wrote = s.watch.wrote || slices.ContainsFunc(cmds, command.MayWrite)
	}
	if s.stopped != nil {
		spread(errStopped, cmds)
	} else {
		s.send(ctx, cmds, whole)
	}
	for _, cmd := range cmds {
		s.reply(cmd)
	}
}

// send gives each command its result or its error.
func (s *session) send(ctx context.Context, cmds []redis.Cmder, whole bool) {
	ctx, err := s.checkNodeClient(ctx, cmds)
	if err != nil {
		spread(err, cmds)
		return
	}
	if len(cmds) == 1 {
		cmds[0].SetErr(s.backend.Process(ctx, cmds[0]))
		return
	}
	if rounds := s.inRounds(ctx, cmds); rounds != nil {
		s.runRounds(ctx, rounds)
		s.partial = true
		return
	}
	err = s.backend.ProcessPipeline(ctx, cmds)
	s.partial = !whole || routing.OutcomeOf(err) != routing.NotExecuted
	spread(err, cmds)
}

// spread gives the error of a pipeline to all its commands if none has an error, as after a hook has refused them.
func spread(err error, cmds []redis.Cmder) {
	if err == nil || slices.ContainsFunc(cmds, func(cmd redis.Cmder) bool { return cmd.Err() != nil }) {
		return
	}
	for _, cmd := range cmds {
		cmd.SetErr(err)
	}
}
