package conn

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

const (
	unusualError = "-ERR unusual\r\n"
	loadingError = "-LOADING Redis is loading the dataset in memory\r\n"
	pingDenied   = "-NOPERM User app has no permissions to run the 'ping' command\r\n"
	pong         = "+PONG\r\n"
)

// A peerKind answers the requests of a probe. "" closes the connection.
type peerKind func(args []string) string

func quoting(args []string) string { return bulk(args[len(args)-1]) }

func always(reply string) peerKind { return func([]string) string { return reply } }

func quotingOnlyHello(args []string) string {
	if args[0] == "ping" {
		return "-ERR renamed\r\n"
	}
	return "-ERR Syntax error in HELLO option '" + args[2] + "'\r\n"
}

// A checked is a connection that checks its replies, with the server's side. A probe waits until the test lets it go on.
type checked struct {
	*Conn
	t        *testing.T
	peer     *conntest.Peer
	requests chan []string
	probes   chan chan opened
	markers  []string // the tokens that the server has received
}

type opened struct {
	conn *Conn
	err  error
}

// withChecked runs a test in virtual time.
func withChecked(t *testing.T, opts Options, test func(k *checked)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		k := &checked{t: t, probes: make(chan chan opened, 10)}
		opts.Markers = &MarkerSupport{Open: func(ctx context.Context) (*Conn, error) {
			result := make(chan opened)
			k.probes <- result
			select {
			case r := <-result:
				return r.conn, r.err
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}}
		k.open(opts)
		test(k)
	})
}

// open replaces the connection with a new one to the same node.
func (k *checked) open(opts Options) {
	c, p := connect(k.t, opts)
	c.Protocol = resp.RESP3
	c.Ready(nil)
	requests := make(chan []string, 1000)
	k.Conn, k.peer, k.requests = c, p, requests
	go func() {
		for args := p.ReadRequest(); args != nil; args = p.ReadRequest() {
			requests <- args
		}
	}()
}

func (k *checked) reopen() { k.open(k.opts) }

func (k *checked) submit(x *RequestBatch) *waitingCaller {
	k.t.Helper()
	x.Flags |= Shared
	return submitAndWait(k.t, k.Conn, x)
}

func (k *checked) echo(texts ...string) *waitingCaller { return k.submit(batch(texts...)) }

func (k *checked) script(args ...any) *waitingCaller {
	request, err := resp.AppendRequest(nil, args)
	require.NoError(k.t, err)
	return k.submit(&RequestBatch{Request: request, Scripts: []int{0}})
}

// call sends a command, which counts as a script if it has arguments.
func (k *checked) call(args ...any) *waitingCaller {
	if len(args) > 1 {
		return k.script(args...)
	}
	request, _ := resp.AppendRequest(nil, args)
	return k.submit(&RequestBatch{Request: request})
}

// reply sends each text as a packet of its own.
func (k *checked) reply(packets ...string) {
	for _, text := range packets {
		k.peer.Reply(text)
		synctest.Wait()
	}
}

// sentMarkers returns the commands of the markers that have arrived since its last call.
func (k *checked) sentMarkers() (commands []string) {
	for synctest.Wait(); len(k.requests) > 0; {
		if args := <-k.requests; len(args) > 1 && (args[0] == "ping" || args[0] == "hello") {
			commands, k.markers = append(commands, args[0]), append(k.markers, args[len(args)-1])
		}
	}
	return commands
}

// marker requires that one marker has been sent, and returns the reply that quotes it.
func (k *checked) marker(command string) (quote string) {
	k.t.Helper()
	require.Equal(k.t, []string{command}, k.sentMarkers())
	return bulk(k.markers[len(k.markers)-1])
}

// fail lets a call get an unusual error.
func (k *checked) fail() *waitingCaller {
	a := k.echo("a")
	k.reply(unusualError)
	return a
}

// makeWorking lets one marker come back, and leaves the connection idle.
func (k *checked) makeWorking() {
	k.t.Helper()
	a := k.fail()
	k.reply(k.marker("ping"))
	a.requireReply(k.t, unusualError)
	time.Sleep(2 * time.Second)
}

// keepBusy makes calls for about a second, so that the next one brings a marker.
func (k *checked) keepBusy() {
	k.t.Helper()
	for range 20 {
		a := k.echo("busy")
		k.reply(bulk("busy"))
		a.requireReply(k.t, bulk("busy"))
		time.Sleep(50 * time.Millisecond)
	}
}

func (k *checked) endProbe(r opened) {
	k.t.Helper()
	synctest.Wait()
	require.Len(k.t, k.probes, 1, "running probes")
	<-k.probes <- r
	synctest.Wait()
}

func (k *checked) refuseProbe(text string) { k.endProbe(opened{err: errors.New(text)}) }

// answerProbe lets the probe connect to a peer, and returns the number of its requests. A nil peer is silent.
func (k *checked) answerProbe(answer peerKind) (requests int) {
	k.t.Helper()
	c, p := connect(k.t, Options{ReadTimeout: time.Second})
	c.Protocol = resp.RESP3
	go func() {
		for args := p.ReadRequest(); args != nil && answer != nil; args = p.ReadRequest() {
			requests++
			if reply := answer(args); reply != "" {
				p.Reply(reply)
			} else {
				_ = p.Close()
			}
		}
	}()
	k.endProbe(opened{conn: c})
	return requests
}

func (k *checked) requireOpen() {
	k.t.Helper()
	synctest.Wait()
	require.NoError(k.t, k.Err())
}

// requireDesync requires that the connection has closed, and that the callers have got no reply.
func (k *checked) requireDesync(callers ...*waitingCaller) *DesyncError {
	k.t.Helper()
	synctest.Wait()
	desync, ok := k.Err().(*DesyncError)
	require.True(k.t, ok, "the connection's error is %v", k.Err())
	for _, caller := range callers {
		require.Error(k.t, <-caller.err)
		require.Zero(k.t, caller.x.Answered())
	}
	return desync
}

// raisedBy returns the end of the error that Redis sends if a script raises one.
func raisedBy(name string) string { return fmt.Sprintf(" script: %s, on @user_script:1.\r\n", name) }
