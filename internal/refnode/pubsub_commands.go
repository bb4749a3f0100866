package refnode

import (
	"github.com/slotmesh/slotmesh/internal/shared/glob"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

var pubsubHandlers = map[string]handler{
	"subscribe":    func(r *request) { r.subscribe(toChannel) },
	"psubscribe":   func(r *request) { r.subscribe(toPattern) },
	"ssubscribe":   func(r *request) { r.subscribe(toShardChannel) },
	"unsubscribe":  func(r *request) { r.unsubscribe(toChannel) },
	"punsubscribe": func(r *request) { r.unsubscribe(toPattern) },
	"sunsubscribe": func(r *request) { r.unsubscribe(toShardChannel) },
	"publish":      func(r *request) { r.int(int64(r.publish(Message{Channel: r.args[1], Payload: r.args[2]}))) },
	"spublish": func(r *request) {
		r.int(int64(r.publish(Message{Channel: r.args[1], Payload: r.args[2], Sharded: true})))
	},
	"pubsub|channels":      func(r *request) { r.listChannels(toChannel) },
	"pubsub|shardchannels": func(r *request) { r.listChannels(toShardChannel) },
	"pubsub|numsub":        func(r *request) { r.countSubscribers(toChannel) },
	"pubsub|shardnumsub":   func(r *request) { r.countSubscribers(toShardChannel) },
	"pubsub|numpat":        func(r *request) { r.int(int64(len(r.node.pubsub.patterns))) },
	"pubsub|help":          func(r *request) { r.help(pubsubHelp) },
}

// allowedForSubscribers reports whether a client with subscriptions may call a command. The
// restriction applies only to RESP2, because a RESP2 client cannot distinguish messages from
// replies.
func allowedForSubscribers(name string) bool {
	switch name {
	case "ping", "subscribe", "ssubscribe", "psubscribe", "unsubscribe", "sunsubscribe", "punsubscribe", "quit", "reset":
		return true
	}
	return false
}

// expectsOneReply reports whether the session was created by Node.Do. Such a session has no connection. It needs
// exactly one reply per command, and cannot receive pub/sub messages.
func (s *session) expectsOneReply() bool { return s.conn == nil }

// subscribe adds a subscription for each argument and confirms it. As in Redis, a transaction may contain SUBSCRIBE
// and PSUBSCRIBE, but not SSUBSCRIBE.
func (r *request) subscribe(kind subscriptionKind) {
	if r.session.expectsOneReply() || (kind == toShardChannel && r.mustNotBlock) {
		r.fail("ERR " + title(r.spec) + " isn't allowed for a DENY BLOCKING client")
		return
	}
	for _, name := range r.args[1:] {
		r.node.pubsub.subscribe(r.session, kind, string(name))
		r.confirm(subscribed[kind], kind, name)
	}
}

// unsubscribe ends the subscriptions named in the arguments. Each name gets a confirmation, even if the client was
// not subscribed to it. Without arguments, all subscriptions of the given kind end.
func (r *request) unsubscribe(kind subscriptionKind) {
	names := r.args[1:]
	if len(names) == 0 {
		for _, name := range r.session.subscriptions[kind] {
			names = append(names, []byte(name))
		}
	}
	for _, name := range names {
		r.node.pubsub.unsubscribe(r.session, kind, string(name))
		r.confirm(unsubscribed[kind], kind, name)
	}
	if len(names) == 0 {
		r.confirm(unsubscribed[kind], kind, nil)
	}
}

func (r *request) confirm(word string, kind subscriptionKind, name []byte) {
	r.appendPush(func(dst []byte) []byte { return r.session.appendConfirmation(dst, word, kind, name) })
}

// appendPush appends a push message for the client that sent the current request.
//
// After CLIENT REPLY OFF or SKIP, the normal output is discarded, but push messages must still be sent. In these
// modes, the message therefore goes into the separate buffer ownPushes.
func (r *request) appendPush(add func(dst []byte) []byte) {
	if s := r.session; s.replyMode.off || s.replyMode.skipThis {
		s.ownPushes = add(s.ownPushes)
		return
	}
	r.out = add(r.out)
}

// pingSubscriber runs PING for a client that has subscriptions and uses RESP2.
func (r *request) pingSubscriber() {
	r.array(2)
	r.bulk("pong")
	if len(r.args) == 1 {
		r.bulk("")
		return
	}
	r.bulk(r.arg(1))
}

// listChannels runs PUBSUB CHANNELS [pattern] and PUBSUB SHARDCHANNELS [pattern].
func (r *request) listChannels(kind subscriptionKind) {
	if len(r.args) > 3 {
		r.failSubcommand()
		return
	}
	var found []string
	for name := range r.node.pubsub.subscribers[kind] {
		if len(r.args) == 2 || glob.Match(r.args[2], []byte(name)) {
			found = append(found, name)
		}
	}
	r.array(len(found))
	for _, name := range found {
		r.bulk(name)
	}
}

// countSubscribers runs PUBSUB NUMSUB [channel...] and PUBSUB SHARDNUMSUB [channel...].
func (r *request) countSubscribers(kind subscriptionKind) {
	r.array(2 * len(r.args[2:]))
	for _, name := range r.args[2:] {
		r.out = resp.AppendBulk(r.out, name)
		r.int(int64(len(r.node.pubsub.subscribers[kind][string(name)])))
	}
}
