package lua

import "math"

func (s *State) openMath() {
	functions := map[string]Native{
		"frexp":      func(c Call) []Value { f, e := math.Frexp(c.Number(1)); return Values(f, float64(e)) },
		"ldexp":      func(c Call) []Value { return Values(math.Ldexp(c.Number(1), c.Int(2))) },
		"max":        func(c Call) []Value { return extreme(c, 1) },
		"min":        func(c Call) []Value { return extreme(c, -1) },
		"modf":       mathModf,
		"random":     mathRandom,
		"randomseed": func(c Call) []Value { c.random = uint64(uint32(Truncate(c.Number(1))))<<16 | 0x330e; return nil },
	}
	for name, f := range map[string]func(float64) float64{
		"abs": math.Abs, "acos": math.Acos, "asin": math.Asin, "atan": math.Atan, "ceil": math.Ceil,
		"cos": math.Cos, "cosh": math.Cosh, "exp": math.Exp, "floor": math.Floor, "log": math.Log,
		"log10": log10, "sin": math.Sin, "sinh": math.Sinh, "sqrt": math.Sqrt, "tan": math.Tan, "tanh": math.Tanh,
		"deg": func(x float64) float64 { return x / (math.Pi / 180) },
		"rad": func(x float64) float64 { return x * (math.Pi / 180) },
	} {
		functions[name] = func(c Call) []Value { return Values(f(c.Number(1))) }
	}
	for name, f := range map[string]func(x, y float64) float64{"atan2": math.Atan2, "fmod": math.Mod, "mod": math.Mod, "pow": math.Pow} {
		functions[name] = func(c Call) []Value { return Values(f(c.Number(1), c.Number(2))) }
	}
	library := s.NewLibrary(functions)
	library.Set("pi", math.Pi)
	library.Set("huge", math.Inf(1))
	s.Globals.Set("math", library)
}

// log10 returns the decimal logarithm of x. As in C, the result is exact for powers of ten. Scripts rely on that
// when they count digits with math.log10.
func log10(x float64) float64 {
	result := math.Log10(x)
	if whole := math.Round(result); IsFinite(whole) && math.Pow10(int(whole)) == x {
		return whole
	}
	return result
}

func mathModf(c Call) []Value {
	whole, fraction := math.Modf(c.Number(1))
	if math.IsInf(whole, 0) {
		fraction = math.Copysign(0, whole)
	}
	return Values(whole, fraction)
}

// extreme returns the largest argument if sign is 1, and the smallest if sign is -1.
func extreme(c Call, sign float64) []Value {
	best := c.Number(1)
	for i := 2; i <= len(c.Args); i++ {
		if x := c.Number(i); sign*x > sign*best {
			best = x
		}
	}
	return Values(best)
}

// mathRandom uses the generator lrand48 of POSIX. So a seed gives the same numbers as in Redis.
func mathRandom(c Call) []Value {
	c.random = (c.random*0x5deece66d + 0xb) & (1<<48 - 1)
	fraction := float64(c.random>>17%math.MaxInt32) / math.MaxInt32
	bound := func(i int) float64 { return float64(int32(Truncate(c.Number(i)))) }
	low := 1.0
	switch len(c.Args) {
	case 0:
		return Values(fraction)
	case 1:
	case 2:
		low = bound(1)
	default:
		c.Fail("wrong number of arguments")
	}
	high := bound(len(c.Args))
	c.Require(low <= high, len(c.Args), "interval is empty")
	return Values(math.Floor(fraction*(high-low+1)) + low)
}
