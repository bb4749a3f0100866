package compose

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A StreamsRead has the arguments of an XREAD or XREADGROUP whose streams are in several slots. The router polls them.
type StreamsRead struct {
	head     []any  // the arguments before the first stream, without BLOCK
	group    string // empty for XREAD
	consumer string
	streams  []any // the keys
	ids      []any // one for each stream; PollStreams replaces "$"
	fromEnd  bool  // the call waits for the entries after "$"
}

// NewStreamsRead parses a command. `keys` has the positions of its streams, and `blocks` says whether it has a valid BLOCK.
func NewStreamsRead(cmd redis.Cmder, keys []int, blocks bool) (*StreamsRead, error) {
	args := cmd.Args()
	first, afterLast := keys[0], keys[0]+len(keys)
	read := &StreamsRead{head: []any{args[0]}, streams: args[first:afterLast], ids: slices.Clone(args[afterLast:])}
	read.fromEnd = cmd.Name() == "xread" && blocks
	for options := args[1:first]; len(options) > 0; {
		name := strings.ToLower(command.Text(options[0]))
		n := streamOptionLength(name)
		if n == 0 || n > len(options) {
			return nil, fmt.Errorf("%w: with the option %.32q, all streams need the same hash tag", redis.ErrCrossSlot, name)
		}
		if name == "group" {
			read.group, read.consumer = command.Text(options[1]), command.Text(options[2])
		}
		if name != "block" || !blocks { // an invalid timeout stays, so that the server rejects it
			read.head = append(read.head, options[:n]...)
		}
		options = options[n:]
	}
	return read, nil
}

// streamOptionLength returns the number of arguments of an option, including its name. It returns 0 for an option that may
// concern the whole reply, as MAXCOUNT does.
func streamOptionLength(name string) int {
	switch name {
	case "noack", "streams":
		return 1
	case "block", "claim", "count":
		return 2
	case "group":
		return 3
	default:
		return 0
	}
}

// lacksID reports whether the client must first find out what "$" means for stream i. If each poll sent "$", it would begin
// at the new end of the stream, and never find an entry.
func (s *StreamsRead) lacksID(i int) bool { return s.fromEnd && command.Text(s.ids[i]) == "$" }

// PollStreams asks for each stream once, and returns the reply that one server would give. Each stream has a command of
// its own, so that a moving slot never answers TRYAGAIN.
func (c *Commands) PollStreams(ctx context.Context, s *StreamsRead) (reply []byte, err error) {
	parts := make([]redis.Cmder, len(s.streams))
	for i, stream := range s.streams {
		if s.lacksID(i) {
			parts[i] = LastEntryOf(ctx, stream)
		} else {
			parts[i] = redis.NewRawCmd(ctx, append(slices.Clip(s.head), stream, s.ids[i])...)
		}
	}
	if s.group == "" { // XREAD takes nothing, so its replies may be dropped
		ctx = withBudget(ctx)
	}
	_ = c.router.ProcessPipeline(ctx, parts) // each part has its own error
	var poll streamsPoll
	var refused []int
	lost := make(map[int]error)
	for i, part := range parts {
		if err := part.Err(); err != nil {
			if s.group == "" && errors.Is(err, resp.ErrReplyTooLarge) { // asking again would not help
				return nil, err
			}
			failure := c.router.Classify(err)
			poll.fail(err, failure)
			if part.Name() == "xreadgroup" && failure.Outcome == Unknown {
				lost[i] = err
			}
			continue
		}
		switch part := part.(type) {
		case *redis.XMessageSliceCmd:
			s.ids[i] = LastID(part)
		case *redis.RawCmd:
			if resp.IsError(part.Val()) {
				refused = append(refused, i)
			}
			if err := poll.add(part.Val()); err != nil {
				err = c.router.Fail(part.Name(), Unknown, err)
				poll.fail(err, c.router.Classify(err))
			}
		}
	}
	if poll.hasEntries {
		c.hiddenErrors.add(s, refused, lost)
	}
	return poll.result()
}

// LastEntryOf returns the command that looks up the end of a stream.
func LastEntryOf(ctx context.Context, stream any) *redis.XMessageSliceCmd {
	return redis.NewXMessageSliceCmd(ctx, "xrevrange", stream, "+", "-", "count", 1)
}

// LastID returns what "$" means, from the result of LastEntryOf.
func LastID(lookup *redis.XMessageSliceCmd) string {
	if last := lookup.Val(); len(last) > 0 {
		return last[0].ID
	}
	return "0"
}
