package lua

import (
	"slices"

	"github.com/yuin/gopher-lua/ast"
)

// A statement is a compiled Lua statement. Unlike an expression, it produces no value.
type statement func(*frame) flow

// A flow says how execution continues after a statement, for example with a break or a return.
type flow int

const (
	goOn flow = iota
	leaveLoop
	leaveFunction
)

// nodesPerStep is how many nodes of the syntax tree count as one step of work when a script runs: see State.Step.
const nodesPerStep = 4

func (c *compiler) block(all []ast.Stmt) statement {
	defer c.endScope(len(c.visible))
	return c.sequence(all)
}

// sequence compiles the statements of a block without closing the block's scope, so its local variables
// stay visible.
func (c *compiler) sequence(all []ast.Stmt) statement {
	before := c.nodes
	statements, lines := make([]statement, len(all)), make([]int, len(all))
	for i, s := range all {
		statements[i], lines[i] = c.statement(s), s.Line()
	}
	steps := 1 + (c.nodes-before)/nodesPerStep
	c.nodes = before
	return func(f *frame) flow {
		f.Step(steps)
		for i, run := range statements {
			f.line = lines[i]
			if next := run(f); next != goOn {
				return next
			}
		}
		return goOn
	}
}

func (c *compiler) statement(s ast.Stmt) statement {
	c.enter(s.Line())
	defer c.leave()
	switch s := s.(type) {
	case *ast.LocalAssignStmt:
		return c.local(s)
	case *ast.AssignStmt:
		return c.assignment(s.Lhs, s.Rhs)
	case *ast.FuncDefStmt:
		return c.definition(s)
	case *ast.FuncCallStmt:
		call := c.multiple(s.Expr)
		return func(f *frame) flow { call(f); return goOn }
	case *ast.DoBlockStmt:
		return c.block(s.Stmts)
	case *ast.IfStmt:
		return c.branch(s)
	case *ast.ReturnStmt:
		return c.returnValues(s.Exprs)
	case *ast.BreakStmt:
		if c.loops == 0 {
			c.fail(s.Line(), "no loop to break")
		}
		return func(*frame) flow { return leaveLoop }
	}
	return c.loop(s)
}

func (c *compiler) branch(s *ast.IfStmt) statement {
	condition, then, otherwise := c.expression(s.Condition), c.block(s.Then), c.block(s.Else)
	return func(f *frame) flow {
		if IsTrue(condition(f)) {
			return then(f)
		}
		return otherwise(f)
	}
}

func (c *compiler) local(s *ast.LocalAssignStmt) statement {
	// Handle "local function f", which differs from "local f = function" because f can call itself. The parser marks
	// this form by setting LastLine, which is 0 for all other local statements.
	if s.LastLine() != 0 {
		v := c.declare(s.Line(), s.Names...)[0]
		place, function := c.place(v), c.expression(s.Exprs[0])
		return func(f *frame) flow {
			f.declare(v, nil)
			*place(f) = function(f)
			return goOn
		}
	}
	values := c.list(s.Exprs)
	variables := c.declare(s.Line(), s.Names...)
	return func(f *frame) flow {
		f.declareAll(variables, values(f))
		return goOn
	}
}

func (c *compiler) definition(s *ast.FuncDefStmt) statement {
	name := s.Name.Func
	if name == nil {
		name = &ast.AttrGetExpr{Object: s.Name.Receiver, Key: &ast.StringExpr{Value: s.Name.Method}}
		s.Func.ParList.Names = slices.Insert(s.Func.ParList.Names, 0, "self")
	}
	return c.assignment([]ast.Expr{name}, []ast.Expr{s.Func})
}

// A target is the left side of an assignment. If the target is a variable, the fields `table` and `key` are nil.
type target struct {
	table, key expression
	store      func(f *frame, table, key, value Value)
}

func (c *compiler) target(e ast.Expr) target {
	var from origin
	store := func(f *frame, table, key, value Value) { f.setIndex(table, key, value, from) }
	if field, ok := e.(*ast.AttrGetExpr); ok {
		from = c.origin(field.Object)
		return target{c.expression(field.Object), c.expression(field.Key), store}
	}
	c.nodes++
	name := e.(*ast.IdentExpr).Value
	if v := c.resolve(name); v != nil {
		place := c.place(v)
		return target{constant(nil), constant(nil), func(f *frame, _, _, value Value) { *place(f) = value }}
	}
	return target{func(f *frame) Value { return f.function.globals }, constant(name), store}
}

func (c *compiler) assignment(lhs, rhs []ast.Expr) statement {
	targets := make([]target, len(lhs))
	for i, e := range lhs {
		targets[i] = c.target(e)
	}
	if len(lhs) == 1 && len(rhs) == 1 {
		t, value := targets[0], c.expression(rhs[0])
		return func(f *frame) flow {
			t.store(f, t.table(f), t.key(f), value(f))
			return goOn
		}
	}
	right := c.list(rhs)
	return func(f *frame) flow {
		f.Allocate(len(targets) * valueSize)
		left := make([][2]Value, len(targets))
		for i, t := range targets {
			left[i] = [2]Value{t.table(f), t.key(f)}
		}
		values := right(f)
		for i, t := range slices.Backward(targets) {
			t.store(f, left[i][0], left[i][1], at(values, i))
		}
		return goOn
	}
}

func (c *compiler) returnValues(all []ast.Expr) statement {
	if len(all) == 1 {
		if call, ok := all[0].(*ast.FuncCallExpr); ok && isMultiple(call) {
			return c.tailCall(call)
		}
	}
	values := c.list(all)
	return func(f *frame) flow {
		f.results = values(f)
		return leaveFunction
	}
}

// tailCall compiles "return f()". If f is a Lua function, f runs in the current frame, so the call stack does not
// grow.
func (c *compiler) tailCall(e *ast.FuncCallExpr) statement {
	prepare, name := c.callOperands(e)
	return func(f *frame) flow {
		callee, args := prepare(f)
		if function, ok := callee.(*Function); ok && function.native == nil {
			f.next, f.results = function, args
		} else {
			f.results = f.call(callee, args, name)
		}
		return leaveFunction
	}
}
