package decode

import (
	"maps"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/cache"
)

// Hit is like Reply, for the reply that a view has found in the cache.
//
// The hits of HGETALL and HMGET get a map or a slice of their own, but share its strings. That is safe because their commands have no
// method Bytes, unlike StringCmd, and their method Scan passes copies to the user's decoders.
func (d *Decoder) Hit(cmd redis.Cmder, view *cache.View) error {
	switch cmd := cmd.(type) {
	case *redis.MapStringStringCmd:
		if fields, ok := cloneDecoded(view, decodeStringMap, maps.Clone, sizeOfMap); ok {
			cmd.SetVal(fields)
			cmd.SetErr(nil)
			return nil
		}
	case *redis.SliceCmd:
		if vals, ok := cloneDecoded(view, decodeSlice, slices.Clone, sizeOfSlice); ok {
			cmd.SetVal(vals)
			cmd.SetErr(nil)
			return nil
		}
	}
	share := view.SharesValues()
	return d.reply(cmd, view.Reply(), share, share)
}

// cloneDecoded returns the decoded reply of a hit, which belongs to the caller. It leaves a clone in the cache for later hits.
func cloneDecoded[T any](view *cache.View, decode func(raw []byte, share bool) (T, bool), clone func(T) T, sizeOf func(T) int64) (T, bool) {
	if kept, ok := view.Decoded().(T); ok {
		return clone(kept), true
	}
	value, ok := decode(view.Reply(), view.SharesValues())
	if !ok {
		return value, false
	}
	size := sizeOf(value)
	if !view.SharesValues() {
		size += sizeOfCopies(view.Reply())
	}
	if view.HasRoomFor(size) {
		view.KeepDecoded(clone(value), size)
	}
	return value, true
}

// The following functions return upper bounds in bytes. The allocator rounds a size up by less than 16 bytes or a quarter.

// sizeOfMap counts 40 bytes for a slot, and a map that is only 7/16 full. Each pair has two strings that can be rounded up.
func sizeOfMap(fields map[string]string) int64 { return 448 + (92+2*16)*int64(len(fields)) }

// sizeOfSlice counts an interface, the header of its string, and the rounding of that string.
func sizeOfSlice(vals []any) int64 { return 64 + (20+16+16)*int64(len(vals)) }

func sizeOfCopies(reply []byte) int64 { return int64(len(reply)) * 5 / 4 }
