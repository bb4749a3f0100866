package command

import (
	"bytes"
	"encoding"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// The client calls MarshalBinary once for each argument of a call.
//
// The router looks at the arguments several times: to check them, to find the keys, and to send each attempt. It cannot
// store the results in the command, whose arguments belong to the caller, and may be in use by other goroutines. So it
// works with a marshaled command, which differs from the command only in its method Args.
//
// Only batch.Do with hooks marshals twice: it checks all commands first, and a hook may then change them.

// A marshaledCmd is a command with other arguments. Its results go to the original.
type marshaledCmd struct {
	redis.Cmder
	args []any
}

func (s *marshaledCmd) Args() []any { return s.args }

// Original returns the command that cmd stands for, or else cmd. Only the original has the type that the caller chose.
func Original(cmd redis.Cmder) redis.Cmder {
	if s, ok := cmd.(*marshaledCmd); ok {
		return s.Cmder
	}
	return cmd
}

// IsMarshaled reports whether cmd is a marshaled command.
func IsMarshaled(cmd redis.Cmder) bool {
	_, ok := cmd.(*marshaledCmd)
	return ok
}

// Omit returns a marshaled command that has only the name of cmd, if an argument would marshal itself. Otherwise it returns cmd.
func Omit(cmd redis.Cmder) redis.Cmder {
	if args := cmd.Args(); slices.ContainsFunc(args, marshals) {
		return &marshaledCmd{cmd, args[:1]}
	}
	return cmd
}

// marshals reports whether arg is sent as the result of its MarshalBinary.
func marshals(arg any) bool {
	switch arg.(type) {
	case string, *string, []byte, int, int64, float64, time.Time, *time.Time: // a time has the method, but is sent as text
		return false
	}
	_, ok := arg.(encoding.BinaryMarshaler)
	return ok
}

// A failure takes the place of an argument that has returned an error. The check of the arguments then reports it.
type failure struct{ err error }

func (f failure) MarshalBinary() ([]byte, error) { return nil, f.err }

func needsMarshaling(cmd redis.Cmder) bool {
	for _, arg := range cmd.Args() {
		if _, isText := arg.(string); !isText && marshals(arg) {
			return !IsMarshaled(cmd)
		}
	}
	return false
}

// Marshal returns a wrapper of cmd whose arguments have marshaled themselves. If there is nothing to marshal, it returns cmd.
func Marshal(cmd redis.Cmder) redis.Cmder {
	if !needsMarshaling(cmd) {
		return cmd
	}
	return &marshaledCmd{cmd, marshal(slices.Clone(cmd.Args()), bytes.Clone)}
}

// MarshalAll returns the result of Marshal for each command. It does not change cmds.
func MarshalAll(cmds []redis.Cmder) []redis.Cmder { return replaceMarshaling(cmds, Marshal) }

func replaceMarshaling(cmds []redis.Cmder, marshal func(redis.Cmder) redis.Cmder) []redis.Cmder {
	cloned := false
	for i, cmd := range cmds {
		if !needsMarshaling(cmd) {
			continue
		}
		if !cloned {
			cmds, cloned = slices.Clone(cmds), true
		}
		cmds[i] = marshal(cmd)
	}
	return cmds
}

// A MarshalMemory holds the marshaled commands of one call, until Release. The zero value is ready for use.
type MarshalMemory struct{ block *block }

type block struct {
	cmds  []marshaledCmd
	args  []any
	bytes []byte
	used  int // including the bytes in buffers that were outgrown
}

var idleBlocks = sync.Pool{New: func() any { return new(block) }}

// Cmd is like Marshal, but allocates little, unless m is nil.
func (m *MarshalMemory) Cmd(cmd redis.Cmder) redis.Cmder {
	if m == nil {
		return Marshal(cmd)
	}
	if !needsMarshaling(cmd) {
		return cmd
	}
	if m.block == nil {
		m.block = idleBlocks.Get().(*block)
	}
	b, from := m.block, len(m.block.args)
	b.args = append(b.args, cmd.Args()...)
	b.cmds = append(b.cmds, marshaledCmd{cmd, marshal(slices.Clip(b.args[from:]), b.keep)})
	return &b.cmds[len(b.cmds)-1]
}

// Cmds returns the result of Cmd for each command. It does not change cmds.
func (m *MarshalMemory) Cmds(cmds []redis.Cmder) []redis.Cmder { return replaceMarshaling(cmds, m.Cmd) }

// marshal replaces the arguments that marshal themselves. Each result is copied, because go-redis uses it at once: so
// programs get away with a MarshalBinary that reuses its buffer.
func marshal(args []any, keep func([]byte) []byte) []any {
	for i, arg := range args {
		if !marshals(arg) {
			continue
		}
		if text, err := arg.(encoding.BinaryMarshaler).MarshalBinary(); err != nil {
			args[i] = failure{err}
		} else {
			args[i] = keep(text)
		}
	}
	return args
}

// keep returns a copy of text.
func (b *block) keep(text []byte) []byte {
	b.used += len(text)
	if len(text) > cap(b.bytes)-len(b.bytes) {
		b.bytes = make([]byte, 0, b.used+b.used/8) // so that the next call of this size needs at most one more buffer
	}
	from := len(b.bytes)
	b.bytes = append(b.bytes, text...)
	return slices.Clip(b.bytes[from:])
}

// A block above these sizes is kept only while calls fill a quarter of it, so that small calls keep no large one alive.
const keptBytes, keptArgs = 64 << 10, 1 << 10

// Release ends the use of the marshaled commands, and of their arguments.
func (m *MarshalMemory) Release() {
	if m.block != nil {
		m.block.release()
		m.block = nil
	}
}

func (b *block) release() {
	if cap(b.bytes) > max(keptBytes, 4*b.used) || cap(b.args) > max(keptArgs, 4*len(b.args)) {
		return
	}
	clear(b.cmds)
	clear(b.args)
	*b = block{cmds: b.cmds[:0], args: b.args[:0], bytes: b.bytes[:0]}
	idleBlocks.Put(b)
}

// Size returns about how many bytes the arguments of cmds have, at most math.MaxInt32. The commands must be marshaled.
func Size(cmds ...redis.Cmder) int32 {
	const ofNumber = 8
	size := 0
	for _, cmd := range cmds {
		for _, arg := range cmd.Args() {
			if text, ok := arg.(string); ok { // cheaper than the switch
				size += len(text)
				continue
			}
			switch arg := arg.(type) {
			case []byte:
				size += len(arg)
			case *string:
				size += len(Text(arg))
			default:
				size += ofNumber
			}
		}
	}
	return int32(min(size, math.MaxInt32))
}
