package clustertest

import (
	"strings"
	"sync"
	"time"
)

// A Command is a request that a node received.
type Command struct {
	At     time.Time
	Client string   // name of the client, see Selector.Client
	Args   []string // command and arguments: at most 64, each truncated to 256 bytes
}

func (c Command) String() string { return strings.Join(c.Args, " ") }

const (
	keptCommands = 1000
	keptArgs     = 64
	keptBytes    = 256
)

// Commands returns the last 1000 commands that the node at addr received, oldest first, whether or not they were
// executed. The commands of a transaction are listed when they arrive, not when EXEC runs them.
//
// The list includes RESTORE-ASKING, which other nodes send during MIGRATE. It omits commands that scripts call, and
// commands that methods such as Cluster.Set run directly on the node.
func (c *Cluster) Commands(addr string) ([]Command, error) {
	m, err := c.member(addr)
	if err != nil {
		return nil, err
	}
	return m.commands.all(), nil
}

// A commandLog keeps the last commands of one node.
type commandLog struct {
	mu    sync.Mutex
	ring  [keptCommands]loggedCommand
	total int // number of all commands that were added, including dropped ones
}

// A loggedCommand stores a Command in buffers that are reused, so that logging does not
// allocate.
type loggedCommand struct {
	at     time.Time
	client string
	text   []byte // all arguments, without separators
	ends   []int  // for each argument, the offset in `text` at which it ends
}

func (l *commandLog) add(client string, args [][]byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := &l.ring[l.total%keptCommands]
	l.total++
	r.at, r.client, r.text, r.ends = time.Now(), client, r.text[:0], r.ends[:0]
	for _, arg := range args[:min(len(args), keptArgs)] {
		r.text = append(r.text, arg[:min(len(arg), keptBytes)]...)
		r.ends = append(r.ends, len(r.text))
	}
}

func (r *loggedCommand) command() Command {
	c := Command{At: r.at, Client: r.client}
	start := 0
	for _, end := range r.ends {
		c.Args = append(c.Args, string(r.text[start:end]))
		start = end
	}
	return c
}

func (l *commandLog) all() []Command {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := min(l.total, keptCommands)
	all := make([]Command, 0, n)
	for i := l.total - n; i < l.total; i++ {
		all = append(all, l.ring[i%keptCommands].command())
	}
	return all
}
