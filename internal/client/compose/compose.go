// Package compose runs the commands that the client puts together from other requests: commands for all nodes, RANDOMKEY, the
// scans, XREAD in several slots, a PUBLISH whose receivers share a subscription, and the guard of MSETEX.
//
// It decides what to ask, and combines the replies. A [Router] does the sending, with redirections and retries.
package compose

import (
	"context"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/singleflight"

	"github.com/slotmesh/slotmesh/internal/client/conn"
	"github.com/slotmesh/slotmesh/internal/client/deployment"
	"github.com/slotmesh/slotmesh/internal/client/dispatch"
	"github.com/slotmesh/slotmesh/internal/client/lifetime"
	"github.com/slotmesh/slotmesh/internal/client/marks"
	"github.com/slotmesh/slotmesh/internal/client/node"
	"github.com/slotmesh/slotmesh/internal/client/scripts"
	"github.com/slotmesh/slotmesh/internal/client/slotscan"
)

// A Router sends requests, and knows its errors. It is safe for concurrent use.
type Router interface {
	// Process and ProcessPipeline run commands as if a user had sent them, but without hooks.
	Process(ctx context.Context, cmd redis.Cmder) error
	ProcessPipeline(ctx context.Context, cmds []redis.Cmder) error
	// Run sends the requests at the same time, stores their results, and returns the first error.
	Run(ctx context.Context, requests ...*Request) error

	// Classify says what an error means, which is not nil.
	Classify(err error) Failure
	// Fail returns a *routing.Error for the command with this name.
	Fail(name string, outcome Outcome, cause error) error
	// PartlyRun gives err the outcome Unknown, because other requests of the same command may have run.
	PartlyRun(err error) error
}

// A Request is a command for one slot or one node.
type Request struct {
	Cmd   redis.Cmder
	Slot  int        // or command.AnySlot
	Node  *node.Node // if set, only this node may run the request
	Flags dispatch.Flags
	Once  bool // the request gets no retry

	// Prefers marks a page of a scan. If replicas may serve it, it stays at the node for which Prefers is true.
	Prefers    func(addr string) bool
	Restarted  bool // the scan has had to start again
	Locates    bool // the router must set Addr and Attempts
	Identifies bool // it must also set RunID

	// The router sets these.
	Err      error
	Outcome  Outcome
	Addr     string // the node of the last attempt
	Attempts int
	RunID    string // of the server that has replied; "" if it is unknown
}

// A Plan replaces a command with requests that do not depend on each other, so they can join the round of a pipeline. A Plan
// without requests means that the command is not replaced.
type Plan struct {
	Requests []*Request
	// Finish follows the requests. It stores the reply and the error in the command, and returns that error.
	Finish func() error
}

// Outcome says whether a request was executed: see routing.Outcome.
type Outcome uint8

const (
	Unknown Outcome = iota
	NotExecuted
	Done
)

// A Failure is what the router knows about an error.
type Failure struct {
	Outcome     Outcome
	SafeToRetry bool
	Transient   bool   // the request would have been sent again, if it had been allowed to wait
	Final       bool   // it is an error reply that neither a retry nor a redirection avoids
	Unavailable bool   // it is an error reply that says that the server lacks the command, or that the user may not run it
	Text        string // without the names of the node and the user, so that it can be compared across nodes
}

// Commands runs the composed commands of one router. It is safe for concurrent use.
type Commands struct {
	router  Router
	servers *deployment.Servers
	life    *lifetime.Lifetime
	loaded  *scripts.Loaded

	scanner      *slotscan.Scanner
	keyCursors   slotscan.KeyCursors
	sizes        atomic.Pointer[sizes] // each master's key count, for RANDOMKEY
	hiddenErrors hiddenErrors
	serverKind   atomic.Pointer[serverKind]
	askingKind   singleflight.Group
}

// New returns Commands that send through router. They note in `loaded` which scripts and functions the user has loaded.
func New(router Router, servers *deployment.Servers, life *lifetime.Lifetime, loaded *scripts.Loaded) *Commands {
	c := &Commands{router: router, servers: servers, life: life, loaded: loaded}
	c.scanner = c.newScanner()
	return c
}

// withBudget returns a context for the requests of a command that only reads. Their replies share one budget.
func withBudget(ctx context.Context) context.Context {
	return marks.With(ctx, func(m *marks.Marks) { m.Budget = new(conn.ReplyBudget) })
}

func isReply(err error) bool {
	_, ok := err.(redis.Error)
	return ok
}
