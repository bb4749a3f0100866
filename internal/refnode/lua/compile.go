package lua

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

// These per-function limits are the same as in Lua.
const (
	maxLocals   = 200
	maxUpvalues = 60
)

// Code is a compiled function. It is not tied to a particular State.
type Code struct {
	source string
	line   int
	params []*variable
	// arg is the local variable "arg", which Lua 5.1 adds to a function with the parameter "...". If the body of the
	// function never uses "...", this variable holds a table of the extra arguments.
	arg         *variable
	usesVarargs bool
	slots       int // maximum number of local variables
	depth       int // maximum nesting depth of the function's syntax
	body        statement
}

// A variable is a local variable.
type variable struct {
	name  string
	owner *compiler
	slot  int
	// captured is true if a closure refers to this variable. The flag is final only after the variable's whole scope
	// has been compiled, because such a closure can appear anywhere in the scope.
	captured bool
}

// A compiler compiles one function.
type compiler struct {
	outer      *compiler
	code       *Code
	visible    []*variable
	upvalues   []*variable
	hasVarargs bool
	loops      int // number of loops around the current statement
	depth      int // current nesting depth in the chunk
	outerDepth int // nesting depth at which the function begins
	nodes      int // syntax nodes in the current block, without its inner blocks
}

type syntaxError struct{ error }

// Compile compiles a chunk (a piece of Lua source code). As in Lua, error messages omit a leading "@" or "=" from
// the name.
func Compile(name, source string) (code *Code, err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case syntaxError:
			err = p.error
		default:
			err = fmt.Errorf("internal error in clustertest: %v", p)
		}
	}()
	c := &compiler{code: &Code{source: name, line: 1}, hasVarargs: true}
	if len(source) > maxSource {
		c.fail(1, "a script in clustertest may be %d MiB long", maxSource>>20)
	}
	chunk, err := parse.Parse(strings.NewReader(source), name)
	if bad, ok := errors.AsType[*parse.Error](err); ok {
		if bad.Pos.Line == parse.EOF {
			bad.Pos.Line, bad.Token = 1+strings.Count(source, "\n"), "<eof>"
		}
		c.fail(bad.Pos.Line, "%s near '%s'", bad.Message, bad.Token)
	}
	if err != nil {
		return nil, err
	}
	c.code.body = c.block(chunk)
	return c.code, nil
}

// shortSource shortens the name of a Lua chunk for use in error messages.
func shortSource(name string) string {
	if strings.HasPrefix(name, "@") || strings.HasPrefix(name, "=") {
		return name[1:min(len(name), 60)]
	}
	short, _, _ := strings.Cut(name[:min(len(name), 43)], "\n")
	if short != name {
		short += "..."
	}
	return `[string "` + short + `"]`
}

func (c *compiler) fail(line int, format string, args ...any) {
	panic(syntaxError{fmt.Errorf("%s:%d: %s", shortSource(c.code.source), line, fmt.Sprintf(format, args...))})
}

// enter increases the nesting depth of the syntax by one. Call c.leave to undo this.
func (c *compiler) enter(line int) {
	c.nodes++
	c.depth++
	if c.depth > maxSyntaxDepth {
		c.fail(line, "chunk has too many syntax levels")
	}
	c.code.depth = max(c.code.depth, c.depth-c.outerDepth)
}

func (c *compiler) leave() { c.depth-- }

func (c *compiler) declare(line int, names ...string) []*variable {
	start := len(c.visible)
	if start+len(names) > maxLocals {
		c.fail(line, "function has more than %d local variables", maxLocals)
	}
	for _, name := range names {
		c.visible = append(c.visible, &variable{name: name, owner: c, slot: len(c.visible)})
	}
	c.code.slots = max(c.code.slots, len(c.visible))
	return slices.Clone(c.visible[start:])
}

// endScope ends a block scope: only the first n local variables remain visible.
func (c *compiler) endScope(n int) { c.visible = c.visible[:n] }

// resolve returns the variable with the given name, or nil if the name is global.
func (c *compiler) resolve(name string) *variable {
	for ; c != nil; c = c.outer {
		for _, v := range slices.Backward(c.visible) {
			if v.name == name {
				return v
			}
		}
	}
	return nil
}

// place compiles an access to v. The returned function yields a pointer to the variable's value.
func (c *compiler) place(v *variable) func(*frame) *Value {
	if v.owner == c {
		return func(f *frame) *Value {
			if v.captured {
				return f.locals[v.slot].(*Value)
			}
			return &f.locals[v.slot]
		}
	}
	v.captured = true
	i := slices.Index(c.upvalues, v)
	if i < 0 {
		i, c.upvalues = len(c.upvalues), append(c.upvalues, v)
	}
	if i >= maxUpvalues {
		c.fail(c.code.line, "function has more than %d upvalues", maxUpvalues)
	}
	return func(f *frame) *Value { return f.function.upvalues[i] }
}

func (c *compiler) function(e *ast.FunctionExpr) expression {
	code := &Code{source: c.code.source, line: e.Line()}
	inner := &compiler{outer: c, code: code, hasVarargs: e.ParList.HasVargs, depth: c.depth, outerDepth: c.depth}
	code.params = inner.declare(e.Line(), e.ParList.Names...)
	if inner.hasVarargs {
		code.arg = inner.declare(e.Line(), "arg")[0]
	}
	code.body = inner.block(e.Stmts)
	var places []func(*frame) *Value
	for _, v := range inner.upvalues {
		places = append(places, c.place(v))
	}
	return func(f *frame) Value {
		f.Allocate(len(places) * valueSize)
		upvalues := make([]*Value, len(places))
		for i, place := range places {
			upvalues[i] = place(f)
		}
		return &Function{object: f.newObject(), code: code, upvalues: upvalues, globals: f.function.globals}
	}
}

func (c *compiler) origin(e ast.Expr) origin {
	switch e := e.(type) {
	case *ast.IdentExpr:
		switch v := c.resolve(e.Value); {
		case v == nil:
			return origin{"global", e.Value}
		case v.owner == c:
			return origin{"local", e.Value}
		}
		return origin{"upvalue", e.Value}
	case *ast.AttrGetExpr:
		if key, ok := e.Key.(*ast.StringExpr); ok {
			return origin{"field", key.Value}
		}
		return origin{"field", "?"}
	}
	return origin{}
}
