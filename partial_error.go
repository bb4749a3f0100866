package slotmesh

import (
	"errors"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/routing"
)

// MGET and its kin are split only if their keys are in several slots. A handler must not depend on that, so a command that
// has failed as a whole gets the same shape here: a value for each key, and a *batch.PartialError for errors.As.

// failEachKey gives that shape to a command whose error is err. It returns the new error, which is still an *Error. It
// does not change error replies.
func failEachKey(cmd redis.Cmder, err error) error {
	whole, ok := err.(*Error)
	if !ok || command.SplitOf(cmd.Name()) == command.NoSplit {
		return err
	}
	positions, _ := routing.Keys(cmd.Args())
	if len(positions) == 0 {
		return err
	}
	partial := &batch.PartialError{Op: command.CloneName(cmd.Name()), Total: len(positions), Failed: make([]batch.KeyError, len(positions))}
	for i, at := range positions {
		key, _ := command.ArgText(cmd.Args()[at]) // err says if a key cannot be encoded
		partial.Failed[i] = batch.KeyError{Index: i, Key: strings.Clone(key), Outcome: whole.Outcome, Err: whole}
	}
	if cmd.Name() == "mget" || cmd.Name() == "json.mget" {
		switch cmd := cmd.(type) {
		case interface{ SetVal([]any) }:
			cmd.SetVal(make([]any, len(positions)))
		case *redis.StringSliceCmd:
			cmd.SetVal(make([]string, len(positions)))
		case *redis.Cmd:
			cmd.SetVal(make([]any, len(positions)))
		}
	}
	both := *whole
	both.Err = withKeys{whole.Err, partial}
	cmd.SetErr(&both)
	return &both
}

// failEachKeyOfPipeline does the same for a pipeline that has ended with err. A transaction has one error for all commands.
func failEachKeyOfPipeline(cmds []redis.Cmder, err error) error {
	if err == nil || err == redis.Nil || slices.ContainsFunc(cmds, func(cmd redis.Cmder) bool { return cmd.Name() == "multi" }) {
		return err
	}
	for _, cmd := range cmds {
		if command.SplitOf(cmd.Name()) == command.NoSplit {
			continue
		}
		if whole, ok := cmd.Clone().Err().(*Error); ok { // Err of the caller's command may wait for this call
			if both := failEachKey(cmd, whole); err == error(whole) {
				err = both
			} else if call, ok := err.(*Error); ok && errors.Unwrap(call.Err) == error(whole) { // it has the outcome of the pipeline
				call.Err = alsoWrapping{call.Err, both}
			}
		}
	}
	return err
}

// alsoWrapping is an error in which errors.Is and errors.As find a second one.
type alsoWrapping struct {
	error
	second error
}

func (e alsoWrapping) Unwrap() []error { return []error{e.error, e.second} }

// withKeys is a cause that also has a *batch.PartialError. It does not wrap that one, because each errors.Is would
// then group all its keys by their causes.
type withKeys struct {
	error
	partial *batch.PartialError
}

func (e withKeys) Unwrap() error { return e.error }

func (e withKeys) As(target any) bool {
	partial, ok := target.(**batch.PartialError)
	if ok {
		*partial = e.partial
	}
	return ok
}
