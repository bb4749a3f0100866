package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/internal/shared/errno"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// CallOptions are the options of Call. With both Masters and Replicas, or with neither, all nodes get the command.
type CallOptions struct {
	Masters  bool // send the command to the masters
	Replicas bool // send the command to the replicas

	// DB is the database for the command. A node that refuses to select it does not get the command.
	DB int
}

// A CallResult is the outcome of a command at one node.
type CallResult struct {
	ID    string `json:"id"`
	Addr  string `json:"addr"`            // empty if the cluster knows no address of the node
	Reply any    `json:"reply"`           // a string, an int64, a []any or nil
	Error string `json:"error,omitempty"` // the error reply, or why the node did not answer
}

// Call sends one command to all nodes at the same time, and returns the results in the order of their addresses. It
// makes no plan, takes no lock, and never sends the command twice.
//
// If the command fails at some nodes, their results say so. Call returns an error only if it has sent nothing. The
// reply of a node that closes the connection after SHUTDOWN is "OK". While all seeds run a script, SCRIPT KILL and FUNCTION
// KILL reach only the seeds.
func (a *Admin) Call(ctx context.Context, command []string, opts CallOptions) ([]CallResult, error) {
	if len(command) == 0 {
		return nil, failed("call", errors.New("the command is empty"))
	}
	// A node that runs a script tells neither its ID nor its peers, but takes the command that ends the script.
	kills := len(command) == 2 && strings.EqualFold(command[1], "KILL")
	var nodes []*survey.Node
	switch c, err := a.look(ctx); {
	case err == nil:
		nodes = c.Where(func(n *survey.Node) bool { return opts.Masters == opts.Replicas || n.IsMaster() == opts.Masters })
	case kills && link.Refused(err, "BUSY ") && opts.Masters == opts.Replicas:
		for _, addr := range a.surveyor.Seeds {
			nodes = append(nodes, &survey.Node{Entry: &survey.Entry{}, Addr: addr, Peer: a.surveyor.Pool.Peer(addr, "")})
		}
	default:
		return nil, failed("call", err)
	}
	if len(nodes) == 0 {
		return nil, failed("call", errors.New("the cluster has no replica"))
	}
	cmd := make(link.Cmd, len(command))
	for i, word := range command {
		cmd[i] = word
	}
	results := make([]CallResult, len(nodes))
	_ = retry.Each(nodes, func(i int, n *survey.Node) error {
		results[i] = CallResult{ID: n.ID, Addr: n.KnownAddr()}
		if kills && link.Refused(n.Err, "BUSY ") {
			n = &survey.Node{Peer: a.surveyor.Pool.Peer(n.Dialed(), "")}
		}
		if reply, err := call(ctx, n, opts.DB, cmd); err != nil {
			results[i].Error = err.Error()
		} else {
			results[i].Reply = reply.Value()
		}
		return nil
	})
	return results, nil
}

// call uses a connection of its own, because a command such as MULTI or SUBSCRIBE changes the state of its connection.
func call(ctx context.Context, n *survey.Node, db int, cmd link.Cmd) (link.Reply, error) {
	if n.Err != nil && !n.Loading() {
		return link.Reply{}, n.Err
	}
	c, err := n.Connect(ctx)
	if err != nil {
		return link.Reply{}, err
	}
	defer c.Close()
	if db != 0 {
		if _, err := c.Do(ctx, "SELECT", db); err != nil {
			return link.Reply{}, fmt.Errorf("the command was not sent: select database %d: %w", db, err)
		}
	}
	replies, err := c.Exchange(ctx, cmd)
	switch {
	case err == nil:
		return replies[0], replies[0].Err
	case strings.EqualFold(cmd[0].(string), "SHUTDOWN") && (errors.Is(err, io.EOF) || errno.Is(err, syscall.ECONNRESET)):
		return link.Reply{Kind: resp.Simple, Text: "OK"}, nil // a server replies to SHUTDOWN only if it fails
	}
	return link.Reply{}, fmt.Errorf("no reply, but the command may have run: %w", err)
}
