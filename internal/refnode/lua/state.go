package lua

import (
	"fmt"
	"maps"
	"slices"
)

// A State is one interpreter. It is not safe for concurrent use.
type State struct {
	// Globals is the table of global variables. A function uses the table that this field held when the function was
	// loaded.
	Globals *Table

	stringMeta  *Table
	stack       *stack
	running     *coroutine              // nil outside of coroutines
	started     map[*coroutine]struct{} // coroutines that have a goroutine
	nativeCalls int
	budget      budget
	lastID      uint32
	random      uint64
}

// A stack contains the active calls of the main program or of a coroutine.
type stack struct {
	frames  []*frame
	nesting int // total syntax nesting depth of the active calls; limited by maxNesting
	deepest int // greatest value of `nesting` so far
}

// An Error describes why running Lua code has failed.
type Error struct {
	Value  Value  // the error value that the Lua code raised
	Cause  error  // not nil if the run was aborted; Value is then its text
	Source string // name of the chunk that has failed; "" if no function was running
	Line   int
}

// New returns a State with the base functions and the libraries string, table, math and coroutine.
// None of them can reach files, the network or the process.
func New() *State {
	s := &State{stack: &stack{}, started: map[*coroutine]struct{}{}, random: 0x1234abcd330e}
	s.openBase()
	s.openString()
	s.openTable()
	s.openMath()
	s.openCoroutine()
	return s
}

// Run calls f with the given limits, and returns the error that f raised, if any. Before it returns, Run ends all
// suspended coroutines. No goroutine is left behind, so a State does not need to be closed.
func (s *State) Run(limits Limits, f func()) *Error {
	s.budget, s.stack = budget{Limits: limits}, &stack{}
	err := s.catch(f)
	s.budget = budget{}
	s.endCoroutines()
	return err
}

// catch calls f and returns any failure as an *Error, including aborts and Go panics.
func (s *State) catch(f func()) (err *Error) {
	st, nativeCalls := s.stack, s.nativeCalls
	calls, nesting := len(st.frames), st.nesting
	defer func() {
		switch p := recover().(type) {
		case nil:
			return
		case *Error:
			err = p
		default: // an interpreter bug must fail only this command, not crash the user's tests
			cause := fmt.Errorf("internal error in clustertest: %v", p)
			err = s.newError(cause.Error(), cause)
		}
		clear(st.frames[calls:])
		st.frames, st.nesting, s.nativeCalls = st.frames[:calls], nesting, nativeCalls
	}()
	f()
	return nil
}

// Protect calls f and returns the error that f raised, if any. It does not catch an error from [State.Abort].
func (s *State) Protect(f func()) *Error {
	err := s.catch(f)
	if err != nil {
		if err.Cause != nil {
			panic(err)
		}
		s.Step(100) // charge extra steps, because a Lua error is a Go panic, which is slow
	}
	return err
}

// Raise raises v as an error.
func (s *State) Raise(v Value) { panic(s.newError(v, nil)) }

// Abort stops the running script with an error that pcall cannot catch.
func (s *State) Abort(cause error) { panic(s.newError(cause.Error(), cause)) }

// newError returns an Error with the source position that Redis would report. Normally that is the current line of the
// running function. If the running function is written in Go, the position of its caller is used instead.
func (s *State) newError(v Value, cause error) *Error {
	err := &Error{Value: v, Cause: cause}
	f := s.frameAt(0)
	if f != nil && f.function.native != nil {
		f = s.frameAt(1)
	}
	switch {
	case f == nil:
	case f.function.native != nil:
		err.Source, err.Line = "=[C]", -1
	default:
		err.Source, err.Line = f.function.code.source, f.line
	}
	return err
}

// fail raises an error for an operator that has failed. The message starts with the current source position of the
// running function.
func (s *State) fail(format string, args ...any) { s.failAt(0, fmt.Sprintf(format, args...)) }

func (s *State) failAt(level int, text string) {
	s.Allocate(len(text))
	s.Raise(s.position(level) + text)
}

// frameAt returns an active call, or nil. Level 0 is the running function, and 1 is its caller.
func (s *State) frameAt(level int) *frame {
	for _, f := range slices.Backward(s.stack.frames) {
		if level == 0 {
			return f
		}
		if level -= 1 + f.tailCalls; level < 0 {
			break
		}
	}
	return nil
}

func (s *State) position(level int) string {
	f := s.frameAt(level)
	if f == nil || f.function.native != nil {
		return ""
	}
	return fmt.Sprintf("%s:%d: ", shortSource(f.function.code.source), f.line)
}

func (s *State) newObject() object {
	s.Allocate(objectSize)
	s.lastID++
	return object{s.lastID}
}

// NewFunction wraps a Go function, so that Lua code can call it.
func (s *State) NewFunction(native Native) *Function {
	return &Function{object: s.newObject(), native: native}
}

// Load returns a function that runs the code with the current Globals.
func (s *State) Load(code *Code) *Function {
	return &Function{object: s.newObject(), code: code, globals: s.Globals}
}

// NewLibrary returns a table of functions.
func (s *State) NewLibrary(functions map[string]Native) *Table {
	t := s.NewTable(0, len(functions))
	for _, name := range slices.Sorted(maps.Keys(functions)) {
		t.Set(name, s.NewFunction(functions[name]))
	}
	return t
}
