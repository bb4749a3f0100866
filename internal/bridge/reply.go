package bridge

import (
	"context"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// newCommand returns a *redis.RawCmd if the node's reply can pass unchanged, and otherwise a *redis.Cmd, whose value is
// encoded again. All its arguments are strings. It shares those that equal the previous command's, such as the name.
func newCommand(ctx context.Context, words [][]byte, previous []any) redis.Cmder {
	args := make([]any, len(words))
	for i, word := range words {
		if i < len(previous) && previous[i].(string) == string(word) {
			args[i] = previous[i]
		} else {
			args[i] = string(word)
		}
	}
	switch info, ok := command.LookupArgs(args); {
	case ok && passesUnchanged(info, args):
		return redis.NewRawCmd(ctx, args...)
	case ok && info.Name == "cluster|slot-stats": // the router merges the replies only for this type
		return redis.NewClusterSlotStatsCmd(ctx, args...)
	}
	return redis.NewCmd(ctx, args...)
}

// passesUnchanged is true for the reads of one key, because the router need not look into their replies. Scans are the
// exception: the router replaces their cursors.
func passesUnchanged(info *command.Info, args []any) bool {
	if info.Name == "xread" || info.Name == "xreadgroup" {
		return true // a decoded RESP3 map would lose the order of the streams
	}
	if info.Flags&(command.ReadOnly|command.Opaque) != command.ReadOnly || strings.HasSuffix(info.Name, "scan") {
		return false
	}
	keys, _ := info.AppendKeys(make([]int, 0, 2), args)
	return len(keys) == 1
}

// reply appends the result of a command from newCommand.
func (s *session) reply(cmd redis.Cmder) {
	if err := cmd.Err(); err != nil && err != redis.Nil {
		s.fail(err)
		return
	}
	switch cmd := cmd.(type) {
	case *redis.RawCmd:
		s.replyRaw(cmd.Val())
	case *redis.ClusterSlotStatsCmd:
		s.out = resp.AppendArray(s.out, len(cmd.Val()))
		for _, v := range cmd.Val() {
			metrics := map[any]any{"memory-bytes": v.MemoryBytes, "cpu-usec": v.CPUUsec, "network-bytes-in": v.NetworkBytesIn, "network-bytes-out": v.NetworkBytesOut}
			maps.DeleteFunc(metrics, func(_, n any) bool { return n == int64(0) }) // the server may not have counted it
			metrics["key-count"] = v.KeyCount
			s.replyValue([]any{v.Slot, metrics})
		}
	case *redis.Cmd:
		if text, _ := cmd.Val().(string); text == "OK" || text == "PONG" {
			s.out = resp.AppendSimple(s.out, text) // go-redis has dropped the type, but programs with redigo compare it
		} else {
			s.replyValue(cmd.Val())
		}
	}
}

func (s *session) replyRaw(raw []byte) {
	switch {
	case len(raw) == 0: // a hook has answered without a value
		s.replyValue(nil)
	case resp.Kind(raw[0]) == resp.Error:
		s.replyError(strings.TrimSuffix(string(raw[1:]), "\r\n"))
	case len(s.out) == 0 && len(raw) > keptBytes: // saves a copy; the connection does not reuse a buffer of this size
		s.out = slices.Clip(raw)
	default:
		s.out = append(s.out, raw...)
	}
}

// replyValue encodes a value that go-redis has decoded.
func (s *session) replyValue(v any) {
	switch v := v.(type) {
	case nil:
		s.out = s.spoken.AppendNull(s.out)
	case string:
		s.out = resp.AppendBulk(s.out, v)
	case int64:
		s.out = resp.AppendInt(s.out, v)
	case float64:
		s.out = s.spoken.AppendDouble(s.out, v)
	case bool:
		s.out = s.spoken.AppendBool(s.out, v)
	case *big.Int:
		s.out = s.spoken.AppendBigNumber(s.out, v.String())
	case []any:
		s.out = resp.AppendArray(s.out, len(v))
		for _, element := range v {
			s.replyValue(element)
		}
	case map[any]any:
		s.out = s.spoken.AppendMap(s.out, len(v))
		for key, element := range v {
			s.replyValue(key)
			s.replyValue(element)
		}
	case error:
		s.replyError(v.Error())
	default:
		s.replyError(fmt.Sprintf("ERR a hook has set a value of type %T, which no reply has", v))
	}
}

func (s *session) replyOK() { s.out = append(s.out, resp.OK...) }
