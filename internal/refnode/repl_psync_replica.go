package refnode

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/replication"
)

const (
	ackInterval = time.Second
	minRedial   = 100 * time.Millisecond
	maxRedial   = time.Second
	scriptPoll  = 10 * time.Millisecond
)

// A masterLink keeps a replica connected to one master.
type masterLink struct {
	node     *Node
	masterID string
	stop     context.CancelFunc

	// The node's lock guards these fields.
	conn      *masterConn // nil between connection attempts
	up        bool        // the replica is synchronized and is receiving the replication stream
	contactAt time.Time   // when data last arrived from the master; zero if the link has never been up
	downAt    time.Time
}

// A masterConn is a single connection to the master. A masterLink creates a new one for each attempt to
// connect.
type masterConn struct {
	net.Conn
	close    context.CancelCauseFunc
	acks     chan int64 // holds the newest offset that has not yet been sent to the master with REPLCONF ACK
	traffic  *traffic
	received atomic.Bool

	// The node's lock guards these fields.
	addr              string
	activeAt, ackedAt time.Time
}

func (c *masterConn) Read(p []byte) (int, error) {
	defer c.received.Store(true)
	n, err := c.Conn.Read(p)
	c.traffic.add(netInput, n)
	c.traffic.add(replicationInput, n)
	return n, err
}

func (n *Node) startMasterLink(id string) *masterLink {
	ctx, stop := context.WithCancel(n.ctx)
	l := &masterLink{node: n, masterID: id, stop: stop}
	n.spawn(func() { l.run(ctx) })
	return l
}

func (l *masterLink) run(ctx context.Context) {
	reported := ""
	for pause := minRedial; ctx.Err() == nil; pause = min(2*pause, maxRedial) {
		err := l.connect(ctx)
		_ = l.locked(ctx, func() error {
			if l.up {
				pause, reported, l.downAt = minRedial, "", l.node.now()
			}
			l.conn, l.up = nil, false
			if err.Error() != reported {
				reported = err.Error()
				l.node.logEvent("has no link to its master: " + reported)
			}
			return nil
		})
		l.node.sleep(pause.Seconds())
	}
}

// locked waits until no script is running, and then calls f while holding the node's lock. If ctx ends
// first, it returns an error without calling f.
func (l *masterLink) locked(ctx context.Context, f func() error) error {
	n := l.node
	for n.acquire() {
		if ctx.Err() != nil {
			n.release()
			return context.Cause(ctx)
		}
		if !n.isBusy() {
			defer n.release()
			return f()
		}
		n.release()
		n.sleep(scriptPoll.Seconds())
	}
	return ErrClosed
}

// connect connects to the master and replicates from it until the connection fails.
func (l *masterLink) connect(ctx context.Context) (err error) {
	c := &masterConn{acks: make(chan int64, 1), traffic: &l.node.traffic}
	ctx, c.close = context.WithCancelCause(ctx)
	defer func() {
		c.close(err)
		err = context.Cause(ctx)
	}()
	var request replication.Request
	if err := l.locked(ctx, func() error { return l.prepare(c, &request) }); err != nil {
		return err
	}
	if c.Conn, err = l.node.cfg.Bus.DialMaster(ctx, c.addr); err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	l.node.spawn(func() { c.sendAcks(ctx) })
	return l.follow(ctx, replication.NewClient(c), request)
}

func (l *masterLink) prepare(c *masterConn, r *replication.Request) error {
	n := l.node
	if n.viewOfMaster().Port == 0 {
		return errors.New("the address of the master is unknown")
	}
	l.conn, c.addr, c.activeAt = c, clientAddr(n.viewOfMaster()), n.now()
	r.User, r.Password, r.Port = n.parameter("masteruser"), n.parameter("masterauth"), n.view.Myself().Port
	if n.stream.history.Active {
		r.From = n.stream.history.Position
	}
	return nil
}

func (l *masterLink) follow(ctx context.Context, client *replication.Client, request replication.Request) error {
	start, err := client.Sync(request)
	if err != nil {
		return err
	}
	err = l.locked(ctx, func() error { return l.begin(start) })
	for err == nil {
		commands, encoded, broken := client.Next()
		if broken != nil {
			return broken
		}
		err = l.locked(ctx, func() error { return l.apply(commands, encoded) })
	}
	return err
}

func (l *masterLink) begin(start replication.Start) error {
	n := l.node
	if start.Snapshot != nil {
		if err := n.restoreLibraries(start.Snapshot.Libraries, "flush"); err != nil {
			return fmt.Errorf("load the functions: %w", err)
		}
		n.replaceData(start.Position, start.Snapshot.Keys)
		n.logEvent(fmt.Sprintf("has copied %d keys from %s", len(start.Snapshot.Keys), l.conn.addr))
	} else if start.ID != n.stream.history.ID {
		n.stream.history.Branch(start.ID)
		n.resyncReplicas()
	}
	l.up, l.contactAt = true, n.now()
	l.announceOffset()
	return nil
}

// apply runs commands from the master. If a command fails, the replica's data no longer matches the master's data. In
// that case, apply stops and forces a full resynchronization on the next connection.
func (l *masterLink) apply(commands []replication.Command, encoded []byte) error {
	n := l.node
	wasEmpty, wantsAck := n.offset == 0, false
	for _, c := range commands {
		if c.Is("replconf") {
			wantsAck = true
		} else if err := n.applyFromStream(c); err != nil {
			n.discardHistory()
			return err
		}
	}
	n.feed(encoded)
	l.contactAt = n.now()
	if wasEmpty {
		l.announceOffset()
	} else if wantsAck {
		l.ack()
	}
	return nil
}

// announceOffset sends this replica's offset to the other nodes without waiting for the next ping. This makes the
// replica appear in their CLUSTER SLOTS sooner, because that reply omits replicas with offset 0.
func (l *masterLink) announceOffset() {
	l.ack()
	l.node.machine().Announce()
	l.node.viewChanged()
}

func (l *masterLink) tick(now time.Time, timeout time.Duration) {
	c := l.conn
	if c == nil {
		return
	}
	if c.received.Swap(false) {
		c.activeAt = now
	}
	switch {
	case now.Sub(c.activeAt) > timeout:
		c.close(errors.New("the master has sent nothing within repl-timeout"))
	case c.addr != clientAddr(l.node.viewOfMaster()):
		c.close(errors.New("the address of the master has changed"))
	case l.up && now.Sub(c.ackedAt) >= ackInterval:
		l.ack()
	}
}

func (l *masterLink) ack() {
	select {
	case <-l.conn.acks:
	default:
	}
	l.conn.acks <- l.node.offset
	l.conn.ackedAt = l.node.now()
}

func (c *masterConn) sendAcks(ctx context.Context) {
	for {
		select {
		case offset := <-c.acks:
			_, _ = c.Write(replication.Ack(offset).Append(nil)) // ignore the error: the reading goroutine detects a broken connection
		case <-ctx.Done():
			return
		}
	}
}
