package dispatch

import (
	"context"

	"github.com/redis/go-redis/v9"
)

// A List holds commands or transactions that the caller has built. It checks each entry once, before anything is sent, and
// keeps what it has found out for all rounds and retries of the call.
type List interface {
	// Set checks entry i, which is one command, or the commands between MULTI and EXEC. The list keeps the slice. The error
	// says why the entry cannot be sent.
	Set(ctx context.Context, i int, cmds []redis.Cmder) (Entry, error)
	// Send runs some entries as one round, and calls no hooks. It returns the error of each, or nil if none has failed.
	// redis.Nil is no failure. Calls for different entries may run at the same time.
	Send(ctx context.Context, round Selection) []error
}

// An Entry says how a command or a transaction is routed.
type Entry struct {
	Slot  int16 // of all keys, or command.AnySlot
	Flags Flags
	Size  int32 // see command.Size
}

// A Selection names some entries of a List, in the order in which they are sent.
type Selection interface {
	// Len returns their number, which is at least 1.
	Len() int
	// Entry returns the position of the nth one, and the result of List.Set. The batch may have chosen a slot for an entry
	// without keys, or removed the flag FromReplica.
	Entry(n int) (i int, e Entry)
}
