package command

import (
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/resp"
)

// AnySlot is the slot of a command without keys.
const AnySlot = -1

// SlotOf returns the slot of a command's keys. If the command takes a slot number instead, SlotOf returns that number.
// With no keys and no slot number, it returns AnySlot.
//
// If the keys are in different slots, the error is ErrCrossSlot and names two of the keys.
func SlotOf(info *Info, args []any, keys []int) (int, error) {
	if info.SlotArg > 0 {
		return slotArg(info, args)
	}
	if len(keys) == 0 {
		return AnySlot, nil
	}
	slot, err := KeySlot(args[keys[0]])
	if err != nil {
		return 0, err
	}
	for _, k := range keys[1:] {
		other, err := KeySlot(args[k])
		if err != nil {
			return 0, err
		}
		if other != slot {
			return 0, fmt.Errorf("%w: key %s is in slot %d, key %s in slot %d",
				redis.ErrCrossSlot, KeyName(args, keys), slot, KeyName(args, []int{k}), other)
		}
	}
	return int(slot), nil
}

// KeySlot returns the slot of a key. A key that is not a string is first encoded in the way it will be sent.
func KeySlot(arg any) (uint16, error) {
	switch key := arg.(type) {
	case string:
		return hashtag.Slot(key), nil
	case []byte:
		return hashtag.SlotBytes(key), nil
	}
	b, err := resp.AppendText(nil, arg)
	if err != nil {
		return 0, err
	}
	return hashtag.SlotBytes(b), nil
}

// slotArg returns the slot argument of a command such as CLUSTER COUNTKEYSINSLOT.
func slotArg(info *Info, args []any) (int, error) {
	if info.SlotArg >= len(args) {
		return AnySlot, nil // an argument is missing; the server replies with an error that says so
	}
	slot, ok := Int(args[info.SlotArg])
	if !ok || slot < 0 || slot >= hashtag.Slots {
		return 0, fmt.Errorf("%s: %.20q is no slot: want 0 to %d", info.Name, Text(args[info.SlotArg]), hashtag.Slots-1)
	}
	return slot, nil
}

// KeyName returns the first key in quotes for an error message. It shortens a long key.
func KeyName(args []any, keys []int) string {
	const most = 64
	if len(keys) == 0 {
		return "(none)"
	}
	key := Text(args[keys[0]])
	if len(key) > most {
		return fmt.Sprintf("%q... (%d bytes)", key[:most], len(key))
	}
	return fmt.Sprintf("%q", key)
}
