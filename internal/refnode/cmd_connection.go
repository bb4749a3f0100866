package refnode

import (
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/acl"
	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
	"github.com/slotmesh/slotmesh/internal/shared/decimal"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

var connectionHandlers = map[string]handler{
	"ping":      (*request).ping,
	"echo":      func(r *request) { r.bulk(r.arg(1)) },
	"quit":      (*request).quit,
	"reset":     (*request).reset,
	"select":    (*request).selectDB,
	"auth":      (*request).auth,
	"hello":     (*request).hello,
	"asking":    func(r *request) { r.setFlag(&r.session.asking, true) },
	"readonly":  func(r *request) { r.setFlag(&r.session.readonly, true) },
	"readwrite": func(r *request) { r.setFlag(&r.session.readonly, false) },
}

func (r *request) setFlag(flag *bool, to bool) {
	*flag = to
	r.ok()
}

func (r *request) ping() {
	if r.session.isSubscriber() && r.session.proto == resp.RESP2 && len(r.args) <= 2 {
		r.pingSubscriber()
		return
	}
	switch len(r.args) {
	case 1:
		r.simple("PONG")
	case 2:
		r.bulk(r.arg(1))
	default:
		r.fail("ERR wrong number of arguments for 'ping' command")
	}
}

func (r *request) quit() {
	r.session.quit = true
	r.ok()
}

// reset runs RESET. Afterwards the connection has the same state as a new
// connection.
func (r *request) reset() {
	s := r.session
	r.node.discard(s)
	r.node.tracking.stop(s)
	r.node.stopMonitor(s)
	r.node.pubsub.unsubscribeAll(s)
	s.asking, s.readonly, s.noTouch = false, false, false
	s.noEvict = s.noEvict && !r.node.has(dialect.ResetEndsNoEvict)
	s.proto, s.name, s.db = resp.RESP2, "", 0
	s.resetUser()
	s.replyMode.reset()
	r.simple("RESET")
}

// selectDB runs SELECT in cluster mode.
func (r *request) selectDB() {
	switch db, ok := r.int32Arg(1); {
	case !ok:
	case db != 0:
		r.fail(r.node.dialect.SelectError)
	default:
		r.ok()
	}
}

// auth runs AUTH [user] password.
func (r *request) auth() {
	user := acl.Default
	switch {
	case len(r.args) > 3:
		r.fail("ERR syntax error")
		return
	case len(r.args) == 3:
		user = r.arg(1)
	case r.node.users.Find(acl.Default).HasNoPassword():
		r.fail("ERR AUTH <password> called without any password configured for the default user. " +
			"Are you sure your configuration is correct?")
		return
	}
	if r.authenticate(user, r.args[len(r.args)-1]) {
		r.ok()
	}
}

// resetUser switches the client back to the user that a new connection starts with.
func (s *session) resetUser() {
	s.user = s.node.users.Find(acl.Default)
	s.authed = s.user.IsOpen()
}

// authenticate logs the client in. If the user or the password is wrong, it replies with an
// error. A client that was already logged in stays logged in.
func (r *request) authenticate(user string, password []byte) bool {
	u := r.node.users.Find(user)
	if u == nil || !u.Accepts(password) {
		r.logDenial(acl.Denial{Reason: acl.DeniedAuth, Object: r.arg(0)}, user, r.context())
		r.fail("WRONGPASS invalid username-password pair or user is disabled.")
		return false
	}
	r.session.user, r.session.authed = u, true
	return true
}

// needsAuth reports whether the client must authenticate before it may run commands.
func (s *session) needsAuth() bool {
	return !s.authed && !s.node.users.Find(acl.Default).IsOpen()
}

// hello runs HELLO [version [AUTH user password] [SETNAME name]]. The reply is already encoded
// in the new protocol version.
func (r *request) hello() {
	proto, ok := r.helloVersion()
	if !ok || !r.helloOptions() {
		return
	}
	if !r.session.authed {
		r.fail("NOAUTH HELLO must be called with the client already authenticated, otherwise the " +
			"HELLO AUTH <user> <pass> option can be used to authenticate the client and select the " +
			"RESP protocol version at the same time")
		return
	}
	r.session.proto = proto
	r.replyHello()
}

func (r *request) helloVersion() (proto resp.Protocol, ok bool) {
	if len(r.args) == 1 {
		return r.session.proto, true
	}
	version, ok := decimal.Parse(r.args[1])
	switch {
	case !ok:
		r.fail("ERR Protocol version is not an integer or out of range")
	case version < 2 || version > 3:
		r.fail("NOPROTO unsupported protocol version")
		ok = false
	}
	return resp.Protocol(version), ok
}

// helloOptions applies the options of HELLO in order. If an option fails, the options before
// it stay in effect, as in Redis.
func (r *request) helloOptions() (ok bool) {
	for i := 2; i < len(r.args); {
		left := len(r.args) - i - 1
		switch option := r.arg(i); {
		case strings.EqualFold(option, "auth") && left >= 2:
			if !r.authenticate(r.arg(i+1), r.args[i+2]) {
				return false
			}
			i += 3
		case strings.EqualFold(option, "setname") && left >= 1:
			if !r.setName(r.arg(i + 1)) {
				return false
			}
			i += 2
		default:
			r.fail("ERR Syntax error in HELLO option '" + cstring.Of(option) + "'")
			return false
		}
	}
	return true
}

// replyHello replies with the properties of the node. Like Valkey 8.1, it includes the
// availability zone only if the node has one.
func (r *request) replyHello() {
	proto, fields, zone := r.session.proto, 7, r.node.cfg.Zone
	if zone != "" {
		fields++
	}
	hasRole := r.node.cfg.Sentinel == nil
	if !hasRole {
		fields--
	}
	r.out = proto.AppendMap(r.out, fields)
	r.bulk("server")
	r.bulk(strings.ToLower(string(r.node.cfg.Version.Kind)))
	r.bulk("version")
	r.bulk(r.node.cfg.Version.Number())
	r.bulk("proto")
	r.int(int64(proto))
	r.bulk("id")
	r.int(r.session.id)
	r.bulk("mode")
	r.bulk(r.node.mode())
	if hasRole {
		r.bulk("role")
		r.bulk(map[bool]string{true: "replica", false: "master"}[r.node.isReplica()])
	}
	r.bulk("modules")
	r.array(0)
	if zone != "" {
		r.bulk("availability_zone")
		r.bulk(zone)
	}
}
