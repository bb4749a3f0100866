package lua

import "github.com/yuin/gopher-lua/ast"

// A list is compiled code that evaluates to any number of values. The caller must not change the returned values.
type list func(*frame) []Value

// isMultiple reports whether e can yield several values. This is true of a function call and of "...", unless they are
// in parentheses.
func isMultiple(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		return !e.AdjustRet
	case *ast.Comma3Expr:
		return !e.AdjustRet
	}
	return false
}

// multiple compiles an expression that can have several values: a function call or "...".
func (c *compiler) multiple(e ast.Expr) list {
	if call, ok := e.(*ast.FuncCallExpr); ok {
		prepare, name := c.callOperands(call)
		return func(f *frame) []Value {
			callee, args := prepare(f)
			return f.call(callee, args, name)
		}
	}
	if !c.hasVarargs {
		c.fail(e.Line(), "cannot use '...' outside a vararg function near '...'")
	}
	c.code.usesVarargs = true
	return func(f *frame) []Value { return f.varargs }
}

// callOperands returns code that evaluates the function and the arguments of a call.
func (c *compiler) callOperands(e *ast.FuncCallExpr) (prepare func(*frame) (Value, []Value), name origin) {
	line := e.Line()
	c.enter(line)
	defer c.leave()
	arguments := c.list(e.Args)
	if e.Func != nil {
		function := c.expression(e.Func)
		return func(f *frame) (Value, []Value) {
			callee, args := function(f), arguments(f)
			f.line = line
			return callee, args
		}, c.origin(e.Func)
	}
	receiver, from, method := c.expression(e.Receiver), c.origin(e.Receiver), Value(e.Method)
	return func(f *frame) (Value, []Value) {
		self := receiver(f)
		f.line = line
		callee, args := f.index(self, method, from), arguments(f)
		f.line = line
		return callee, append(Values(self), args...)
	}, origin{"method", e.Method}
}

func noValues(*frame) []Value { return nil }

func (c *compiler) list(all []ast.Expr) list {
	var singles []expression
	rest := noValues
	for i, e := range all {
		if i == len(all)-1 && isMultiple(e) {
			rest = c.multiple(e)
		} else {
			singles = append(singles, c.expression(e))
		}
	}
	return func(f *frame) []Value {
		f.Allocate(len(singles) * valueSize)
		values := make([]Value, len(singles))
		for i, single := range singles {
			values[i] = single(f)
		}
		more := rest(f)
		f.Allocate(len(more) * valueSize)
		return append(values, more...)
	}
}

func (c *compiler) constructor(e *ast.TableExpr) expression {
	type field struct{ key, value expression }
	var fields []field
	rest, keys := noValues, 0
	for i, given := range e.Fields {
		switch {
		case given.Key != nil:
			keys++
			fields = append(fields, field{c.expression(given.Key), c.expression(given.Value)})
		case i == len(e.Fields)-1 && isMultiple(given.Value):
			rest = c.multiple(given.Value)
		default:
			fields = append(fields, field{value: c.expression(given.Value)})
		}
	}
	return func(f *frame) Value {
		t := f.NewTable(constructorSize(len(fields)-keys), constructorSize(keys))
		elements := make([]Value, 0, len(fields)-keys)
		for _, field := range fields {
			if field.key != nil {
				t.Set(field.key(f), field.value(f))
			} else {
				elements = append(elements, field.value(f))
			}
		}
		if elements = append(elements, rest(f)...); len(elements) > len(t.array) {
			t.resize(len(elements), len(t.entries))
		}
		copy(t.array, elements)
		return t
	}
}
