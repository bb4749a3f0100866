package lua

import (
	"fmt"
	"runtime"
	"runtime/metrics"
)

// StepsPerCheck is the number of steps between two calls of Limits.Check. A step is about the work
// of one simple statement.
const StepsPerCheck = 100_000

const (
	maxCalls       = 20_000 // nested calls, as in Lua
	maxNativeCalls = 200    // nested calls made from Go code; Lua has the same limit for C code
	// maxNesting limits the syntax nesting depth, summed over all active calls. It prevents an overflow of the Go
	// stack, which grows with each level of nested Lua syntax.
	maxNesting     = 300_000
	maxSyntaxDepth = 1000    // syntax nesting depth in one chunk
	maxCoroutines  = 1000    // coroutines that have started but not finished; each uses a goroutine
	maxSource      = 4 << 20 // source size in bytes; limited because the parser cannot be interrupted

	// MaxResults limits how many values a native (Go) function may put on the Lua stack. Real Lua has the same limit.
	MaxResults = 8000

	bytesPerStep  = 32  // copying or comparing this many bytes costs one step
	valueSize     = 32  // estimated bytes of a Value, including the data that the interface points to
	objectSize    = 128 // estimated bytes of an empty table, a function or a frame
	stackPerLevel = 256 // estimated bytes of Go stack for each level of syntax nesting
)

// Limits are the resource limits for one call of [State.Run].
type Limits struct {
	// Memory is the number of bytes that the code may hold. 0 means no limit.
	Memory int

	// Check, if not nil, is called regularly. If it returns an error, the run ends. Lua's pcall cannot catch this
	// error.
	Check func() error
}

// A budget tracks how many execution steps and how much memory the current run of a script has used.
type budget struct {
	Limits
	steps      int   // steps since the last call of Limits.Check
	allocated  int64 // estimated bytes allocated in this run, including garbage
	measuredAt int64 // value of `allocated` when the heap was last measured
	baseline   int64 // size of the heap at the first measurement
}

// Step records n steps of work. Any Go loop whose length depends on the script must call Step or Allocate.
// Otherwise the limits could not stop the loop.
func (s *State) Step(n int) {
	s.budget.steps += n
	if s.budget.steps >= StepsPerCheck {
		s.check()
	}
}

func (s *State) check() {
	s.budget.steps = 0
	if s.budget.Check == nil {
		return
	}
	if err := s.budget.Check(); err != nil {
		s.Abort(err)
	}
}

// Allocate accounts for n bytes, and aborts the run if they would exceed the memory limit. Call it before
// allocating the bytes.
func (s *State) Allocate(n int) {
	b := &s.budget
	b.allocated += int64(n)
	if b.Memory > 0 && b.allocated-b.measuredAt > int64(b.Memory/8) && b.exceeded(int64(n)) {
		s.Abort(fmt.Errorf("not enough memory: a script in clustertest may use %d MiB", b.Memory>>20))
	}
	s.Step(n / bytesPerStep)
}

// exceeded reports whether allocating n more bytes would exceed the memory limit. It returns true in two
// cases:
//   - n alone is above the limit.
//   - This run has allocated more than the limit in total, and the live heap of the process would also have grown by
//     more than the limit.
//
// The second case checks the heap because the total includes garbage. A check of the total alone could stop a script
// that holds little memory.
func (b *budget) exceeded(n int64) bool {
	limit := int64(b.Memory)
	if n > limit {
		return true
	}
	b.measuredAt = b.allocated
	if b.baseline == 0 {
		runtime.GC()
		b.baseline = heapSize()
	}
	if b.allocated <= limit || heapSize()+n-b.baseline <= limit {
		return false
	}
	runtime.GC()
	return heapSize()+n-b.baseline > limit
}

func heapSize() int64 {
	samples := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64() + samples[1].Value.Uint64())
}

// Append appends text to dst. It aborts the run if that would exceed the memory limit.
func (s *State) Append(dst []byte, text string) []byte {
	s.Allocate(len(text))
	s.Step(1)
	return append(dst, text...)
}
