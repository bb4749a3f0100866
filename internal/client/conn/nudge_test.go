package conn

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
)

// connectReady returns a connection after its handshake, and the requests that its peer receives.
func connectReady(t *testing.T) (*Conn, *conntest.Peer, <-chan string) {
	c, p := connect(t, Options{ReadTimeout: 5 * time.Second})
	c.Ready(nil)
	requests := make(chan string, 100)
	go func() {
		for args := p.ReadRequest(); args != nil; args = p.ReadRequest() {
			requests <- args[len(args)-1]
		}
	}()
	return c, p, requests
}

func TestNodeThatStopsBetweenTwoRepliesGetsFurtherBytes(t *testing.T) {
	for name, event := range map[string]func(*Conn){
		"in use":    func(*Conn) {},
		"retired":   (*Conn).Retire, // as after a failover
		"suspended": func(c *Conn) { c.opts.OnSuspendedReply = func() {}; c.SetSuspended(true) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, p, requests := connectReady(t)
				pipeline := submitAndWait(t, c, batch("held", "stranded", "stranded again"))
				event(c)
				time.Sleep(time.Second)
				require.Len(t, requests, 3, "a node that holds the first request needs no nudge")
				for _, text := range []string{<-requests, <-requests, <-requests}[:2] {
					p.Reply(bulk(text))
					stopped := time.Now()
					require.Equal(t, "ping", <-requests)
					require.Equal(t, LateAfter, time.Since(stopped))
				}
				time.Sleep(time.Second)
				require.Empty(t, requests, "one nudge for each stop is enough")
				p.Reply(bulk("stranded again") + "+PONG\r\n+PONG\r\n")
				pipeline.requireReply(t, bulk("held"))
				require.Equal(t, bulk("stranded again"), string(pipeline.x.Reply(2)))
			})
		})
	}
}

func TestReplyToANudgeReachesNoCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p, requests := connectReady(t)
		submitAndWait(t, c, batch("held"))
		stranded := submitAndWait(t, c, batch("stranded"))
		p.Reply(bulk("held"))
		require.Equal(t, []string{"held", "stranded", "ping"}, []string{<-requests, <-requests, <-requests})
		next := submitAndWait(t, c, batch("next"))
		p.Reply(bulk("stranded") + "-NOPERM no ping\r\n" + bulk("next"))
		stranded.requireReply(t, bulk("stranded"))
		next.requireReply(t, bulk("next"))
	})
}

func TestNoNudgeWithoutAReason(t *testing.T) {
	for name, then := range map[string]func(c *Conn, p *conntest.Peer, leave context.CancelFunc){
		"the caller has left":        func(_ *Conn, _ *conntest.Peer, leave context.CancelFunc) { leave() },
		"a reply is arriving":        func(_ *Conn, p *conntest.Peer, _ context.CancelFunc) { p.Reply("$6\r\nsec") },
		"the sending half is closed": func(c *Conn, _ *conntest.Peer, _ context.CancelFunc) { c.CloseWrite() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, p, requests := connectReady(t)
				ctx, leave := context.WithCancel(t.Context())
				defer leave()
				doInBackground(ctx, c, batch("first", "second"))
				synctest.Wait()
				p.Reply(bulk("first"))
				then(c, p, leave)
				time.Sleep(time.Second)
				require.Len(t, requests, 2)
				require.NoError(t, c.Err())
			})
		})
	}
}

func TestDistantNodeGetsNoNudges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 300 * time.Millisecond
		c, p := connect(t, Options{})
		c.Ready(nil)
		go func() {
			for args := p.ReadRequest(); args != nil; args = p.ReadRequest() {
				time.AfterFunc(roundTrip, func() { p.Reply(bulk(args[len(args)-1])) })
			}
		}()
		require.NoError(t, c.Do(t.Context(), batch("handshake")))
		submitAndWait(t, c, batch("first"))
		time.Sleep(roundTrip - time.Millisecond)
		require.NoError(t, c.Do(t.Context(), batch("second")))
		require.Zero(t, c.Unanswered())
	})
}
