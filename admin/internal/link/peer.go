package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/slotmesh/slotmesh/internal/shared/clusternodes"
	"github.com/slotmesh/slotmesh/internal/shared/secrets"
)

// ErrOtherNode means that a node with another ID answers at the address.
var ErrOtherNode = errors.New("the address belongs to node")

// A Peer sends commands to one node. Its errors name the node and the command.
type Peer struct {
	Timeout time.Duration // how long the node may be silent

	pool *Pool
	endpoint
}

// Within returns a copy of p that uses the given timeout.
func (p Peer) Within(timeout time.Duration) Peer {
	p.Timeout = timeout
	return p
}

// Beside returns a copy of p for one of several goroutines, which are numbered from 0. The Peer of a node has number 0.
//
// The pool keeps an idle connection for each number. With only one for a node, the goroutines would often have to dial.
func (p Peer) Beside(number int) Peer {
	p.beside = number
	return p
}

// In returns a copy of p whose commands run in the database db. Each database has its own connections, so no command
// can follow a SELECT that has failed.
func (p Peer) In(db int) Peer {
	p.db = db
	return p
}

// Dialed returns the address that the Peer connects to.
func (p Peer) Dialed() string { return p.addr }

// Do sends one command. If the node replies with an error, Do returns it as a Go error.
func (p Peer) Do(ctx context.Context, args ...any) (Reply, error) {
	replies, err := p.All(ctx, args)
	if err != nil {
		return Reply{}, err
	}
	return replies[0], nil
}

// Run is like Do, but discards the reply.
func (p Peer) Run(ctx context.Context, args ...any) error {
	_, err := p.Do(ctx, args...)
	return err
}

// All sends commands in a pipeline. It returns the first error reply as an error.
func (p Peer) All(ctx context.Context, cmds ...Cmd) ([]Reply, error) {
	replies, err := p.Try(ctx, cmds...)
	if err = cmp.Or(err, FirstError(replies)); err != nil {
		return nil, err
	}
	return replies, nil
}

// Try sends commands in a pipeline. Unlike All, it does not turn an error reply into an error: check Reply.Err of each
// reply.
func (p Peer) Try(ctx context.Context, cmds ...Cmd) ([]Reply, error) { return p.try(ctx, cmds, false) }

// Ask is like Try, for commands that change nothing. On a new connection they do not wait for the check of the node's ID,
// which saves a round trip. So another node can get them, but its replies are never returned.
func (p Peer) Ask(ctx context.Context, cmds ...Cmd) ([]Reply, error) { return p.try(ctx, cmds, true) }

func (p Peer) try(ctx context.Context, cmds []Cmd, harmless bool) (replies []Reply, err error) {
	if len(cmds) == 0 {
		return nil, nil
	}
	c, err := p.pool.take(p.endpoint)
	if c == nil && err == nil {
		var early []Cmd
		if harmless && p.id != "" {
			early = cmds
		}
		c, replies, err = p.connect(ctx, early)
	}
	if err != nil {
		return nil, err
	}
	if len(replies) == 0 {
		c.Timeout = p.Timeout
		replies, err = c.Exchange(ctx, cmds...)
	}
	if err != nil || !p.pool.keep(p.endpoint, c) {
		c.Close()
	}
	if err != nil && ctx.Err() == nil { // the node may have restarted, which also breaks the connections to its other databases
		p.pool.closeIdle(func(e endpoint, _ *Conn) bool { return e.addr == p.addr })
	}
	for i := range replies {
		replies[i].Err = p.describe(cmds[i], replies[i].Err)
	}
	return replies, p.describe(cmds[0], err)
}

// Transact runs commands between MULTI and EXEC, on a new connection. If a command fails, its error is in the list of
// replies.
//
// If the node refuses the whole transaction, Transact returns nil, nil. No command has run in that case.
func (p Peer) Transact(ctx context.Context, cmds ...Cmd) ([]Reply, error) {
	c, err := p.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	// Send the commands one at a time, and stop at the first error reply. In a pipeline, a refused MULTI would not
	// stop the later commands: they would run outside a transaction.
	var replies []Reply
	for _, cmd := range slices.Concat([]Cmd{{"MULTI"}}, cmds, []Cmd{{"EXEC"}}) {
		if replies, err = c.Exchange(ctx, cmd); err != nil || replies[0].Err != nil {
			return nil, p.describe(cmd, err)
		}
	}
	if replies = replies[0].List; len(replies) != len(cmds) {
		return nil, fmt.Errorf("EXEC at %s: %d replies for %d commands", p.addr, len(replies), len(cmds))
	}
	for i := range replies {
		replies[i].Err = p.describe(cmds[i], replies[i].Err)
	}
	return replies, nil
}

func (p Peer) describe(cmd Cmd, err error) error {
	if err == nil {
		return nil
	}
	var advice string
	if Refused(err, "NOREPLICAS") {
		advice = " (min-replicas-to-write needs more replicas: run AddNode)"
		if cmd.name() == "CLUSTER SETSLOT" { // it is no write, but Valkey waits for all connected replicas
			advice = " (a replica of this node hangs, loads its data or is too slow to confirm the command: wait for it, or stop it)"
		}
	}
	return fmt.Errorf("%s at %s: %w%s", cmd.name(), p.addr, err, advice)
}

// Connect opens a new connection that only the caller uses. The caller must close it.
func (p Peer) Connect(ctx context.Context) (*Conn, error) {
	c, _, err := p.connect(ctx, nil)
	return c, err
}

// connect also returns the replies to the commands `early`, which it sends with the check of the ID.
func (p Peer) connect(ctx context.Context, early []Cmd) (c *Conn, replies []Reply, err error) {
	dialing, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	socket, err := p.pool.Dial(dialing, p.addr)
	if err == nil {
		c = newConn(socket, p.Timeout)
		if err = p.handshake(ctx, c); err == nil && p.id != "" {
			replies, err = p.checkID(ctx, c, early)
		}
		if err == nil {
			return c, replies, nil
		}
		c.Close()
	}
	return nil, nil, fmt.Errorf("connect to %s: %w", p.addr, err)
}

func (p Peer) handshake(ctx context.Context, c *Conn) error {
	login, err := p.credentials(ctx)
	if len(login) > 0 {
		_, err = c.Do(ctx, append(Cmd{"AUTH"}, login...)...)
		if Refused(err, "without any password configured", "no password is set") {
			p.pool.passwordless.Store(p.addr, true)
			err = nil
		} else {
			p.pool.passwordless.Delete(p.addr)
		}
		if Refused(err, "WRONGPASS") {
			err = p.explainLogin(ctx, err)
		}
	}
	if err == nil && p.db != 0 {
		_, err = c.Do(ctx, "SELECT", p.db)
	}
	return err
}

// explainLogin adds the likely cause to the refusal of a login.
func (p Peer) explainLogin(ctx context.Context, refusal error) error {
	username, password, _ := p.pool.Credentials(ctx) // without them, the refusal stays as it is
	if cause := secrets.Mistyped(username, password); cause != "" {
		return fmt.Errorf("%w: %s", refusal, cause)
	}
	return refusal
}

// checkID returns an error unless c leads to the node of p. It returns the replies to the commands that follow the check.
func (p Peer) checkID(ctx context.Context, c *Conn, following []Cmd) ([]Reply, error) {
	replies, err := c.Exchange(ctx, slices.Concat([]Cmd{{"CLUSTER", "MYID"}}, following)...)
	if err != nil {
		return nil, err
	}
	id, err := replies[0].Text, replies[0].Err
	if Unavailable(err) {
		var nodes Reply
		nodes, err = c.Do(ctx, "CLUSTER", "NODES")
		if own, err := clusternodes.Own(nodes.Text); err == nil {
			id = own.ID
		}
	}
	if err == nil && id != p.id {
		err = fmt.Errorf("%w %.8s now, not to %.8s", ErrOtherNode, id, p.id)
	}
	return replies[1:], err
}

// Setting returns the value of a parameter of the server, or "" if the server does not tell it. Many operators do not
// allow CONFIG, so a refusal is no error.
func (p Peer) Setting(ctx context.Context, name string) (string, error) {
	replies, err := p.Try(ctx, Cmd{"CONFIG", "GET", name})
	if err != nil {
		return "", err
	}
	return replies[0].Field(name).Text, nil
}

// Login returns the arguments of AUTH with which another node can log in to this one.
func (p Peer) Login(ctx context.Context) ([]any, error) {
	if _, ok := p.pool.passwordless.Load(p.addr); ok {
		return nil, nil
	}
	return p.credentials(ctx)
}

// credentials returns the arguments of AUTH: none, a password, or a user and a password.
func (p Peer) credentials(ctx context.Context) ([]any, error) {
	switch username, password, err := p.pool.Credentials(ctx); {
	case err != nil:
		return nil, fmt.Errorf("get the credentials: %w", err)
	case username != "":
		return []any{username, password}, nil
	case password != "":
		return []any{password}, nil
	}
	return nil, nil
}
