package lua

// A frame is one active call.
type frame struct {
	*State
	function  *Function
	name      origin // the name by which the caller referred to the function
	line      int
	tailCalls int     // number of tail calls that have reused this frame
	locals    []Value // the local variables; a variable that a closure captures is stored as a *Value
	varargs   []Value
	results   []Value   // the return values; after a tail call, the arguments for the function in the field `next`
	next      *Function // set by a tail call: the function that runs next in this frame
}

// An origin says where a value comes from, so that an error message can say, for example, "local 'x'". It is empty for
// a temporary value.
type origin struct{ kind, name string }

// Call calls a function, or a value with the metamethod __call.
func (s *State) Call(callee Value, args ...Value) []Value {
	s.enterNative()
	results := s.call(callee, args, origin{})
	s.nativeCalls--
	return results
}

func (s *State) enterNative() {
	s.nativeCalls++
	if s.nativeCalls >= maxNativeCalls {
		s.fail("C stack overflow")
	}
}

func (s *State) call(callee Value, args []Value, name origin) []Value {
	function, ok := callee.(*Function)
	if !ok {
		if function, ok = s.metamethod(callee, "__call").(*Function); !ok {
			s.failOperand("call", callee, name)
		}
		args = append(Values(callee), args...)
	}
	st := s.stack
	if len(st.frames) >= maxCalls || st.nesting >= maxNesting {
		s.fail("stack overflow")
	}
	s.Allocate(objectSize + len(args)*valueSize)
	f := &frame{State: s, function: function, name: name}
	st.frames = append(st.frames, f)
	if function.native != nil {
		f.results = function.native(Call{s, args})
	} else {
		for f.run(args); f.next != nil; f.run(f.results) {
			f.function, f.next = f.next, nil
			f.tailCalls++
		}
	}
	last := len(st.frames) - 1
	st.frames[last], st.frames = nil, st.frames[:last]
	return f.results
}

// run runs the body of a Lua function.
func (f *frame) run(args []Value) {
	code, st := f.function.code, f.stack
	f.line = code.line
	st.nesting += code.depth
	if st.nesting > st.deepest {
		f.Allocate((st.nesting - st.deepest) * stackPerLevel)
		st.deepest = st.nesting
	}
	f.Allocate(code.slots * valueSize)
	f.locals, f.results = make([]Value, code.slots), nil
	f.declareAll(code.params, args)
	f.varargs = args[min(len(args), len(code.params)):]
	if code.arg != nil && !code.usesVarargs {
		list := f.NewList(f.varargs)
		list.Set("n", float64(len(f.varargs)))
		f.declare(code.arg, list)
	} else if code.arg != nil {
		f.declare(code.arg, nil)
	}
	code.body(f)
	st.nesting -= code.depth
}

// declare initializes a local variable.
//
// A variable that a closure captures gets new storage each time it is declared. As a result, closures that are created
// in different iterations of a loop each have their own variable.
func (f *frame) declare(v *variable, value Value) {
	if v.captured {
		f.locals[v.slot] = new(value)
	} else {
		f.locals[v.slot] = value
	}
}

func (f *frame) declareAll(variables []*variable, values []Value) {
	for i, v := range variables {
		f.declare(v, at(values, i))
	}
}
