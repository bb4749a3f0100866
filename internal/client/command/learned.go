package command

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"
)

// Learned holds information about commands that are not in the command table, such as commands of newer servers and of
// modules. It asks the cluster about each of these commands once, and stores the answer. The zero value is ready for
// use. Learned is safe for concurrent use.
type Learned struct {
	queries singleflight.Group // running queries, by command name

	mu      sync.Mutex
	answers map[string]answer // answers by command name
}

type answer struct {
	info  *Info
	until time.Time // time at which the answer expires; zero: never
}

const (
	// unknownFor is how long the client caches a refusal, or the answer "unknown command". These must expire, because
	// permissions change, and a node may load a module at any time.
	unknownFor = time.Minute
	// maxAnswers is the maximum number of stored answers. When it is reached, all answers are deleted.
	maxAnswers = 10_000
)

// A Query asks a node about the named command with COMMAND INFO, and returns the reply. The result `refused` is
// true if the server does not answer: either the user lacks the permission, or the server has no COMMAND INFO.
type Query func(ctx context.Context, name string) (reply []any, refused bool, err error)

// Lookup returns the entry for the command in args. It is meant for commands that LookupArgs does not find.
//
// If no answer is stored yet, Lookup asks the cluster through the function `query`. Callers that need the same
// command at the same time share one query. The query continues even if the context of one caller ends.
func (l *Learned) Lookup(ctx context.Context, args []any, query Query) (*Info, error) {
	name, err := fullName(args)
	if err != nil {
		return nil, err
	}
	if info, valid := l.get(name); valid {
		return info.forArgs(args), nil
	}
	name = strings.Clone(name) // the query and its answer outlive this call
	result := l.queries.DoChan(name, func() (any, error) {
		if info, valid := l.get(name); valid { // another query may have stored the answer since the first check
			return info, nil
		}
		return l.ask(context.WithoutCancel(ctx), name, query)
	})
	select {
	case r := <-result:
		if r.Err != nil {
			return nil, r.Err
		}
		return r.Val.(*Info).forArgs(args), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Stored returns the entry that an earlier Lookup has stored for the command in args, or nil. An expired entry still
// describes the commands that were sent with it, but is not valid for new ones.
func (l *Learned) Stored(args []any) (info *Info, valid bool) {
	name, err := fullName(args)
	if err != nil {
		return nil, false
	}
	info, valid = l.get(name)
	return info.forArgs(args), valid
}

// fullName returns the lower-case name of the command in args, including its subcommand.
func fullName(args []any) (string, error) {
	if len(args) == 0 {
		return "", errors.New("empty command")
	}
	name, err := ArgText(args[0])
	if err != nil {
		return "", err
	}
	name = strings.ToLower(name)
	if container, ok := Lookup(name); ok && container.Flags&Container != 0 && len(args) > 1 {
		sub, err := ArgText(args[1])
		if err != nil {
			return "", err
		}
		name += "|" + strings.ToLower(sub)
	}
	return name, nil
}

// ask runs the query and stores the server's answer. A refusal is stored too.
func (l *Learned) ask(ctx context.Context, name string, query Query) (*Info, error) {
	reply, refused, err := query(ctx, name)
	if err != nil {
		return nil, err
	}
	info, known := describe(name, reply)
	if refused && managesNode(name) {
		info = (&Info{Name: name, Flags: Opaque | Keyless | NodeLocal}).asUnknown()
	}
	l.put(name, info, known)
	return info, nil
}

func (l *Learned) get(name string) (info *Info, valid bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a, ok := l.answers[name]
	return a.info, ok && (a.until.IsZero() || !time.Now().After(a.until))
}

// put stores the entry of a command. If `final` is false, the entry expires after the duration unknownFor.
func (l *Learned) put(name string, info *Info, final bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.answers == nil || len(l.answers) >= maxAnswers {
		l.answers = make(map[string]answer)
	}
	a := answer{info: info}
	if !final {
		a.until = time.Now().Add(unknownFor)
	}
	l.answers[name] = a
}
