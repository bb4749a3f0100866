package routing

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/client/decode"
)

// In XREAD, the ID "$" means the end of the stream at the moment when the command arrives. A retry with "$" would skip the entries that
// have been added since the first attempt. So a lookup of each such stream's last ID goes ahead of a blocking XREAD, in the same
// write, and a retry has that ID instead.

// lastEntryOf returns the command that looks up the end of a stream.
func lastEntryOf(ctx context.Context, stream any) *redis.XMessageSliceCmd {
	return redis.NewXMessageSliceCmd(ctx, "xrevrange", stream, "+", "-", "count", 1)
}

// lastID returns what "$" means, from the result of lastEntryOf.
func lastID(lookup *redis.XMessageSliceCmd) string {
	if last := lookup.Val(); len(last) > 0 {
		return last[0].ID
	}
	return "0"
}

// streamEnds is the state of a blocking XREAD with "$".
type streamEnds struct {
	xread   redis.Cmder // a copy of the command, with the IDs that are known
	lookups []endLookup // for the other IDs
}

type endLookup struct {
	cmd *redis.XMessageSliceCmd
	id  int // position of the "$" among the arguments
}

// newStreamEnds returns nil unless cmd is an XREAD with "$".
func newStreamEnds(cmd redis.Cmder, info *command.Info) *streamEnds {
	if info == nil || info.Name != "xread" {
		return nil
	}
	ctx, args := context.Background(), cmd.Args()
	var lookups []endLookup
	streams, _ := info.AppendKeys(nil, args) // the arguments were checked before the first attempt
	for _, at := range streams {
		if id := at + len(streams); id < len(args) && command.Text(args[id]) == "$" {
			lookups = append(lookups, endLookup{lastEntryOf(ctx, args[at]), id})
		}
	}
	if lookups == nil {
		return nil
	}
	return &streamEnds{redis.NewCmd(ctx, slices.Clone(args)...), lookups}
}

// endLookups returns the lookups that go ahead of op.
func (op *operation) endLookups() []endLookup {
	if op.retry == nil || op.retry.block.ends == nil {
		return nil
	}
	return op.retry.block.ends.lookups
}

// noteStreamEnds stores the results of the lookups after a failed attempt of op, whose own reply has the index `last`. If the server
// forbids them, op must not be sent again once it has waited.
func (e *exchange) noteStreamEnds(op *operation, last, answered int, decoder *decode.Decoder) {
	lookups, ends := op.endLookups(), op.retry.block.ends
	step := 1
	if _, asking := op.target(); asking {
		step = 2
	}
	hasWaited := !op.res.answered || op.res.fault == FaultUnblocked || time.Since(e.requestBatch.Timing().Began) >= longPollTimeout
	ends.lookups = nil
	for n, lookup := range lookups {
		reply := last - step*(len(lookups)-n)
		if reply >= answered {
			ends.lookups = append(ends.lookups, lookup)
			continue
		}
		err := decoder.Reply(lookup.cmd, e.requestBatch.Reply(reply), false)
		if err == nil {
			ends.xread.Args()[lookup.id] = lastID(lookup.cmd)
			continue
		}
		ends.lookups = append(ends.lookups, lookup)
		if hasWaited && isFinal(err) {
			op.res = unanswered(FaultRefused, fmt.Errorf("a retry with the ID $ could skip entries, because XREVRANGE has failed (%v): %w", err, op.res.err))
			return
		}
	}
}
