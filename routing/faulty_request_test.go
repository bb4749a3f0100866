package routing

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/hashtag"
)

// faultyRequest is a request that a faultyConn received.
type faultyRequest struct {
	*faultyConn
	name string // lower case
	args []string
	keys []string // keys of the command; for EXEC, the keys of all queued commands
}

func (r *faultyRequest) commandKeys() []string {
	switch r.name {
	case "multi":
		return nil
	case "exec":
		var keys []string
		for _, queued := range r.queue {
			keys = append(keys, queued.keys...)
		}
		return keys
	case "mget":
		return r.args[1:]
	case "mset":
		var keys []string
		for i := 1; i < len(r.args); i += 2 {
			keys = append(keys, r.args[i])
		}
		return keys
	case "eval":
		return r.args[3:4]
	default:
		return r.args[1:2]
	}
}

// keyNumber returns the number at the end of a key that newKey has created.
func keyNumber(key string) int {
	n, _ := strconv.Atoi(key[strings.IndexByte(key, '}')+1:])
	return n
}

func (r *faultyRequest) slot() uint16 {
	if len(r.keys) == 0 {
		return 0
	}
	return hashtag.Slot(r.keys[0])
}

// nextNode returns the address of the node that is n positions after this one.
func (r *faultyRequest) nextNode(n int) string {
	nodes := r.cluster.scripted.nodes
	return nodes[(slices.Index(nodes, r.node)+n)%len(nodes)].addr
}

// execute handles the request like a node without faults, and returns the reply.
func (r *faultyRequest) execute() string {
	switch {
	case r.name == "multi":
		r.multi, r.aborted, r.multiRefused, r.queue = true, false, false, nil
		return "+OK\r\n"
	case r.name == "exec":
		return r.executeTransaction((*faultyRequest).executeCommand)
	case r.multi:
		r.queue = append(r.queue, r)
		return "+QUEUED\r\n"
	default:
		return r.executeCommand(0)
	}
}

// executeTransaction handles EXEC. It passes each queued command to the callback, along with the transaction's ID.
func (r *faultyRequest) executeTransaction(command func(*faultyRequest, int) string) string {
	queue := r.queue
	switch {
	case !r.multi:
		r.multiRefused = false
		return errorReply("ERR EXEC without MULTI")
	case r.aborted:
		r.endTransaction()
		return errorReply(execAbort)
	}
	r.endTransaction()
	number := r.cluster.newTransaction(len(r.keys))
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(queue))
	for _, queued := range queue {
		b.WriteString(command(queued, number))
	}
	return b.String()
}

// newTransaction returns the ID of a new transaction with the given number of keys.
func (c *faultyCluster) newTransaction(keys int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.execs = append(c.execs, keys)
	return len(c.execs)
}

func (c *faultyConn) endTransaction() {
	c.multi, c.aborted, c.multiRefused, c.queue = false, false, false, nil
}

// executeCommand records the execution of one command and returns its reply. Pass the ID of the enclosing
// transaction, or 0 if there is none.
func (r *faultyRequest) executeCommand(transaction int) string {
	c := r.cluster
	c.mu.Lock()
	for _, key := range r.keys {
		h := c.history(key)
		c.clock++
		h.executedAt = append(h.executedAt, c.clock)
		h.execs = append(h.execs, transaction)
		h.multiRefused = h.multiRefused || r.multiRefused
	}
	c.mu.Unlock()
	switch r.name {
	case "get":
		return bulk("value of " + r.keys[0])
	case "incr":
		return fmt.Sprintf(":%d\r\n", keyNumber(r.keys[0]))
	case "eval":
		return bulk("ran " + r.keys[0])
	case "mget":
		var b strings.Builder
		fmt.Fprintf(&b, "*%d\r\n", len(r.keys))
		for _, key := range r.keys {
			b.WriteString(bulk("value of " + key))
		}
		return b.String()
	}
	return "+OK\r\n"
}

// reject updates the transaction state after the node has refused the request. A refused MULTI starts no transaction,
// and a refused command inside a transaction makes EXEC fail.
func (r *faultyRequest) reject() {
	switch {
	case r.name == "exec":
		r.endTransaction()
	case r.name == "multi":
		r.multiRefused = true
	case r.multi:
		r.aborted = true
	}
}

// refuse replies with an error and does not execute the request.
func (r *faultyRequest) refuse(text string) {
	r.cluster.mu.Lock()
	for _, key := range r.keys {
		r.cluster.history(key).refusals++
	}
	r.cluster.mu.Unlock()
	r.reject()
	r.write(errorReply(text))
}

// executeWithError executes the command and replies with an error.
//
// If the request is part of a transaction (including MULTI and EXEC), executeWithError only sends the error and
// executes nothing. A real server does the same: inside a transaction, it runs a command only if it has replied QUEUED
// to that command.
func (r *faultyRequest) executeWithError(text string) {
	if r.multi || r.name == "multi" || r.name == "exec" {
		r.refuse(text)
		return
	}
	r.executeCommand(0)
	r.write(errorReply(text))
}

// executeWithForgedError executes a script, but replies with an error that suggests the script did not run.
// Pass exact = true if the text is identical to a real server error.
func (r *faultyRequest) executeWithForgedError(text string, exact bool) {
	r.executeCommand(0)
	r.cluster.mu.Lock()
	h := r.cluster.history(r.keys[0])
	h.forged = h.forged || exact
	r.cluster.mu.Unlock()
	r.write(errorReply(text))
}

// internalReply returns the reply to one of the client's internal commands.
func (r *faultyRequest) internalReply() string {
	switch {
	case r.name == "hello":
		return "%1\r\n$5\r\nproto\r\n:3\r\n"
	case r.name == "ping":
		return "+PONG\r\n"
	case isSlotMapQuery(r.args):
		return clusterSlotsReply(r.cluster.masters())
	case r.name == "cluster":
		return errorReply("ERR unknown subcommand")
	}
	return "+OK\r\n"
}
