//go:build unix

package conn

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// A loneRig is a connection on a real socket, because only there does a caller read. Its peer echoes, except for these texts:
//
//	hold   is answered only after the next request
//	push   is answered after a push message, and is followed by another
//	leave  is answered, and then the peer closes the connection
type loneRig struct {
	*Conn
	t    *testing.T
	peer net.Conn
	held chan struct{} // receives a value when the peer has got "hold"
}

func newLoneRig(t *testing.T, opts Options) *loneRig {
	before := runtime.GOMAXPROCS(max(2, runtime.GOMAXPROCS(0)))
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
	own, peer := loopback(t)
	r := &loneRig{Conn: New(own, opts), t: t, peer: peer, held: make(chan struct{}, 1)}
	t.Cleanup(r.Close)
	go r.serve(conntest.NewPeer(peer))
	return r
}

func (r *loneRig) serve(p *conntest.Peer) {
	const push = ">2\r\n+invalidate\r\n_\r\n"
	var ahead string
	for args := p.ReadRequest(); args != nil; args = p.ReadRequest() {
		text := args[len(args)-1]
		reply := ahead + bulk(text)
		ahead = ""
		switch text {
		case "hold":
			ahead = reply
			r.held <- struct{}{}
		case "push":
			p.Reply(push + reply)
			p.Reply(push)
		case "leave":
			p.Reply(reply)
			_ = p.Close()
		default:
			p.Reply(reply)
		}
	}
}

// call does what the router does for a single command.
func (r *loneRig) call(ctx context.Context, text string) (readItself bool, err error) {
	x := batch(text)
	x.Flags |= Shared | Awaited
	if err := r.Submit(x); err != nil {
		return false, err
	}
	readItself = x.readsItself
	finished, err := r.WaitOrWithdraw(ctx, x)
	if !finished {
		err = r.Wait(ctx, x)
	}
	if err == nil && string(x.Reply(0)) != bulk(text) {
		r.t.Errorf("%.20q has got the reply %.20q", text, x.Reply(0))
	}
	return readItself, err
}

func (r *loneRig) isVacant() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.reader.vacant
}

// callAlone calls until readLoop rests.
func (r *loneRig) callAlone() {
	for n := 0; !r.isVacant(); n++ {
		_, err := r.call(r.t.Context(), "alone")
		require.NoError(r.t, err)
		require.Less(r.t, n, 100_000, "no caller reads")
	}
}

func (r *loneRig) eventually(what string, holds func() bool) {
	require.Eventually(r.t, holds, 20*time.Second, time.Millisecond, what)
}

func TestCallerThatReadsIsEndedLikeAnyOther(t *testing.T) {
	for name, test := range map[string]struct {
		opts      Options
		event     func(r *loneRig, cancel func())
		want      error
		staysOpen bool
	}{
		"cancellation":    {event: func(_ *loneRig, cancel func()) { cancel() }, want: context.Canceled, staysOpen: true},
		"Close":           {event: func(r *loneRig, _ func()) { r.Close() }, want: ErrClosed},
		"the node closes": {event: func(r *loneRig, _ func()) { _ = r.peer.Close() }, want: io.EOF},
		"read timeout":    {opts: Options{ReadTimeout: time.Second}, event: func(*loneRig, func()) {}, want: ErrSilent},
		"sent away": {want: ErrStalled, staysOpen: true, event: func(r *loneRig, _ func()) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.sendAway(everyBatch)
		}},
		"a second caller": {staysOpen: true, event: func(r *loneRig, _ func()) {
			_, err := r.call(r.t.Context(), "second")
			assert.NoError(r.t, err)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newLoneRig(t, test.opts)
			r.callAlone()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var event sync.WaitGroup
			event.Go(func() { <-r.held; test.event(r, cancel) })
			_, err := r.call(ctx, "hold")
			event.Wait()
			require.ErrorIs(t, err, test.want)
			_, err = r.call(t.Context(), "next")
			require.Equal(t, test.staysOpen, err == nil, err)
		})
	}
}

func TestConnectionWithoutAReaderStillNoticesItsEnd(t *testing.T) {
	t.Run("before the next request", func(t *testing.T) {
		r := newLoneRig(t, Options{})
		r.callAlone()
		_, err := r.call(t.Context(), "leave")
		require.NoError(t, err)
		r.eventually("the end has arrived", func() bool {
			r.mu.Lock()
			defer r.mu.Unlock()
			return r.peeker.state() == closedByNode
		})
		require.ErrorIs(t, r.Submit(batch("never sent")), io.EOF)
	})
	t.Run("when it is idle", func(t *testing.T) {
		r := newLoneRig(t, Options{})
		r.callAlone()
		require.NoError(t, r.peer.Close())
		r.eventually("the connection is closed", r.Closing)
	})
}

// One caller is mostly alone, with short deadlines, large replies and push messages. Another comes at random moments, and at
// last the connection is closed under them.
func TestSized_RoleOfTheReaderPassesAtAnyMoment(t *testing.T) {
	seed, ownReads := testseed.First(t), 0
	for round := range integration.Size[uint64](10, 100) {
		r := newLoneRig(t, Options{})
		var callers sync.WaitGroup
		isGone := func(err error) bool { return err != nil && r.Closing() }
		callers.Go(func() {
			for random := rand.New(rand.NewPCG(seed, round+1000)); ; {
				time.Sleep(time.Duration(random.IntN(3000)) * time.Microsecond)
				if _, err := r.call(t.Context(), "guest"); isGone(err) || !assert.NoError(t, err) {
					return
				}
			}
		})
		random := rand.New(rand.NewPCG(seed, round))
		for n := 0; ; n++ {
			if n == 400 {
				time.AfterFunc(time.Duration(random.IntN(500))*time.Microsecond, r.Close)
			}
			text, timeout := fmt.Sprint(n), time.Minute
			switch random.IntN(40) {
			case 0:
				text = "push"
			case 1:
				text = strings.Repeat(text, random.IntN(50_000))
			case 2, 3:
				timeout = time.Duration(random.IntN(100)) * time.Microsecond
			}
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			readItself, err := r.call(ctx, text)
			cancel()
			if readItself {
				ownReads++
			}
			if n >= 400 && isGone(err) {
				break
			}
			if err == ErrClosed { // push messages have kept Submit from checking the socket
				break
			}
			require.True(t, err == nil || err == context.DeadlineExceeded && timeout < time.Minute, "call %d: %v", n, err)
		}
		r.Close()
		callers.Wait()
	}
	t.Log(ownReads, "callers have read themselves")
	require.Positive(t, ownReads)
}
