package lua

import "github.com/yuin/gopher-lua/ast"

func (c *compiler) loop(s ast.Stmt) statement {
	defer c.endScope(len(c.visible))
	c.loops++
	var run statement
	switch s := s.(type) {
	case *ast.WhileStmt:
		run = c.while(s)
	case *ast.RepeatStmt:
		run = c.repeat(s)
	case *ast.NumberForStmt:
		run = c.numericFor(s)
	case *ast.GenericForStmt:
		run = c.genericFor(s)
	default:
		c.fail(s.Line(), "Lua 5.1 has no goto and no labels")
	}
	c.loops--
	return func(f *frame) flow {
		if run(f) == leaveFunction {
			return leaveFunction
		}
		return goOn
	}
}

// condition compiles a loop condition. Each evaluation of the condition calls Step, so that the limits can stop an
// endless loop.
func (c *compiler) condition(e ast.Expr) func(*frame) bool {
	before := c.nodes
	value := c.expression(e)
	steps := 1 + (c.nodes-before)/nodesPerStep
	return func(f *frame) bool {
		f.Step(steps)
		return IsTrue(value(f))
	}
}

func (c *compiler) while(s *ast.WhileStmt) statement {
	holds, body := c.condition(s.Condition), c.sequence(s.Stmts)
	return func(f *frame) (next flow) {
		for next == goOn && holds(f) {
			next = body(f)
		}
		return next
	}
}

func (c *compiler) repeat(s *ast.RepeatStmt) statement {
	body, holds := c.sequence(s.Stmts), c.condition(s.Condition)
	return func(f *frame) flow {
		for {
			if next := body(f); next != goOn || holds(f) {
				return next
			}
		}
	}
}

func (c *compiler) numericFor(s *ast.NumberForStmt) statement {
	from, to, by := c.expression(s.Init), c.expression(s.Limit), constant(1.0)
	if s.Step != nil {
		by = c.expression(s.Step)
	}
	counter, body := c.declare(s.Line(), s.Name)[0], c.sequence(s.Stmts)
	return func(f *frame) (next flow) {
		a, b, c := from(f), to(f), by(f)
		i, limit, step := f.loopNumber(a, "initial value"), f.loopNumber(b, "limit"), f.loopNumber(c, "step")
		i -= step // as in Lua, subtract the step now and add it again below; rounding may change the start value
		for i += step; next == goOn && ((step > 0 && i <= limit) || (step <= 0 && i >= limit)); i += step {
			f.declare(counter, i)
			next = body(f)
		}
		return next
	}
}

func (f *frame) loopNumber(v Value, role string) float64 {
	n, ok := f.ToNumber(v)
	if !ok {
		f.fail("'for' %s must be a number", role)
	}
	return n
}

func (c *compiler) genericFor(s *ast.GenericForStmt) statement {
	start, line := c.list(s.Exprs), s.Line()
	variables, body := c.declare(line, s.Names...), c.sequence(s.Stmts)
	return func(f *frame) (next flow) {
		values := start(f)
		iterator, subject, key := at(values, 0), at(values, 1), at(values, 2)
		for next == goOn {
			f.line = line
			values = f.Call(iterator, subject, key)
			if key = First(values); key == nil {
				break
			}
			f.declareAll(variables, values)
			next = body(f)
		}
		return next
	}
}
