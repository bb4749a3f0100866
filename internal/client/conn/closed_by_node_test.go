package conn

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math/big"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/conn/conntest"
	"github.com/slotmesh/slotmesh/internal/refnode/transport"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
)

// A socketPair contains a Conn and its peer, connected over loopback TCP.
type socketPair struct {
	c          *Conn
	p          *conntest.Peer
	peerSocket *net.TCPConn // socket of the peer
	ownSocket  *net.TCPConn // socket of the Conn
}

// connectTCP returns a socketPair. If the parameter `over` is true, the connection uses TLS over TCP.
func connectTCP(t *testing.T, over bool) *socketPair {
	t.Helper()
	nc, accepted := loopback(t)
	s := &socketPair{peerSocket: accepted, ownSocket: nc}
	client, server := net.Conn(nc), net.Conn(accepted)
	if over {
		cert := certificate(t)
		server = tls.Server(accepted, &tls.Config{Certificates: []tls.Certificate{cert}, DynamicRecordSizingDisabled: true})
		pool := x509.NewCertPool()
		pool.AddCert(cert.Leaf)
		secure := tls.Client(nc, &tls.Config{RootCAs: pool, ServerName: "127.0.0.1"})
		shaken := make(chan error, 1)
		go func() { shaken <- server.(*tls.Conn).Handshake() }()
		require.NoError(t, secure.Handshake())
		require.NoError(t, <-shaken)
		client = secure
	}
	s.p = conntest.NewPeer(server)
	s.c = New(client, Options{ReadTimeout: time.Minute, WriteTimeout: time.Minute})
	t.Cleanup(func() {
		_ = accepted.Close()
		s.c.Close()
	})
	return s
}

// loopback returns the two ends of a TCP connection.
func loopback(t *testing.T) (*net.TCPConn, *net.TCPConn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	nc, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	peer, err := l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = nc.Close(), peer.Close() })
	return nc.(*net.TCPConn), peer.(*net.TCPConn)
}

// certificate returns a self-signed certificate for 127.0.0.1.
func certificate(t *testing.T) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	require.NoError(t, err)
	leaf, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

// onTCPAndTLS runs a test over plain TCP and over TLS.
func onTCPAndTLS(t *testing.T, test func(t *testing.T, s *socketPair)) {
	for name, over := range map[string]bool{"tcp": false, "tls": true} {
		t.Run(name, func(t *testing.T) { test(t, connectTCP(t, over)) })
	}
}

// requireBatchWorks sends a request and requires its reply.
func (s *socketPair) requireBatchWorks(t *testing.T) {
	t.Helper()
	go func() {
		s.p.ReadRequest()
		s.p.Reply(bulk("a"))
	}()
	x := batch("a")
	require.NoError(t, s.c.Do(t.Context(), x))
	require.Equal(t, bulk("a"), string(x.Reply(0)))
}

// requireSubmitFails requires that Submit returns an error and writes nothing.
func (s *socketPair) requireSubmitFails(t *testing.T) {
	t.Helper()
	before := s.c.written // no lock is needed, because nothing is being written
	x := batch("never written")
	require.Error(t, s.c.Submit(x))
	require.Equal(t, before, s.c.written)
	require.Error(t, s.c.Err())
}

// needPeeker skips the test on systems that cannot peek at a socket.
func needPeeker(t *testing.T) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("peeks at a socket: run it on Unix")
	}
}

// waitForState waits until the socket is in the given state. Even on loopback,
// bytes need some time to arrive.
func (s *socketPair) waitForState(t *testing.T, what socketState) {
	t.Helper()
	needPeeker(t)
	look := newPeeker(s.ownSocket)
	require.Eventually(t, func() bool { return s.c.Err() != nil || look.state() >= what }, 10*time.Second, 50*time.Microsecond)
}

// waitUntilIdle waits until the connection has been idle for some time. The next Submit then checks whether the node
// has closed the connection.
func (s *socketPair) waitUntilIdle(t *testing.T) {
	t.Helper()
	needPeeker(t)
	require.Eventually(t, func() bool {
		s.c.mu.Lock()
		defer s.c.mu.Unlock()
		return s.c.closeErr != nil || s.c.mayBeClosed()
	}, 10*time.Second, 50*time.Microsecond)
}

func TestNothingIsWrittenAfterCloseByNode(t *testing.T) {
	for range 20 {
		onTCPAndTLS(t, func(t *testing.T, s *socketPair) {
			s.requireBatchWorks(t)
			require.NoError(t, s.p.Close())
			s.waitForState(t, bytesToRead)
			s.waitUntilIdle(t)
			s.requireSubmitFails(t)
		})
	}
}

func TestNothingIsWrittenAfterResetByNode(t *testing.T) {
	for range 20 {
		onTCPAndTLS(t, func(t *testing.T, s *socketPair) {
			s.requireBatchWorks(t)
			require.NoError(t, transport.Reset(s.peerSocket))
			s.waitForState(t, closedByNode)
			s.waitUntilIdle(t)
			s.requireSubmitFails(t)
		})
	}
}

// If Redis has too many clients, it sends an error and closes the connection.
func TestNothingIsWrittenAfterErrorAndCloseByNode(t *testing.T) {
	onTCPAndTLS(t, func(t *testing.T, s *socketPair) {
		s.p.Reply("-ERR max number of clients reached\r\n")
		require.NoError(t, s.p.Close())
		s.waitForState(t, bytesToRead)
		s.waitUntilIdle(t)
		s.requireSubmitFails(t)
	})
}

// delayedChecks counts calls that failed only because the machine was busy. On a busy machine, the check for a closed
// connection can exceed maxCheckTime.
type delayedChecks int

// excuse reports whether the test may ignore err because the machine was probably busy. It returns true if err matches
// `expected` and the call took at least maxCheckTime. It returns true at most twice. Any error that is not excused
// fails the test.
func (n *delayedChecks) excuse(t *testing.T, err, expected error, start time.Time) bool {
	t.Helper()
	if errors.Is(err, expected) && time.Since(start) >= maxCheckTime && *n < 2 {
		*n++
		return true
	}
	require.NoError(t, err)
	return false
}

func TestUnreadPushesDoNotPreventRequests(t *testing.T) {
	integration.Require(t) // needs the reader to run within maxCheckTime of real time
	onTCPAndTLS(t, func(t *testing.T, s *socketPair) {
		var delays delayedChecks
		for range 20 {
			s.p.Reply(">2\r\n+invalidate\r\n*1\r\n$1\r\nk\r\n")
			s.waitForState(t, nothingToRead)
			s.waitUntilIdle(t)
			x, start := batch("a"), time.Now()
			if delays.excuse(t, s.c.Submit(x), ErrClosed, start) {
				s = connectTCP(t, s.c.socket == nil)
				continue
			}
			s.p.ReadRequest()
			s.p.Reply(bulk("a"))
			require.NoError(t, s.c.Wait(t.Context(), x))
			require.Equal(t, bulk("a"), string(x.Reply(0)))
		}
		require.NoError(t, s.c.Err())
	})
}

// A busy process reads a push long after it has arrived, and the node may have closed the connection in between.
func TestPushThatWasJustReadDoesNotSkipTheCheck(t *testing.T) {
	s := connectTCP(t, false)
	s.requireBatchWorks(t)
	s.waitUntilIdle(t)
	for range 20 {
		sent := time.Now()
		s.p.Reply(">2\r\n+invalidate\r\n*1\r\n$1\r\nk\r\n")
		for wasRead := false; !wasRead; runtime.Gosched() { // a sleep would take longer than checkAfter
			require.NoError(t, s.c.Err())
			s.c.mu.Lock()
			wasRead = !s.c.lastRead.Before(sent)
			checks := s.c.mayBeClosed()
			s.c.mu.Unlock()
			require.True(t, checks)
		}
	}
}

// checkClosedByNode must keep the connection open even if the process stalls during the check. A process can stall,
// for example, because its container is throttled.
func TestStallDuringCheckDoesNotRetireTheConnection(t *testing.T) {
	needPeeker(t)
	s := connectTCP(t, false)
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	look := s.c.peeker.look
	s.c.peeker.look = func(uintptr) {
		time.Sleep(2 * maxCheckTime)
		s.c.peeker.found, s.c.peeker.look = bytesToRead, look
	}
	s.c.checkClosedByNode()
	require.NoError(t, s.c.closeErr)
}

func TestCheckLetsTheReaderRunOnOneCPU(t *testing.T) {
	integration.Require(t) // needs the reader to run within maxCheckTime of real time
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for range 3 {
		s := connectTCP(t, false)
		s.waitUntilIdle(t)
		s.p.Reply(">2\r\n+invalidate\r\n*1\r\n$1\r\nk\r\n")
		require.NoError(t, s.c.Submit(batch("a")))
	}
}

func TestCheckThatCannotFinishRetiresTheConnection(t *testing.T) {
	s := connectTCP(t, false)
	s.waitUntilIdle(t)
	s.c.mu.Lock()
	s.c.peeker.look = func(uintptr) { s.c.peeker.found = bytesToRead }
	s.c.mu.Unlock()
	s.requireSubmitFails(t)
}

func TestIdleConnectionStaysUsable(t *testing.T) {
	onTCPAndTLS(t, func(t *testing.T, s *socketPair) {
		for range 100 {
			s.requireBatchWorks(t)
			s.waitUntilIdle(t)
		}
	})
}

func TestCallerWithEndedContextGetsRepliesThatArrived(t *testing.T) {
	onTCPAndTLS(t, func(t *testing.T, s *socketPair) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for range 20 {
			s.requireBatchWorks(t)
			x := batch("a", "b")
			require.NoError(t, s.c.Submit(x))
			s.p.ReadRequest()
			s.p.ReadRequest()
			s.p.Reply(bulk(string(make([]byte, 2*minBuffer))) + bulk("b")) // more than the first read can take
			require.Eventually(t, func() bool { return s.c.Unanswered() == 0 }, 10*time.Second, 50*time.Microsecond)
			require.NoError(t, s.c.Wait(ctx, x))
			require.Equal(t, bulk("b"), string(x.Reply(1)))
		}
	})
}

func TestPeekerSeesSocketState(t *testing.T) {
	needPeeker(t)
	s := connectTCP(t, false)
	look := newPeeker(s.ownSocket)
	require.Equal(t, nothingToRead, look.state())
	require.Nil(t, newPeeker(struct{ net.Conn }{s.ownSocket}), "there is no socket")
	s.c.Close()
	require.Equal(t, closedByNode, look.state())
	require.ErrorIs(t, s.c.Submit(batch("a")), ErrClosed)
}

// makeBlocking makes the socket blocking. In a real client, this happens if the
// user's Dialer calls the method File of the connection.
func makeBlocking(t *testing.T, nc *net.TCPConn) {
	t.Helper()
	file, err := nc.File()
	require.NoError(t, err)
	file.Fd()
	require.NoError(t, file.Close())
}

// The write timeout must work even if New is given a socket in blocking mode. Otherwise Close would hang when the
// peer does not read.
func TestWriteTimeoutAppliesToBlockingSocket(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("needs the blocking mode of a socket: run it on Unix")
	}
	nc, _ := loopback(t)
	makeBlocking(t, nc)
	c := New(nc, Options{WriteTimeout: 20 * time.Millisecond})
	defer c.Close()
	x := &RequestBatch{Request: make([]byte, 64<<20)}
	require.NoError(t, c.Submit(x))
	require.ErrorIs(t, c.Wait(t.Context(), x), os.ErrDeadlineExceeded)
}
