package command

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
)

// AnySlot is the slot of a command without keys.
const AnySlot = -1

// SlotOf returns the slot of a command's keys. If the command takes a slot number instead, SlotOf returns that number.
// With no keys and no slot number, it returns AnySlot.
//
// If the keys are in different slots, the error is ErrCrossSlot and names the positions of two of them.
func SlotOf(info *Info, args []any, keys []int) (int, error) {
	if info.SlotArg > 0 {
		return slotArg(info, args)
	}
	if len(keys) == 0 {
		return cursorSlot(info, args)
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
			return 0, &crossSlotError{keys[0], k, slot, other}
		}
	}
	return int(slot), nil
}

// cursorSlot returns the slot for a command without keys. That is AnySlot, except for a command that creates or uses a
// cursor of a search index. A cursor exists only at the node that has created it, so all these commands go to the master
// of the index name's slot.
func cursorSlot(info *Info, args []any) (int, error) {
	index := 0
	switch info.Name {
	case "ft.aggregate", "ft.hybrid":
		if slices.ContainsFunc(args[min(2, len(args)):], func(arg any) bool { return strings.EqualFold(Text(arg), "withcursor") }) {
			index = 1
		}
	case "ft.cursor|del", "ft.cursor|profile", "ft.cursor|read":
		index = 2
	}
	if index == 0 {
		return AnySlot, nil
	}
	slot, err := KeySlot(args[index])
	return int(slot), err
}

// A crossSlotError names two arguments in different slots. It shows no key, because a key can be a secret.
// Its text is built only on demand, because most such commands are
// split by slot, and nobody sees the error.
type crossSlotError struct {
	key, other      int // positions among the arguments
	slot, otherSlot uint16
}

func (e *crossSlotError) Error() string {
	return fmt.Sprintf("%v: argument %d is in slot %d, argument %d in slot %d: %s",
		redis.ErrCrossSlot, e.key, e.slot, e.other, e.otherSlot, CrossSlotRemedy)
}

// CrossSlotRemedy ends the text of an ErrCrossSlot.
const CrossSlotRemedy = "give the keys a common hash tag, as in {user:1}:name, or use separate commands in a Pipeline, which is not atomic"

func (e *crossSlotError) Unwrap() error { return redis.ErrCrossSlot }

// KeySlot returns the slot of a key. A key that is not a string is first encoded in the way it will be sent.
func KeySlot(arg any) (uint16, error) {
	switch key := arg.(type) {
	case string:
		return hashtag.Slot(key), nil
	case []byte:
		return hashtag.SlotBytes(key), nil
	}
	key, err := ArgText(arg)
	if err != nil {
		return 0, err
	}
	return hashtag.Slot(key), nil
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
