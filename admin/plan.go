package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/sample"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A Plan is an operation that has not run yet. The exported fields are only a description: changing them does not
// change what Run does.
type Plan struct {
	Operation string   `json:"operation"`
	Steps     []Step   `json:"steps"` // empty if there is nothing to do
	Warnings  []string `json:"warnings,omitempty"`
	Dangers   []Danger `json:"dangers,omitempty"` // Run refuses to start until each of them is accepted

	dangers  []Danger
	accepted []string // the names of dangers

	admin   *Admin
	actions []action
	census  *sample.Census                                // nil if the plan moves no slots
	silent  []string                                      // the IDs of the nodes that did not answer when the plan was made
	locked  func(context.Context) ([]*survey.Node, error) // lists the nodes to lock; nil if the plan needs no lock

	beforeLock *Plan // waits for another operation, which can hold the lock; may be nil
}

// A Step is a part of a plan.
type Step struct {
	Text string `json:"text"`

	// From and To are the IDs of the masters, if the step moves slots or keys. From is empty for slots without an owner.
	From  string          `json:"from,omitempty"`
	To    string          `json:"to,omitempty"`
	Slots []slotmap.Range `json:"slots,omitempty"`
}

// Progress is an event of a running plan.
type Progress struct {
	Phase string `json:"phase"` // what the plan is doing, such as "move slots"

	// Done and Total measure the work of the phase. The field Unit gives their unit: "slots", "keys" or "bytes". Total
	// is 0 if it is unknown.
	Done  int64  `json:"done"`
	Total int64  `json:"total"`
	Unit  string `json:"unit,omitempty"`

	// Fraction estimates how much of the phase is done, from 0 to 1. It also grows while Done stands still, or Total is
	// unknown. It is 0 in a phase that does not measure its work.
	Fraction float64 `json:"fraction,omitempty"`

	// Keys is the number of keys that a move has sent with MIGRATE. Done counts their slots only after a group of them has
	// been checked.
	Keys int64 `json:"keys,omitempty"`

	Note  string        `json:"note,omitempty"`     // something that the operator should read
	Key   string        `json:"key,omitempty"`      // the key that Note is about
	Stall time.Duration `json:"stall_ns,omitempty"` // how long the master was blocked while it moved Key, if that key is large

	// Checked is set in the last event of a move. It says what the plan has checked, and how many keys the slots have.
	// It begins with "warning:" if the run ends with [ErrMayBeBack].
	Checked string `json:"checked,omitempty"`

	// Waiting is set in an event that only says what the plan is waiting for. It comes after 5 s without another event.
	Waiting string `json:"waiting,omitempty"`
}

// An action carries out one or more steps.
type action struct {
	phase, unit string
	total       int64
	run         func(context.Context, *reporter) error
}

// String lists the steps, the warnings and the dangers, one on each line.
func (p *Plan) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s:\n", p.Operation)
	if len(p.Steps) == 0 {
		text.WriteString("  nothing to do\n")
	}
	for i, step := range p.Steps {
		fmt.Fprintf(&text, "  %d. %s\n", i+1, step.Text)
	}
	for _, warning := range p.Warnings {
		fmt.Fprintf(&text, "  warning: %s\n", warning)
	}
	for _, danger := range p.Dangers {
		fmt.Fprintf(&text, "  danger %s: %s\n", danger.Name, danger.Text)
	}
	return text.String()
}

// Run carries out the plan. It checks the state of the nodes again before each step, and continues with the new master
// after a failover. If another plan is running on the cluster, Run returns [ErrBusy]. If the plan has a [Danger] that is
// not accepted, Run changes nothing, and returns [ErrDataAtRisk].
//
// Run calls the function `progress` for each event, one at a time, and waits for it to return. The function may be
// nil.
//
// If Run fails or ctx ends, completed work is not rolled back, and some slots may be left in migration. Clients can
// still use these slots. But if the source or the target of the migration fails over, clients may no longer find some
// keys. So resume the work soon, by calling Run again or by making a new plan.
func (p *Plan) Run(ctx context.Context, progress func(Progress)) error {
	if len(p.actions) == 0 && len(p.Steps) > 0 {
		return failed("run", errors.New("a plan that was decoded or built by hand cannot run: make it again"))
	}
	if err := p.Refusal(); err != nil {
		return err
	}
	if progress == nil {
		progress = func(Progress) {}
	}
	var doubt error
	err := p.run(survey.WithSilent(ctx, p.silent), func(event Progress) {
		if reason, ok := strings.CutPrefix(event.Checked, "warning: "+ErrMayBeBack.Error()); ok {
			doubt = fmt.Errorf("%w%s", ErrMayBeBack, reason)
		}
		progress(event)
	})
	return failed(p.Operation, cmp.Or(err, doubt))
}

func (p *Plan) run(ctx context.Context, progress func(Progress)) error {
	if p.beforeLock != nil {
		if err := withHeartbeat(ctx, progress, p.beforeLock.runActions); err != nil {
			return err
		}
	}
	if p.locked == nil || len(p.actions) == 0 {
		return withHeartbeat(ctx, progress, p.runActions)
	}
	return survey.WithLock(ctx, p.admin.opts.Timeout, p.locked, func(ctx context.Context, held bool) error {
		if !held {
			progress(Progress{Phase: p.actions[0].phase, Note: "warning: all nodes are out of memory and refuse the lock, so start no other operation until this one has ended"})
		}
		return withHeartbeat(ctx, progress, p.runActions)
	})
}

func (p *Plan) runActions(ctx context.Context, progress func(Progress)) error {
	for _, act := range p.actions {
		r := &reporter{send: progress, state: Progress{Phase: act.phase, Unit: act.unit, Total: act.total}}
		r.advance(0)
		if err := act.run(ctx, r); err != nil {
			return fmt.Errorf("%s: %w", act.phase, err)
		}
		if rest := max(0, act.total-r.state.Done); rest > 0 || (r.state.Fraction > 0 && r.state.Fraction < 1) {
			r.report(Progress{Done: rest, Fraction: 1})
		}
	}
	return nil
}

// plan surveys the cluster and creates a Plan. It calls the function `build` to add the steps.
func (a *Admin) plan(ctx context.Context, operation string, build func(*Plan, *survey.Cluster) error) (*Plan, error) {
	p := &Plan{Operation: operation, Steps: []Step{}, admin: a, locked: a.members}
	c, err := a.look(ctx)
	if err == nil {
		err = build(p, c)
	}
	if err != nil {
		return nil, failed(operation, err)
	}
	for _, n := range c.Where(func(n *survey.Node) bool { return n.Err != nil }) {
		p.silent = append(p.silent, n.ID)
	}
	return p, nil
}

func (a *Admin) members(ctx context.Context) ([]*survey.Node, error) {
	c, err := a.surveyor.Take(ctx)
	if err != nil {
		return nil, err
	}
	return c.Up(), nil
}

func (p *Plan) step(format string, args ...any) {
	p.Steps = append(p.Steps, Step{Text: fmt.Sprintf(format, args...)})
}

func (p *Plan) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.Warnings, text) {
		p.Warnings = append(p.Warnings, text)
	}
}

// databases names databases in the text of a step. Without any, it names the default.
func databases(numbers []int) string {
	switch len(numbers) {
	case 0:
		return "database 0"
	case 1:
		return fmt.Sprint("database ", numbers[0])
	}
	return "databases " + strings.ReplaceAll(strings.Trim(fmt.Sprint(slices.Sorted(slices.Values(numbers))), "[]"), " ", ",")
}

// do adds an action to the plan. The action does not report how much of its work is done.
func (p *Plan) do(phase string, run func(context.Context) error) {
	p.count(phase, 0, "", func(ctx context.Context, _ *reporter) error { return run(ctx) })
}

// count adds an action to the plan. The action reports its progress, counting up to `total` in the given unit.
func (p *Plan) count(phase string, total int64, unit string, run func(context.Context, *reporter) error) {
	p.actions = append(p.actions, action{phase: phase, total: total, unit: unit, run: run})
}

// A reporter sends the events of one action. It is safe for concurrent use.
type reporter struct {
	mu    sync.Mutex
	state Progress
	send  func(Progress)
}

func (r *reporter) advance(n int64) { r.report(Progress{Done: n}) }

func (r *reporter) note(text string) { r.report(Progress{Note: text}) }

// report fills in the remaining fields of event and sends it. The caller sets event.Done and event.Keys to the work done
// since the previous event, and report replaces them with the running totals. Without a Fraction, Done decides it.
func (r *reporter) report(event Progress) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.Done += event.Done
	if r.state.Total > 0 {
		r.state.Total = max(r.state.Total, r.state.Done)
		event.Fraction = cmp.Or(event.Fraction, float64(r.state.Done)/float64(r.state.Total))
	}
	r.state.Keys, r.state.Fraction = r.state.Keys+event.Keys, min(1, max(r.state.Fraction, event.Fraction))
	event.Keys, event.Fraction = r.state.Keys, r.state.Fraction
	event.Phase, event.Unit, event.Done, event.Total = r.state.Phase, r.state.Unit, r.state.Done, r.state.Total
	r.send(event)
}
