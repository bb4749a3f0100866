package lua

import "math"

// maxIndirections is the maximum length of a chain of __index or __newindex tables.
const maxIndirections = 100

func (s *State) metatable(v Value) *Table {
	switch v := v.(type) {
	case *Table:
		return v.Meta
	case string:
		return s.stringMeta
	}
	return nil
}

func (s *State) metamethod(v, name Value) Value {
	if meta := s.metatable(v); meta != nil {
		return meta.Get(name)
	}
	return nil
}

func (s *State) failOperand(action string, v Value, from origin) {
	if from.kind == "" {
		s.fail("attempt to %s a %s value", action, TypeName(v))
	}
	s.fail("attempt to %s %s '%s' (a %s value)", action, from.kind, from.name, TypeName(v))
}

// Index returns v[key]. It calls metamethods.
func (s *State) Index(v, key Value) Value { return s.index(v, key, origin{}) }

func (s *State) index(v, key Value, from origin) Value {
	for range maxIndirections {
		t, isTable := v.(*Table)
		if isTable {
			if value := t.Get(key); value != nil {
				return value
			}
		}
		switch handler := s.metamethod(v, "__index").(type) {
		case nil:
			if !isTable {
				s.failOperand("index", v, from)
			}
			return nil
		case *Function:
			return First(s.Call(handler, v, key))
		default:
			v, from = handler, origin{}
		}
	}
	s.fail("loop in gettable")
	return nil
}

func (s *State) setIndex(v, key, value Value, from origin) {
	for range maxIndirections {
		handler := s.metamethod(v, "__newindex")
		if t, ok := v.(*Table); ok && (handler == nil || t.ReadOnly || t.Get(key) != nil) {
			t.Set(key, value)
			return
		}
		switch handler.(type) {
		case nil:
			s.failOperand("index", v, from)
		case *Function:
			s.Call(handler, v, key, value)
			return
		}
		v, from = handler, origin{}
	}
	s.fail("loop in settable")
}

// An operator is an arithmetic operator.
type operator struct {
	metamethod string
	apply      func(a, b float64) float64
}

var negation = operator{"__unm", func(a, _ float64) float64 { return -a }}

var operators = map[string]operator{
	"+": {"__add", func(a, b float64) float64 { return a + b }},
	"-": {"__sub", func(a, b float64) float64 { return a - b }},
	"*": {"__mul", func(a, b float64) float64 { return a * b }},
	"/": {"__div", func(a, b float64) float64 { return a / b }},
	// The conversion to float64 stops the compiler from using a fused multiply-add, which would round differently.
	"%": {"__mod", func(a, b float64) float64 { return a - float64(math.Floor(a/b)*b) }},
	"^": {"__pow", math.Pow},
}

func (s *State) calculate(op operator, a, b Value, from *[2]origin) Value {
	x, leftOK := s.ToNumber(a)
	y, rightOK := s.ToNumber(b)
	if leftOK && rightOK {
		return op.apply(x, y)
	}
	return s.callOperator(op.metamethod, "perform arithmetic on", a, b, leftOK, from)
}

func (s *State) concatenate(a, b Value, from *[2]origin) Value {
	x, leftOK := ToString(a)
	y, rightOK := ToString(b)
	if leftOK && rightOK {
		s.Allocate(len(x) + len(y))
		return x + y
	}
	return s.callOperator("__concat", "concatenate", a, b, leftOK, from)
}

// callOperator calls the metamethod for an operator. It tries the left operand first, then the right one. If
// neither has the metamethod, it raises an error that names the invalid operand.
func (s *State) callOperator(name, action string, a, b Value, leftOK bool, from *[2]origin) Value {
	handler := s.metamethod(a, name)
	if handler == nil {
		handler = s.metamethod(b, name)
	}
	switch {
	case handler != nil:
	case leftOK:
		s.failOperand(action, b, from[1])
	default:
		s.failOperand(action, a, from[0])
	}
	return First(s.Call(handler, a, b))
}

func (s *State) rawEqual(a, b Value) bool {
	x, _ := a.(string)
	y, _ := b.(string)
	s.Step(min(len(x), len(y)) / bytesPerStep)
	return a == b
}

func (s *State) equal(a, b Value) bool {
	if _, isTable := a.(*Table); !isTable || a == b {
		return s.rawEqual(a, b)
	}
	result, _ := s.callComparison("__eq", a, b)
	return result
}

// less returns a < b, or a <= b if orEqual is true.
func (s *State) less(a, b Value, orEqual bool) bool {
	switch x := a.(type) {
	case float64:
		if y, ok := b.(float64); ok {
			return x < y || (orEqual && x == y)
		}
	case string:
		if y, ok := b.(string); ok {
			s.Step(min(len(x), len(y)) / bytesPerStep)
			return x < y || (orEqual && x == y)
		}
	}
	if TypeName(a) != TypeName(b) {
		s.fail("attempt to compare %s with %s", TypeName(a), TypeName(b))
	}
	if orEqual {
		if result, ok := s.callComparison("__le", a, b); ok {
			return result
		}
		a, b = b, a // a <= b is the opposite of b < a
	}
	result, ok := s.callComparison("__lt", a, b)
	if !ok {
		s.fail("attempt to compare two %s values", TypeName(a))
	}
	return result != orEqual
}

// callComparison calls the named comparison metamethod, but only if it is the same function for both operands.
func (s *State) callComparison(name string, a, b Value) (result, ok bool) {
	handler := s.metamethod(a, name)
	if handler == nil || handler != s.metamethod(b, name) {
		return false, false
	}
	return IsTrue(First(s.Call(handler, a, b))), true
}

func (s *State) length(v Value, from origin) Value {
	switch v := v.(type) {
	case string:
		return float64(len(v))
	case *Table:
		return float64(v.Len())
	}
	s.failOperand("get length of", v, from)
	return nil
}
