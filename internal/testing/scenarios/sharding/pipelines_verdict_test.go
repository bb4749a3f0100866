//go:build integration

package sharding_test

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/hashtag"
)

// A step is a command for the standalone server that judges a program.
type step struct {
	args      []any
	result    string // what the program has seen, or "" if it got no reply
	uncertain bool   // it may or may not have run
}

func isWrite(name string) bool {
	return !slices.Contains([]string{"get", "mget", "exists", "lrange"}, name)
}

// claimedOutcome also reads the outcome in the text of a bridge's error.
func claimedOutcome(cmd redis.Cmder) slotmesh.Outcome {
	text := fmt.Sprint(cmd.Err())
	if strings.HasPrefix(text, "SLOTMESH "+cmd.Name()+" (slot") && strings.Contains(text, ", not executed: ") {
		return slotmesh.NotExecuted
	}
	return slotmesh.OutcomeOf(cmd.Err())
}

// stepsOf returns what cmd has done, according to its error.
func stepsOf(cmd redis.Cmder, atomic bool) (steps []step) {
	text, args := fmt.Sprint(cmd.Err()), cmd.Args()
	switch outcome := claimedOutcome(cmd); {
	case strings.HasPrefix(text, "NOSCRIPT "):
		return nil
	case atomic && strings.Contains(text, "non local key"):
		return nil // the server has stopped a script, because the transaction had deleted its key
	case outcome == slotmesh.Done:
		return []step{{args: args, result: cmd.String()}}
	case outcome == slotmesh.NotExecuted, !isWrite(cmd.Name()):
		return nil
	case hashtag.Same(keysIn(cmd)...):
		return []step{{args: args, uncertain: true}}
	}
	partial, namesKeys := cmd.Err().(*batch.PartialError)
	for ofKey := range slices.Chunk(args[1:], len(args[1:])/len(keysIn(cmd))) {
		steps = append(steps, step{args: slices.Concat(args[:1], ofKey), uncertain: !namesKeys})
	}
	if namesKeys {
		for _, key := range slices.Backward(partial.Failed) {
			steps[key.Index].uncertain = true
			if key.Outcome == slotmesh.NotExecuted {
				steps = slices.Delete(steps, key.Index, key.Index+1)
			}
		}
	}
	return steps
}

func (p *program) steps() (steps []step, uncertain int) {
	for _, call := range p.calls {
		for _, cmd := range call.cmds {
			steps = append(steps, stepsOf(cmd, call.atomic)...)
		}
	}
	for _, s := range steps {
		if s.uncertain {
			uncertain++
		}
	}
	return steps, uncertain
}

// requireTrueResults looks for a choice among the uncertain steps with which the standalone server gives all of p's replies.
// A program ends by deleting its keys, so it can be replayed many times.
func (j *judge) requireTrueResults(event string, p *program) {
	for _, call := range p.calls {
		require.True(j.T, call.hasTrueError(), "%s: the outcome %q is untrue for the call: %v\n%v", event, slotmesh.OutcomeOf(call.err), call.err, p)
	}
	steps, uncertain := p.steps()
	var difference string
	for choice := range 1 << uncertain {
		difference = j.replay(steps, choice)
		if difference == "" {
			return
		}
	}
	j.T.Fatalf("%s: %s\n%v", event, difference, p)
}

// replay runs the steps and returns the first difference. Each bit of `choice` says whether one uncertain step runs.
func (j *judge) replay(steps []step, choice int) string {
	ctx, pipe, cmds := context.Background(), j.plain.Pipeline(), make([]*redis.Cmd, len(steps))
	for i, s := range steps {
		if !s.uncertain || choice&1 == 1 {
			cmds[i] = pipe.Do(ctx, s.args...)
		}
		if s.uncertain {
			choice >>= 1
		}
	}
	_, _ = pipe.Exec(ctx)
	for i, s := range steps {
		if s.result != "" && s.result != cmds[i].String() {
			return fmt.Sprintf("got %q, want %q", s.result, cmds[i])
		}
	}
	return ""
}

// hasTrueError reports whether the error of a call agrees with those of its commands.
func (c programCall) hasTrueError() bool {
	outcome := slotmesh.OutcomeOf(c.err)
	switch {
	case outcome == slotmesh.NotExecuted, slotmesh.SafeToRetry(c.err):
		return !slices.ContainsFunc(c.cmds, func(cmd redis.Cmder) bool { return isWrite(cmd.Name()) && !isRefusal(cmd) })
	case outcome == slotmesh.Done && !strings.HasPrefix(c.name, "Redis"): // through a bridge, go-redis chooses the error
		return !slices.ContainsFunc(c.cmds, func(cmd redis.Cmder) bool { return claimedOutcome(cmd) != slotmesh.Done })
	default:
		return true
	}
}

func isRefusal(cmd redis.Cmder) bool { return len(stepsOf(cmd, false)) == 0 }
