package routing

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/lifetime"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// An address does not name a server: it leads to another one after a failover or a restart, and a balanced one may do so for
// each connection. So what an exchange must know about its server, it asks on its own connection.

var infoRequest = []byte("*2\r\n$4\r\ninfo\r\n$6\r\nserver\r\n")

// lacksRunID reports whether INFO must be sent ahead of the requests on e.conn.
func (e *exchange) lacksRunID() bool {
	return e.identifies && e.conn != nil && e.conn.RunID.Load() == nil
}

// noteInfo stores what the reply to infoRequest says about the server of c. A refusal for good counts as an empty reply.
func noteInfo(c *conn.Conn, reply []byte) {
	if isErrorReply(reply) && isTemporary(parseReply(strings.TrimSpace(string(reply[1:]))).fault) {
		return
	}
	id := node.Identity{MajorVersion: 6} // the first with ACLs, and so with a reason not to tell
	id.ReadInfo(string(reply))
	c.RunID.Store(&id.RunID)
	c.MajorVersion.CompareAndSwap(0, id.MajorVersion)
}

// mustAskForScripts reports whether the scripts that e would load could do harm. On Kvrocks, which claims to be Redis 4, each
// load makes the open WATCH of all clients fail. With RESP2, the version is unknown until askForScripts has run.
func (e *exchange) mustAskForScripts() bool {
	return e.asked != e.conn && e.conn.MajorVersion.Load() < 6 && e.lacksScripts()
}

// askForScripts notes which scripts of e the server has, and then submits the requests. If it gets no reply, they are loaded.
func (e *exchange) askForScripts(ctx context.Context) {
	c, x := e.asking, &conn.Transfer{Shared: !e.borrow, Lane: e.wire.Lane}
	e.conn, e.asking, e.asked = c, nil, c
	var asked []string
	for _, script := range e.scripts { // also those that are trusted, which spares a question soon after
		if !slices.Contains(asked, script.SHA) {
			request, _ := resp.AppendRequest(nil, []any{"script", "exists", script.SHA})
			writeRaw(x, request)
			asked = append(asked, script.SHA)
		}
	}
	identifies := c.MajorVersion.Load() == 0
	if identifies {
		writeRaw(x, infoRequest)
	}
	if c.Do(ctx, x) == nil {
		for i, sha := range asked {
			if string(x.Reply(i)) == "*1\r\n:1\r\n" {
				c.Scripts.Store(sha, time.Now())
			} else {
				c.Scripts.Delete(sha)
			}
		}
		if identifies {
			noteInfo(c, x.Reply(len(asked)))
		}
	}
	if e.err = lifetime.ContextEnded(ctx); e.err != nil {
		e.giveBack()
	}
	e.submit()
}
