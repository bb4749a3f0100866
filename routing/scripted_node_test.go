package routing

import (
	"net"
	"slices"
	"strings"
	"sync"
)

// Special results that a handler can return instead of a reply.
const (
	defaultReply    = ""           // the node sends the same reply as without a handler
	closeConnection = "\x00close"  // the node closes the connection
	silence         = "\x00silent" // the node sends no more replies on this connection
)

// receivedCommand is a command that a node has received.
type receivedCommand struct {
	name     string // lower case
	args     []string
	conn     int    // ID of the connection
	previous string // name of the previous command on the same connection
}

func (r receivedCommand) String() string { return strings.Join(r.args, " ") }

// scriptedNode is a fake node that records each command and passes it to a handler for a reply.
// The handshake, CLUSTER, ASKING and PING are answered directly and are not recorded.
type scriptedNode struct {
	cluster  *scriptedCluster
	addr     string
	id       string
	listener net.Listener // nil if the cluster is in memory

	mu        sync.Mutex
	handler   func(receivedCommand) string // nil: default replies
	handshake func(receivedCommand) string // handler for the handshake; nil: default replies
	log       []receivedCommand
	queries   int // number of received CLUSTER SLOTS commands
	accepted  int // number of accepted connections, including closed connections
	conns     map[net.Conn]bool
	down      bool // the node refuses connections
	silent    bool // the node does not reply to PING
}

// handle sets the handler, which returns the reply to each command.
func (n *scriptedNode) handle(handler func(receivedCommand) string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.handler, n.silent = handler, false
}

// replyNext sets the replies to the next commands. Further commands get default replies.
func (n *scriptedNode) replyNext(replies ...string) {
	n.handle(func(receivedCommand) string {
		if len(replies) == 0 {
			return defaultReply
		}
		first := replies[0]
		replies = replies[1:]
		return first
	})
}

// replyAlways sets the reply to every command.
func (n *scriptedNode) replyAlways(reply string) {
	n.handle(func(receivedCommand) string { return reply })
}

// handleHandshake sets the handler for HELLO, AUTH and CLIENT.
func (n *scriptedNode) handleHandshake(handler func(receivedCommand) string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.handshake = handler
}

// setHandshakeReply sets the reply to HELLO, AUTH and CLIENT.
func (n *scriptedNode) setHandshakeReply(reply string) {
	n.handleHandshake(func(receivedCommand) string { return reply })
}

// fail makes the node unavailable. The parameter `how` says in which way.
func (n *scriptedNode) fail(how string) {
	switch how {
	case "refuses connections":
		n.setDown(true)
		n.closeConnections()
	case "is silent":
		n.replyAlways(silence)
		n.setSilent(true)
	case "breaks connections":
		n.replyAlways(closeConnection)
	case "says CLUSTERDOWN":
		n.replyAlways(errorReply("CLUSTERDOWN The cluster is down"))
	case "says READONLY":
		n.replyAlways(errorReply(readOnly))
	default:
		panic(how)
	}
}

func (n *scriptedNode) setSilent(silent bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.silent = silent
}

func (n *scriptedNode) isSilent() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.silent
}

func (n *scriptedNode) setDown(down bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down = down
}

func (n *scriptedNode) isDown() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.down
}

// receivedCommands returns the commands that the node has received.
func (n *scriptedNode) receivedCommands() []receivedCommand {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.log)
}

func (n *scriptedNode) forgetReceived() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.log = nil
}

// requests returns the texts of the commands that the node has received.
func (n *scriptedNode) requests() []string {
	var texts []string
	for _, r := range n.receivedCommands() {
		texts = append(texts, r.String())
	}
	return texts
}

// slotMapQueries returns the number of CLUSTER SLOTS commands that the node has received.
func (n *scriptedNode) slotMapQueries() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.queries
}

func (n *scriptedNode) openConnections() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.conns)
}

// acceptedConnections returns the number of connections that were opened, including closed connections.
func (n *scriptedNode) acceptedConnections() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.accepted
}

func (n *scriptedNode) closeConnections() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		_ = c.Close()
	}
}

func (n *scriptedNode) accept() {
	for {
		conn, err := n.listener.Accept()
		if err != nil {
			return
		}
		n.cluster.serving.Go(func() { n.serve(conn) })
	}
}

// serve handles one connection. Before it sends a reply, it records all pipelined commands that have already arrived.
func (n *scriptedNode) serve(conn net.Conn) {
	n.mu.Lock()
	n.accepted++
	number := n.accepted
	n.conns[conn] = true
	n.mu.Unlock()
	defer func() {
		_ = conn.Close()
		n.mu.Lock()
		delete(n.conns, conn)
		n.mu.Unlock()
	}()
	var in, out []byte
	var previous string
	silent, multi := false, false
	chunk := make([]byte, 1<<16)
	for {
		read, err := conn.Read(chunk)
		if err != nil {
			return
		}
		in = append(in, chunk[:read]...)
		var commands []receivedCommand
		for {
			args, size := parseRequest(in)
			if size == 0 {
				break
			}
			in = in[size:]
			r := receivedCommand{name: strings.ToLower(args[0]), args: args, conn: number, previous: previous}
			previous = r.name
			commands = append(commands, r)
			n.record(r)
		}
		out = out[:0]
		for _, r := range commands {
			text := n.reply(r, &multi)
			silent = silent || text == silence
			if text == closeConnection {
				_, _ = conn.Write(out)
				return
			}
			if !silent {
				out = append(out, text...)
			}
		}
		if len(out) > 0 {
			if _, err := conn.Write(out); err != nil {
				return
			}
		}
	}
}

func (n *scriptedNode) record(r receivedCommand) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !isInternal(r.name) {
		n.log = append(n.log, r)
	}
	if isSlotMapQuery(r.args) {
		n.queries++
	}
}

// reply returns the reply to the command r. `multi` points to a flag that is true between MULTI and EXEC.
func (n *scriptedNode) reply(r receivedCommand, multi *bool) string {
	n.mu.Lock()
	handler, handshake := n.handler, n.handshake
	n.mu.Unlock()
	if handshake != nil && (r.name == "hello" || r.name == "auth" || r.name == "client") {
		if text := handshake(r); text != defaultReply {
			return text
		}
	}
	if handler != nil && !isInternal(r.name) {
		if text := handler(r); text != defaultReply {
			n.setSilent(text == silence)
			*multi = *multi && r.name != "exec"
			return text
		}
	}
	switch {
	case r.name == "ping" && n.isSilent():
		return silence
	case r.name == "hello":
		return "%1\r\n$5\r\nproto\r\n:3\r\n"
	case isSlotMapQuery(r.args):
		return n.cluster.answerSlotMapQuery(n)
	case strings.EqualFold(r.String(), "cluster myid"):
		return bulk(n.id)
	case r.name == "cluster":
		return errorReply("ERR unknown subcommand")
	case r.name == "multi":
		*multi = true
	case r.name == "exec":
		*multi = false
		return "*0\r\n"
	case *multi:
		return "+QUEUED\r\n"
	case r.name == "get":
		return bulk("value of " + r.args[1])
	case r.name == "incr":
		return ":1\r\n"
	}
	return "+OK\r\n"
}
