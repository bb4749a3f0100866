package refnode

import (
	"fmt"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/decimal"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// clientHandlers are the subcommands of CLIENT, except the subcommands for client-side
// caching.
var clientHandlers = map[string]handler{
	"client|id":       func(r *request) { r.int(r.session.id) },
	"client|getname":  (*request).clientGetName,
	"client|setname":  (*request).clientSetName,
	"client|info":     func(r *request) { r.verbatim(r.session.listLine(r.node.now())) },
	"client|list":     (*request).clientList,
	"client|kill":     (*request).clientKill,
	"client|pause":    (*request).clientPause,
	"client|unpause":  (*request).clientUnpause,
	"client|reply":    (*request).clientReply,
	"client|unblock":  (*request).clientUnblock,
	"client|no-evict": func(r *request) { r.switchFlag(&r.session.noEvict) }, // this node never evicts clients
	"client|help":     func(r *request) { r.help(clientHelp) },
}

func (r *request) clientGetName() {
	if r.session.name == "" {
		r.null()
		return
	}
	r.bulk(r.session.name)
}

func (r *request) clientSetName() {
	if r.setName(r.arg(2)) {
		r.ok()
	}
}

// setName sets the name of the connection; "" removes the name. If the name is invalid,
// setName replies with an error and returns false.
func (r *request) setName(name string) bool {
	for _, c := range []byte(name) {
		if c < '!' || c > '~' {
			r.fail("ERR Client names cannot contain spaces, newlines or special characters.")
			return false
		}
	}
	r.session.name = name
	return true
}

// listLine returns the line for the session s in CLIENT LIST. Buffer sizes are always 0 and
// the file descriptor is always -1, since the node does not know them.
func (s *session) listLine(now time.Time) string {
	idleSince := s.lastAt
	if idleSince.IsZero() {
		idleSince = s.since
	}
	queued, last := -1, "NULL"
	if s.tx != nil {
		queued = len(s.tx.queued)
	}
	if s.last != nil {
		last = s.last.Name
	}
	remote, local := s.addrs()
	return fmt.Sprintf("id=%d addr=%s laddr=%s fd=-1 name=%s age=%d idle=%d flags=%s db=%d sub=%d psub=%d ssub=%d multi=%d "+
		"qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=0 events=r "+
		"cmd=%s user=%s redir=%d resp=%d%s\n",
		s.id, remote, local, s.name, seconds(now.Sub(s.since)), seconds(now.Sub(idleSince)), s.flags(), s.db,
		len(s.subscriptions[toChannel]), len(s.subscriptions[toPattern]), len(s.subscriptions[toShardChannel]), queued, last, s.userName(), s.tracker.redirectID(), s.proto, s.libraryFields())
}

// addrs returns the addresses of the connection. Both are empty for [Node.Do], which uses no connection.
func (s *session) addrs() (remote, local string) {
	if s.conn == nil {
		return "", ""
	}
	return s.conn.RemoteAddr().String(), s.conn.LocalAddr().String()
}

func seconds(d time.Duration) int64 { return int64(d / time.Second) }

// flags returns the flags of the session s in CLIENT LIST.
func (s *session) flags() string {
	var set []byte
	for _, flag := range []struct {
		letter byte
		on     bool
	}{
		{'S', s.replica.online},
		{'O', s.monitors},
		{'P', s.isSubscriber()},
		{'x', s.tx != nil},
		{'b', s.blocked != nil || s.postponed},
		{'t', s.tracker != nil},
		{'R', s.tracker != nil && s.tracker.brokenRedirect},
		{'B', s.tracker != nil && s.tracker.broadcast},
		{'d', s.watch.dirty},
		{'c', s.quit},
		{'r', s.readonly},
		{'e', s.noEvict},
		{'T', s.noTouch},
	} {
		if flag.on {
			set = append(set, flag.letter)
		}
	}
	if len(set) == 0 {
		return "N"
	}
	return string(set)
}

// clientList runs CLIENT LIST [TYPE type | ID id...].
func (r *request) clientList() {
	var listed []*session
	ok := true
	switch n := len(r.args); {
	case n == 2:
		listed = r.node.sessions.all()
	case n == 4 && strings.EqualFold(r.arg(2), "type"):
		listed, ok = r.sessionsOfType(r.arg(3))
	case n > 3 && strings.EqualFold(r.arg(2), "id"):
		listed, ok = r.sessionsByID(r.args[3:])
	default:
		r.fail("ERR syntax error")
		return
	}
	if !ok {
		return
	}
	var text strings.Builder
	for _, s := range listed {
		text.WriteString(s.listLine(r.node.now()))
	}
	r.verbatim(text.String())
}

// sessionsOfType returns the clients of the given type. If the type does not exist, it replies
// with an error.
func (r *request) sessionsOfType(name string) (found []*session, ok bool) {
	kind, ok := r.clientType(name)
	for _, s := range r.node.sessions.all() {
		if ok && s.clientType() == kind {
			found = append(found, s)
		}
	}
	return found, ok
}

// clientType returns the name of a client type in lower case. If the type does not exist, it
// replies with an error.
func (r *request) clientType(name string) (kind string, ok bool) {
	kind = strings.ToLower(name)
	switch kind {
	case "slave":
		return "replica", true
	case "normal", "pubsub", "master", "replica":
		return kind, true
	}
	r.fail("ERR Unknown client type '" + name + "'")
	return "", false
}

// clientType returns "replica", "pubsub" or "normal". The type "master" never occurs, because a replica has no
// session for the link to its master.
func (s *session) clientType() string {
	if s.replica.online {
		return "replica"
	}
	if s.isSubscriber() {
		return "pubsub"
	}
	return "normal"
}

// sessionsByID returns the clients with the given IDs and ignores unknown IDs. If an argument
// is not a number, it replies with an error.
func (r *request) sessionsByID(ids [][]byte) (found []*session, ok bool) {
	for _, arg := range ids {
		id, ok := decimal.Parse(arg)
		if !ok {
			r.fail("ERR Invalid client ID")
			return nil, false
		}
		if s := r.node.sessions.find(id); s != nil {
			found = append(found, s)
		}
	}
	return found, true
}

// find returns the session with the given ID, or nil.
func (c *sessions) find(id int64) *session {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byID[id]
}

// clientUnblock runs CLIENT UNBLOCK id [TIMEOUT|ERROR]. As in Redis, it does not affect
// clients that wait for the end of CLIENT PAUSE.
func (r *request) clientUnblock() {
	if len(r.args) > 4 {
		r.failSubcommand()
		return
	}
	asError := false
	if len(r.args) == 4 {
		asError = strings.EqualFold(r.arg(3), "error")
		if !asError && !strings.EqualFold(r.arg(3), "timeout") {
			r.fail("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
			return
		}
	}
	id, ok := decimal.Parse(r.args[2])
	if !ok {
		r.fail("ERR value is not an integer or out of range")
		return
	}
	s := r.node.sessions.find(id)
	if s == nil || s.blocked == nil {
		r.int(0)
		return
	}
	reply := r.node.timeoutReply(s.blocked)
	if asError {
		reply = resp.AppendError(nil, "UNBLOCKED client unblocked via CLIENT UNBLOCK")
	}
	r.node.unblock(s.blocked, reply)
	r.int(1)
}

// switchFlag runs a subcommand whose argument is ON or OFF.
func (r *request) switchFlag(flag *bool) {
	if how := r.arg(2); !strings.EqualFold(how, "on") && !strings.EqualFold(how, "off") {
		r.fail("ERR syntax error")
		return
	}
	r.setFlag(flag, equalsAny(r.arg(2), "on"))
}
