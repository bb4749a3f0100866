package refnode

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/refnode/engine"
	"github.com/slotmesh/slotmesh/internal/refnode/view"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// An outcome is the result of processing a request.
type outcome int

const (
	replied       outcome = iota // the command has run, or was refused
	clientBlocked                // the client is blocked: it waits for a change of a key or for replicas
	clientPaused                 // CLIENT PAUSE delays the request: process it again when the pause ends
)

// A request is one command that is being processed. It comes from a client, from the master of
// this node, from a script, or from a transaction that EXEC runs.
type request struct {
	node    *Node
	session *session
	args    [][]byte
	spec    *command.Spec
	keys    []command.Key
	now     time.Time // by the clock of the data
	out     []byte    // all replies so far
	// If mustNotBlock is true, the command must not block. The field is set in three cases: inside EXEC, for a command
	// from the master, and for the retry of a blocked client's command.
	mustNotBlock bool
	slot         int    // for scripts and EXEC: the slot of all keys so far, or -1 if there was no key
	isRetry      bool   // the command is tried again for a blocked client
	changedKey   string // if isRetry is true: the key whose change caused the retry
	blocked      *blockedClient

	query     view.Query
	queryKeys [][]byte // backing slice for query.Keys, reused between requests
}

// process handles one request from a client. It makes the same checks as Redis, in the same order. The caller must
// hold the node's lock.
func (n *Node) process(s *session, args [][]byte) outcome {
	r := &s.req
	r.args, r.out, r.mustNotBlock, r.blocked, r.slot = args, s.out.pending, false, nil, -1
	r.now = n.dataNow()
	if !n.isBusy() {
		n.expire(r.now)
	}
	n.tracking.writer = s
	v := r.checkAndRun()
	n.tracking.writer = nil
	s.out.pending = r.out
	r.out = nil
	if v == replied {
		s.endCommand(r.spec)
	}
	n.serveBlocked(r.now)
	n.stats.full.set(n.isFull(), n.now())
	n.updateReplicas() // clients blocked in WAIT cannot continue until the replicas are updated
	return v
}

// endCommand ends the effect of ASKING and CLIENT CACHING after one command. In a transaction,
// they stay in effect until EXEC.
func (s *session) endCommand(spec *command.Spec) {
	if s.tx == nil && (spec == nil || spec.Name != "asking") {
		s.asking = false
	}
	if s.tracker != nil && s.tx == nil && (spec == nil || !strings.HasPrefix(spec.Name, "client|")) {
		s.tracker.caching = false
	}
}

func (r *request) checkAndRun() outcome {
	start := len(r.out)
	if r.refuse() {
		r.node.stats.countRejected(r.spec, r.out[start:])
		return replied
	}
	r.session.postponed = r.node.pause.holds(r)
	if r.session.postponed {
		return clientPaused
	}
	if r.session.tx != nil && !isNeverQueued(r.spec.Name) {
		r.queue()
		return replied
	}
	r.run()
	if r.blocked != nil {
		r.node.block(r.blocked)
		return clientBlocked
	}
	return replied
}

// refuse checks whether this node may run the request. If not, it replies with an
// error and returns true.
func (r *request) refuse() (refused bool) {
	if refusal := r.identify(); refusal != "" {
		r.reject(refusal)
		return true
	}
	if r.redirect() {
		return true
	}
	if refusal := r.refuseByLimits(); refusal != "" {
		r.reject(refusal)
		return true
	}
	if r.node.mustNotWrite(r) {
		r.reject("READONLY You can't write against a read only replica.")
		return true
	}
	if r.session.proto == resp.RESP2 && r.session.isSubscriber() && !allowedForSubscribers(r.spec.Name) {
		r.reject("ERR Can't execute '" + r.spec.Name + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET " +
			"are allowed in this context")
		return true
	}
	return r.refuseWhileBusy() || r.refuseMonitor()
}

// identify finds the command and its keys. It returns an error text if the client may not run
// the command.
func (r *request) identify() (refusal string) {
	spec, err := r.node.commands.Find(r.args)
	r.spec, r.keys = spec, r.keys[:0]
	r.session.last, r.session.lastAt = spec, r.node.now()
	if err != nil {
		return "ERR " + err.Error()
	}
	if r.session.needsAuth() && !spec.Flags.Has(command.NoAuth) {
		return "NOAUTH Authentication required."
	}
	if r.session.tx != nil && spec.Flags.Has(command.NoMulti) {
		return "ERR Command not allowed inside a transaction"
	}
	r.keys = spec.Keys(r.args, r.keys)
	return r.refusePermission()
}

// reject replies with an error instead of running the command. In a transaction, it also makes EXEC fail.
func (r *request) reject(text string) {
	if r.spec != nil && r.spec.Name == "exec" {
		r.node.discard(r.session)
		text = "EXECABORT Transaction discarded because of: " + strings.TrimPrefix(text, "ERR ")
	}
	if r.session.tx != nil {
		r.session.tx.hasErrors = true
	}
	r.fail(text)
}

// redirect checks whether this node serves the keys. If not, it replies with an error such as MOVED, and returns true.
func (r *request) redirect() (refused bool) {
	if r.node.cfg.Standalone {
		return false
	}
	if r.spec.Name == "exec" && r.session.tx != nil {
		return r.redirectExec()
	}
	if len(r.keys) == 0 {
		return false
	}
	r.queryKeys = appendKeys(r.queryKeys[:0], r.args, r.keys)
	d := r.decide(r.isWrite(), false)
	askLater := r.node.dialect.AskOnlyAtExec && r.session.tx != nil && (d.Kind == view.Ask || d.Kind == view.TryAgain)
	if d.Kind == view.Serve || askLater {
		return false
	}
	if r.session.tx != nil {
		r.session.tx.hasErrors = true
	}
	r.out = r.node.view.AppendError(r.out, d)
	return true
}

// redirectExec checks whether this node serves the keys of all queued commands.
// If not, it replies to EXEC with an error, and returns true.
func (r *request) redirectExec() (refused bool) {
	tx := r.session.tx
	r.queryKeys = tx.keys(r.queryKeys[:0])
	d := r.decide(false, tx.writes)
	if d.Kind == view.Serve {
		return false
	}
	r.node.discard(r.session)
	r.out = r.node.view.AppendError(r.out, d)
	return true
}

// decide asks the node's view of the cluster whether this node serves the keys in r.queryKeys.
func (r *request) decide(write, queuedWrite bool) view.Decision {
	r.query = view.Query{
		Keys:        r.queryKeys,
		Write:       write,
		QueuedWrite: queuedWrite,
		Migrate:     r.spec.Name == "migrate",
		ShardPubSub: isShardPubSub(r.spec.Name),
		Asking:      r.session.asking || r.spec.Flags.Has(command.Asking),
		ReadOnly:    r.session.readonly,
		Exists:      r.node.keys.hasBytes,
	}
	d := r.node.view.Decide(&r.query)
	inOtherSlot := func(key []byte) bool { return hashtag.SlotBytes(key) != hashtag.SlotBytes(r.queryKeys[0]) }
	if d.Kind == view.Unserved && r.node.dialect.CrossSlotFirst && slices.ContainsFunc(r.queryKeys, inOtherSlot) {
		d.Kind = view.CrossSlot
	}
	return d
}

// isWrite reports whether the command counts as a write when the node decides whether to redirect it. For a script,
// the result depends on the script's flags.
func (r *request) isWrite() bool {
	if isScript(r.spec.Name) {
		return declaresWrites(r.scriptFlags())
	}
	return r.spec.Flags.Has(command.Write)
}

func isShardPubSub(name string) bool {
	return name == "ssubscribe" || name == "sunsubscribe" || name == "spublish"
}

// mustNotWrite reports whether r writes and this node is a replica. In cluster mode, this check mainly catches writes
// without keys, such as FLUSHALL. Writes with keys are redirected to the master before the check.
func (n *Node) mustNotWrite(r *request) bool {
	tx := r.session.tx
	return n.isReplica() && (r.isWrite() || (r.spec.Name == "exec" && tx != nil && tx.writes))
}

// run runs the command in the database of its client.
func (r *request) run() {
	n, spec, start := r.node, r.spec, len(r.out)
	n.keys = n.database(r.session.db)
	if len(n.keys.deadlines.byTime) > 0 && !n.isBusy() {
		n.keys.expireNeeded(r) // An earlier command in the same transaction may have set an expiry time in the past, so check for expired keys.
	}
	if isScript(spec.Name) {
		r.showToMonitors() // MONITOR must show the script before the commands that the script calls
	} else if spec.Flags.Has(command.ReadOnly) {
		r.countHits()
	}
	began := time.Now()
	r.dispatch()
	took := time.Since(began)
	n.tracking.noteRead(r, spec)
	n.stats.countRun(spec, r.out[start:], began, took)
	r.noteDuration(took)
	if !spec.Flags.Has(command.SkipMonitor) {
		r.showToMonitors()
	}
}

func (r *request) dispatch() {
	if isClosed(r.node.closed) { // fail early, so that Node.Close need not wait for the rest of a pipeline or transaction
		r.fail("ERR " + ErrClosed.Error())
		return
	}
	if r.exceedsData() {
		r.fail(fmt.Sprintf("OOM a node of clustertest holds at most %d MiB", r.node.settings.maxData>>20))
		return
	}
	if c, ok := r.customCommand(); ok {
		r.runCustom(c)
		return
	}
	if run := r.node.handlerOf(r.spec.Name); run != nil {
		run(r)
		return
	}
	if !engine.Runs(r.spec.Name) {
		r.fail("ERR " + title(r.spec) + " is not supported by clustertest")
		return
	}
	r.runInEngine()
}

// A handler runs a command that this package implements. All other commands run in the engine.
type handler func(r *request)

var handlers map[string]handler

func init() {
	handlers = map[string]handler{}
	for _, set := range []map[string]handler{
		connectionHandlers, transactionHandlers, blockingHandlers, keyHandlers, objectHandlers, scriptHandlers,
		clusterHandlers, busHandlers, transferHandlers, serverHandlers, clientHandlers, commandHandlers,
		diagnosticHandlers, libraryHandlers, pubsubHandlers, aclHandlers, functionHandlers, trackingHandlers,
	} {
		maps.Copy(handlers, set)
	}
}
