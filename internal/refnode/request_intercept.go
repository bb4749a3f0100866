package refnode

import (
	"bytes"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/refnode/transport"
)

// A Request describes a request that a node has received. It is the argument of
// Config.Intercept.
type Request struct {
	Args       [][]byte // valid only during the call
	Client     string   // name of the client; "" if it has no name
	RemoteAddr string
	DB         int // the selected database
	Batch      int // the same number for the requests of a connection that the node has read together

	commands *command.Table
	session  *session
}

// ClientGone reports whether the connection has ended, even if a cut link still hides this from the node. It may be
// called at any time, from any goroutine.
func (r Request) ClientGone() bool {
	return r.session.ctx.Err() != nil || transport.PeerGone(r.session.conn)
}

// HasKey reports whether key is one of the keys of the request. An invalid request has no keys.
func (r Request) HasKey(key string) bool {
	spec, err := r.commands.Find(r.Args)
	return err == nil && slices.ContainsFunc(spec.Keys(r.Args, nil), func(k command.Key) bool { return string(r.Args[k.Arg]) == key })
}

// Keys returns the keys of the request. An invalid request has none.
func (r Request) Keys() (keys []string) {
	spec, err := r.commands.Find(r.Args)
	if err != nil {
		return nil
	}
	for _, k := range spec.Keys(r.Args, nil) {
		keys = append(keys, string(r.Args[k.Arg]))
	}
	return keys
}

// FirstKey returns the first key of the request. It returns false if the request has no key or is invalid.
func (r Request) FirstKey() (key string, ok bool) {
	keys := r.Keys()
	if len(keys) == 0 {
		return "", false
	}
	return keys[0], true
}

// An Action says what the node does with a request. With the zero Action, the node processes
// the request as usual.
type Action struct {
	Until <-chan struct{} // if not nil: wait until this channel is closed
	Delay time.Duration   // additional time to wait, after waiting for Until
	Skip  bool            // do not execute the request

	// Transit is the time that the request still spends in the network. Unlike with Delay, the request arrives even
	// if the client closes the connection meanwhile.
	Transit time.Duration

	// Then, if not nil, is called after the waits above. Its result replaces this Action. The node holds no lock
	// during the call, and Request.Args is still valid.
	Then func() Action

	// OnReply, if not nil, receives the node's own reply, even if the client will not. It must not keep the slice, and
	// must not call methods of the node. A closed node has no reply.
	OnReply func(reply []byte)

	// ReplyDelay is the time between the execution and the reply or the reset.
	ReplyDelay time.Duration

	// NoLatency exempts the reply from SetLatency and SetJitter.
	NoLatency bool

	// Reply, if not nil, is sent unchanged instead of the node's reply.
	Reply []byte

	// Silent suppresses the reply to this request. Later requests on the connection are neither executed nor
	// answered, as if the network had lost them.
	Silent bool

	// Reset resets the connection instead of replying.
	Reset bool
}

func (n *Node) intercept(s *session, args [][]byte) Action {
	if n.cfg.Intercept == nil {
		return Action{}
	}
	return n.cfg.Intercept(Request{
		Args: args, Client: s.name, RemoteAddr: s.remote, DB: s.db, Batch: s.batch, commands: n.commands, session: s,
	})
}

// delayRequest waits for a.Transit, a.Until and a.Delay. It returns false if the connection has ended.
func (s *session) delayRequest(a Action) bool {
	if a.Transit > 0 {
		s.out.flush()
		s.node.sleep(a.Transit.Seconds())
	}
	if a.Until != nil && !s.waitFor(a.Until, 0) {
		return false
	}
	return a.Delay <= 0 || s.waitFor(nil, a.Delay)
}

// skipRequest leaves an open transaction as it is after this reply of Redis: any reply to EXEC ends it, and an error to
// another command makes it fail.
func (s *session) skipRequest(args [][]byte, reply []byte) {
	// Only this goroutine sets s.tx. Other requests must not wait for the lock, which a script or a pause may hold.
	if s.tx == nil || len(reply) == 0 || !s.node.acquire() {
		return
	}
	defer s.node.release()
	switch {
	case bytes.EqualFold(args[0], []byte("exec")):
		s.node.discard(s)
	case reply[0] == '-':
		s.tx.hasErrors = true
	}
}

func (a Action) changesReply() bool { return a.Reset || a.Silent || a.Reply != nil || a.ReplyDelay > 0 }

// changeReply applies the action to the reply. It returns false if the connection must be closed.
//
// If the action drops or replaces the reply, the caller must first flush the replies to earlier requests. Otherwise
// those replies would be lost, because changeReply clears all of s.out.pending.
func (s *session) changeReply(a Action) bool {
	if a.ReplyDelay > 0 {
		reply := s.out.pending
		s.out.pending = nil
		if !s.waitFor(nil, a.ReplyDelay) {
			return false
		}
		s.out.pending = reply
	}
	switch {
	case a.Reset:
		s.out.pending = s.out.pending[:0]
		s.out.drain()
		_ = transport.Reset(s.conn)
		return false
	case a.Silent:
		s.out.pending = s.out.pending[:0]
		s.waitFor(nil, 0)
		return false
	case a.Reply != nil:
		s.out.pending = append(s.out.pending[:0], a.Reply...)
	}
	return true
}
