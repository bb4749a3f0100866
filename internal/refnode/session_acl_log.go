package refnode

import (
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/acl"
	"github.com/slotmesh/slotmesh/internal/shared/decimal"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

// context returns the "context" field of an ACL LOG entry for this request: "multi" inside a transaction,
// otherwise "toplevel".
func (r *request) context() string {
	if r.session.tx != nil {
		return "multi"
	}
	return "toplevel"
}

func (r *request) checkAndLog(context string) acl.Denial {
	d := r.checkPermissions()
	if d.Reason != acl.Allowed {
		r.logDenial(d, r.session.userName(), context)
	}
	return d
}

func (r *request) logDenial(d acl.Denial, user, context string) {
	client := strings.TrimSuffix(r.session.listLine(r.node.now()), "\n")
	entry := acl.LogEntry{Denial: d, User: user, Context: context, Client: client, At: r.node.now()}
	r.node.diagnostics.denials.Add(entry, r.node.settings.count("acllog-max-len"))
}

// aclLog runs ACL LOG [count | RESET].
func (r *request) aclLog() {
	log, count, ok := &r.node.diagnostics.denials, int64(10), true
	if len(r.args) > 2 {
		count, ok = decimal.Parse(r.args[2])
	}
	switch {
	case len(r.args) > 3:
		r.failSubcommand()
	case ok:
		r.replyDenials((*log)[:min(max(count, 0), int64(len(*log)))])
	case equalsAny(r.arg(2), "reset"):
		*log = nil
		r.ok()
	default:
		r.fail(notAnInteger)
	}
}

func (r *request) replyDenials(log acl.Log) {
	r.array(len(log))
	for _, e := range log {
		r.pairs(7)
		r.label("count").int(e.Count)
		r.bulks("reason", e.Reason.String(), "context", e.Context, "object", e.Object, "username", e.User, "age-seconds")
		r.double(r.node.now().Sub(e.At).Seconds())
		r.bulks("client-info", e.Client)
	}
}

// aclDryRun runs ACL DRYRUN user command [argument...].
func (r *request) aclDryRun() {
	u, args := r.node.users.Find(r.arg(2)), r.args[3:]
	switch spec, err := r.node.commands.Find(args); {
	case u == nil:
		r.fail("ERR User '" + r.arg(2) + "' not found")
	case spec == nil:
		r.fail("ERR Command '" + r.arg(3) + "' not found")
	case err != nil:
		r.fail("ERR " + err.Error())
	default:
		r.replyDryRun(u.Check(spec, args))
	}
}

func (r *request) replyDryRun(d acl.Denial) {
	who := "This user"
	if r.node.has(dialect.NamedDenials) {
		who = "User " + r.arg(2)
	}
	switch d.Reason {
	case acl.Allowed:
		r.ok()
	case acl.DeniedCommand:
		r.bulk(who + " has no permissions to run the '" + d.Object + "' command")
	default:
		r.bulk(who + " has no permissions to access the '" + d.Object + "' " + d.Reason.String())
	}
}
