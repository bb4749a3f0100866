package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/errtext"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/internal/shared/serverinfo"
)

// A handshakeCmd is one command of the handshake.
type handshakeCmd struct {
	name      string // shown in error messages
	args      []any
	tolerates func(answer string) bool  // reports whether the handshake may ignore an error reply; if nil, every error is fatal
	onReply   func(reply []byte)        // if set, receives the reply unless the command has failed
	rejects   func(reply []byte) string // if set, may turn a reply that is no error into an error reply, by returning its text
	secret    string                    // an argument, such as the password, that must not appear in error messages
}

func always(string) bool { return true }

func staysOpen(answer string) bool { return !errtext.ClosesConnection(answer) }

// authenticates reports whether the connection must authenticate with the given login.
func (h *Handshake) authenticates(as conn.Login) bool {
	return as.Password != "" || (h.AuthEmptyPassword && as.User != "")
}

// user returns the name of the ACL user that the given login selects.
func (h *Handshake) user(as conn.Login) string {
	if as.User != "" && h.authenticates(as) {
		return as.User
	}
	return "default"
}

// User returns the ACL user name of c, for use in error messages. It returns "default" if c has no user name. An
// AUTH sent by OnConnect does not affect the result.
func (p *Pool) User(c *Conn) string { return p.opts.Handshake.user(c.Login()) }

// hello returns the command HELLO 3, which also authenticates the connection and sets its name.
func (h *Handshake) hello(as conn.Login) handshakeCmd {
	args := []any{"HELLO", 3}
	if h.authenticates(as) {
		user := as.User
		if user == "" {
			user = "default"
		}
		args = append(args, "AUTH", user, as.Password)
	}
	if h.ClientName != "" {
		args = append(args, "SETNAME", h.ClientName)
	}
	return handshakeCmd{name: "HELLO", args: args, secret: as.Password}
}

// withoutHello returns the commands that replace HELLO on a RESP2 connection.
func (h *Handshake) withoutHello(as conn.Login) (cmds []handshakeCmd) {
	if h.authenticates(as) {
		cmds = append(cmds, authCmd(as))
	}
	if h.ClientName != "" {
		cmds = append(cmds, handshakeCmd{name: "CLIENT SETNAME", args: []any{"CLIENT", "SETNAME", h.ClientName}})
	}
	return cmds
}

// authCmd returns the command AUTH. It ignores the error of a node that has no password, so that an operator can add one to a
// running cluster without an outage: the clients get the password first, and the servers afterwards.
func authCmd(as conn.Login) handshakeCmd {
	if as.User == "" {
		return handshakeCmd{name: "AUTH", args: []any{"AUTH", as.Password}, secret: as.Password, tolerates: errtext.NoPasswordSet}
	}
	return handshakeCmd{name: "AUTH", args: []any{"AUTH", as.User, as.Password}, secret: as.Password}
}

// settings returns the commands that are the same for RESP2 and RESP3.
func (h *Handshake) settings() (cmds []handshakeCmd) {
	if h.Database != 0 {
		cmds = append(cmds, handshakeCmd{name: "SELECT", args: []any{"SELECT", h.Database}})
	}
	if h.ReadOnly && !h.CheckRole && !h.NoCluster {
		cmds = append(cmds, h.readOnly())
	}
	if h.Library.Name != "" {
		cmds = append(cmds, handshakeCmd{name: "CLIENT SETINFO", args: []any{"CLIENT", "SETINFO", "LIB-NAME", h.Library.Name}, tolerates: always})
	}
	if h.Library.Version != "" {
		cmds = append(cmds, handshakeCmd{name: "CLIENT SETINFO", args: []any{"CLIENT", "SETINFO", "LIB-VER", h.Library.Version}, tolerates: always})
	}
	return cmds
}

// readOnly returns the command READONLY. The handshake continues if the node does not know the command,
// because some Redis services list replicas without supporting READONLY.
func (h *Handshake) readOnly() handshakeCmd {
	return handshakeCmd{
		name:      "READONLY",
		args:      []any{"READONLY"},
		tolerates: func(answer string) bool { return strings.HasPrefix(answer, "ERR") && !errtext.ClosesConnection(answer) },
		onReply: func(reply []byte) {
			if answer, refused := refusal(reply); h.OnReadOnly != nil {
				h.OnReadOnly(!refused || errtext.NoClusterMode(answer)) // a plain replica serves reads without READONLY
			}
		},
	}
}

// checkRole checks the role in a reply to HELLO or ROLE.
func (h *Handshake) checkRole(c *Conn, reply []byte) (rejection string) {
	role := roleIn(reply)
	if h.ReadOnly && role == "master" {
		return "LOADING the server is not a replica yet"
	}
	c.Server.notMaster = !h.ReadOnly && (role == "replica" || role == "slave")
	return ""
}

const notMaster = "READONLY the server is not the master"

// ErrNotMaster is the error for a write that has found a connection to a replica.
var ErrNotMaster error = &ConnectError{Dialed: true, Err: &HandshakeError{Command: "ROLE", Answer: notMaster}}

// isLinked is the command that lets a replica serve the reads for a master, as after a FAILOVER of which the Sentinels know
// nothing. Without a link, it may be a master that has restarted as a replica, with old data or none.
var isLinked = handshakeCmd{
	name:      "ROLE",
	args:      []any{"INFO", "replication"},
	tolerates: always,
	rejects: func(reply []byte) string {
		if serverinfo.Field(string(reply), "master_link_status") == "up" {
			return ""
		}
		return notMaster
	},
}

// roleIn returns the first element of a reply to ROLE, or the field "role" of a reply to HELLO. It returns "" if the
// reply has no role.
func roleIn(reply []byte) string { return elementsOf(reply).role() }

// The elements of a reply are the texts in an array, or the keys and values of a map.
type elements []string

func (all elements) role() string {
	if len(all) > 0 && (all[0] == "master" || all[0] == "slave" || all[0] == "replica") {
		return all[0]
	}
	return all.field("role")
}

// field returns a field of a reply to HELLO, or "".
func (all elements) field(name string) string {
	for pair := range slices.Chunk(all, 2) {
		if pair[0] == name && len(pair) == 2 {
			return pair[1]
		}
	}
	return ""
}

func elementsOf(reply []byte) (texts elements) {
	kind, n, size := resp.ReadCollection(reply)
	if kind == resp.Map {
		n *= 2
	} else if kind != resp.Array {
		return nil
	}
	for range n {
		var element resp.Scanner
		length, _, _ := element.Scan(reply[size:])
		value := resp.ReadValue(reply[size:])
		texts, size = append(texts, value.Text(false)), size+length
	}
	return texts
}

// mayWorkWithoutHello reports whether err is a rejection of HELLO after which the handshake should try RESP2.
//
// The function cannot list all messages with which servers and proxies reject HELLO. So it returns true for every
// rejection, except for a few errors that have another known cause, such as WRONGPASS.
func (h *Handshake) mayWorkWithoutHello(err error, as conn.Login) bool {
	refusal, ok := errors.AsType[*HandshakeError](err)
	if !ok || refusal.Command != "HELLO" {
		return false
	}
	switch code, _, _ := strings.Cut(refusal.Answer, " "); code {
	case "WRONGPASS":
		return false
	case "NOAUTH":
		return h.authenticates(as) || h.OnConnect != nil
	default:
		return !errtext.ClosesConnection(refusal.Answer) && !errtext.TryLater(refusal.Answer)
	}
}

// runCmds sends all commands in one write and waits for the replies. It returns the error of the first command that has
// failed. For an error reply, this is a *HandshakeError.
func runCmds(ctx context.Context, c *Conn, cmds []handshakeCmd) error {
	if len(cmds) == 0 {
		return nil
	}
	x := new(conn.RequestBatch)
	for _, s := range cmds {
		var err error
		if x.Request, err = resp.AppendRequest(x.Request, s.args); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		x.Ends = append(x.Ends, len(x.Request))
	}
	broken := c.Do(ctx, x)
	for i := range x.Answered() {
		answer, refused := refusal(x.Reply(i))
		if refused && (cmds[i].tolerates == nil || !cmds[i].tolerates(answer)) {
			return &HandshakeError{Command: cmds[i].name, Answer: withoutSecret(answer, cmds[i].secret)}
		}
		if cmds[i].rejects != nil {
			if answer := cmds[i].rejects(x.Reply(i)); answer != "" {
				return &HandshakeError{Command: cmds[i].name, Answer: answer}
			}
		}
		if cmds[i].onReply != nil {
			cmds[i].onReply(x.Reply(i))
		}
	}
	if broken != nil {
		return fmt.Errorf("%s: %w", cmds[x.Answered()].name, broken)
	}
	return nil
}

// refusal returns the text of an error reply. It returns false for any other reply.
func refusal(reply []byte) (answer string, refused bool) {
	if resp.Kind(reply[0]) != resp.Error {
		return "", false
	}
	// Cut off the part of the error that quotes the arguments, because they may contain secrets.
	answer, _, _ = strings.Cut(strings.TrimRight(string(reply[1:]), "\r\n"), ", with args")
	return answer, true
}

// withoutSecret removes the secret, and all text after it, from an error reply. A reply can contain the secret because
// a proxy may quote all or part of the command.
//
// A few well-known Redis messages stay unchanged. They never quote the command, and cutting them could reveal the
// secret. For example, if the secret is "password", the text "invalid username-password pair" would become "invalid
// username-...". Anyone could guess the missing word.
func withoutSecret(answer, secret string) string {
	const beginning = 8 // length of the secret's prefix to search for, in bytes
	before, _, found := strings.Cut(answer, secret[:min(len(secret), beginning)])
	if !found || secret == "" || strings.HasPrefix(answer, errtext.WrongPassword) || errtext.ClosesConnection(answer) {
		return answer
	}
	return before + "..."
}
