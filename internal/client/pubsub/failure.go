package pubsub

import (
	"fmt"
	"maps"
	"strings"
)

// A failure says why a subscription is not live. The zero value means that nothing was reported.
//
// A Subscriber gets one error for each cause, however many of its subscriptions fail for it. PubSub.Channel of go-redis
// sleeps for 100 ms after each error that follows another. An error for each channel would hold up all messages.
type failure struct {
	cause string // `unavailable`, or the code of a node's error reply, such as "NOPERM"; the rest of a reply may name the channel
	text  string
	by    string // who was refused what, if a permission is missing; see the function `refuser`
}

// unavailable is the cause of a failure in which no node has refused the subscription.
const unavailable = "unavailable"

// refuser returns a text to append to a permission error. The text names the command, the node and the ACL user,
// because the server's own message omits some of them. For other errors, refuser returns "".
func refuser(n *node, t Topic, reply Reply) string {
	if !reply.Denied {
		return ""
	}
	return fmt.Sprintf(", %s at %s, user %q", kinds[t.Kind].subscribe, n.addr, n.user)
}

// refuse reports that a node has refused the subscription with the error reply `text`. The core keeps trying to
// subscribe, because the node's configuration may change.
func (sub *subscription) refuse(text, by string) {
	if !sub.live {
		sub.refused = true
		code, _, _ := strings.Cut(text, " ")
		sub.fail(failure{code, text, by})
	}
}

// giveReason reports that the subscription has been interrupted for longer than the constant `patience`.
func (sub *subscription) giveReason() {
	reason := sub.reason
	for _, p := range sub.placements {
		switch {
		case p.node != nil && p.node.suspect:
			reason = fmt.Sprintf("%s: %v", p.node.addr, errSilent)
		case p.waits != nil && reason == "":
			reason = p.waits.addr + ": not connected yet"
		}
	}
	sub.fail(failure{cause: unavailable, text: fmt.Sprintf("ERR not subscribed after %v, still trying: %s", patience, reason)})
}

// fail reports f to the Subscribers of sub, unless sub has already failed for the same cause.
func (sub *subscription) fail(f failure) {
	if sub.failure.cause == f.cause {
		return
	}
	sub.failure = f
	for _, s := range sub.users {
		s.report(sub)
	}
}

// report sends the failure of sub to s as an error. It sends nothing while the subscription that an earlier error has
// named still fails for the same cause. hub.mu must be locked.
func (s *Subscriber) report(sub *subscription) {
	f := sub.failure
	if named := s.reported[f.cause]; named != nil && named != sub && named.failure.cause == f.cause {
		if _, subscribed := s.topics[named.topic]; subscribed {
			return
		}
	}
	s.reported[f.cause] = sub
	s.reply(errorFrame("%s (%s%s)", f.text, sub.topic, f.by))
}

// forgetRefusals lets a new subscribe command have its own error if a node refuses it, because its caller may wait for
// the result. An error that is still unread serves that command too. hub.mu must be locked.
func (s *Subscriber) forgetRefusals() {
	if len(s.reported) > 0 && !s.hasUnreadError() {
		maps.DeleteFunc(s.reported, func(cause string, _ *subscription) bool { return cause != unavailable })
	}
}
