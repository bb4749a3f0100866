package compose

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
)

// This file makes one reply from the replies of several nodes to the same command. For example, it adds the
// replies to DBSIZE, and joins the replies to KEYS. The response policy of the command selects the rule.

// errCannotCombine means that the type of a command cannot hold the combined reply.
var errCannotCombine = errors.New("the replies of several masters cannot be combined")

// CanCombine reports whether the type of cmd can hold the combined reply. It may overwrite the value of cmd.
func CanCombine(cmd redis.Cmder, policy command.ResponsePolicy) bool {
	return combineReplies(cmd, nil, policy) == nil
}

// combineReplies combines the replies in parts and stores the result in cmd. Each part is a clone of cmd that has succeeded
// on one node.
func combineReplies(cmd redis.Cmder, parts []redis.Cmder, policy command.ResponsePolicy) error {
	if stats, ok := cmd.(*redis.ClusterSlotStatsCmd); ok {
		slotStats(stats, parts)
		return nil
	}
	switch policy {
	case command.AllSucceeded, command.OneSucceeded:
		return useFirst(cmd, parts)
	case command.AggSum:
		return addNumbers(cmd, parts)
	case command.AggLogicalAnd:
		return logicalAnd(cmd, parts)
	case command.AggMin, command.AggMax:
		return useExtreme(cmd, parts, policy)
	case command.AggLogicalOr:
		return mergeNames(cmd, parts)
	case command.AllEqual:
		return useCommon(cmd, parts)
	case command.ResponseNone:
		return joinLists(cmd, parts)
	default:
		return errCannotCombine
	}
}

// useFirst stores the reply of the first part in cmd, and ignores the other parts.
func useFirst(cmd redis.Cmder, parts []redis.Cmder) error {
	parts = parts[:min(1, len(parts))]
	switch cmd := cmd.(type) {
	case *redis.StatusCmd:
		each(parts, func(part *redis.StatusCmd) { cmd.SetVal(part.Val()) })
	case *redis.StringCmd:
		each(parts, func(part *redis.StringCmd) { cmd.SetVal(part.Val()) })
	case *redis.BoolCmd:
		each(parts, func(part *redis.BoolCmd) { cmd.SetVal(part.Val()) })
	case *redis.Cmd:
		each(parts, func(part *redis.Cmd) { cmd.SetVal(part.Val()) })
	default:
		return errCannotCombine
	}
	return nil
}

func addNumbers(cmd redis.Cmder, parts []redis.Cmder) error {
	var sum int64
	switch cmd := cmd.(type) {
	case *redis.IntCmd:
		each(parts, func(part *redis.IntCmd) { sum += part.Val() })
		cmd.SetVal(sum)
	case *redis.StatusCmd:
		// Status replies, such as that of CLIENT KILL, are not numbers and cannot be added up. The only exception is
		// LATENCY RESET: its reply is an integer, but go-redis stores it in a StatusCmd.
		if cmd.Name() != "latency" {
			return errCannotCombine
		}
		each(parts, func(part *redis.StatusCmd) { n, _ := strconv.ParseInt(part.Val(), 10, 64); sum += n })
		cmd.SetVal(strconv.FormatInt(sum, 10))
	case *redis.MapStringIntCmd:
		sums := map[string]int64{}
		each(parts, func(part *redis.MapStringIntCmd) {
			for name, n := range part.Val() {
				sums[name] += n
			}
		})
		cmd.SetVal(sums)
	case *redis.Cmd:
		return addUntyped(cmd, parts)
	default:
		return errCannotCombine
	}
	return nil
}

// addUntyped adds up the replies of several nodes. A reply is either a number or, for PUBSUB NUMSUB, a list of names
// and counts. Lists are added position by position, because every node lists the names in the order of the arguments.
func addUntyped(cmd *redis.Cmd, parts []redis.Cmder) error {
	var sum int64
	var sums []any
	each(parts, func(part *redis.Cmd) {
		switch reply := part.Val().(type) {
		case int64:
			sum += reply
		case []any:
			if sums == nil {
				sums = append([]any{}, reply...)
				return
			}
			for i := 1; i < min(len(sums), len(reply)); i += 2 {
				before, _ := sums[i].(int64)
				n, _ := reply[i].(int64)
				sums[i] = before + n
			}
		}
	})
	cmd.SetVal(sum)
	if sums != nil {
		cmd.SetVal(sums)
	}
	return nil
}

func useExtreme(cmd redis.Cmder, parts []redis.Cmder, policy command.ResponsePolicy) error {
	var values []int64
	add := func(n int64) { values = append(values, n) }
	var set func(n int64)
	switch cmd := cmd.(type) {
	case *redis.IntCmd:
		each(parts, func(part *redis.IntCmd) { add(part.Val()) })
		set = cmd.SetVal
	case *redis.Cmd:
		each(parts, func(part *redis.Cmd) { n, _ := part.Val().(int64); add(n) })
		set = func(n int64) { cmd.SetVal(n) }
	default:
		return errCannotCombine
	}
	switch {
	case len(values) == 0:
	case policy == command.AggMin:
		set(slices.Min(values))
	default:
		set(slices.Max(values))
	}
	return nil
}

// mergeNames merges lists of names, without duplicates.
func mergeNames(cmd redis.Cmder, parts []redis.Cmder) error {
	if err := joinLists(cmd, parts); err != nil {
		return err
	}
	switch cmd := cmd.(type) {
	case *redis.StringSliceCmd:
		cmd.SetVal(distinct(cmd.Val()))
	case *redis.Cmd:
		if list, ok := cmd.Val().([]any); ok {
			cmd.SetVal(distinct(list))
		}
	}
	return nil
}

// distinct removes duplicates from a list of strings.
func distinct[T any](list []T) []T {
	seen := make(map[any]bool, len(list))
	return slices.DeleteFunc(list, func(v T) bool {
		before := seen[v]
		seen[v] = true
		return before
	})
}

func logicalAnd(cmd redis.Cmder, parts []redis.Cmder) error {
	switch cmd := cmd.(type) {
	case *redis.BoolSliceCmd:
		var all []bool
		each(parts, func(part *redis.BoolSliceCmd) {
			if all == nil {
				all = append(all, part.Val()...)
			}
			for i, b := range part.Val()[:min(len(all), len(part.Val()))] {
				all[i] = all[i] && b
			}
		})
		cmd.SetVal(all)
	case *redis.Cmd:
		var all []any
		each(parts, func(part *redis.Cmd) {
			list, _ := part.Val().([]any)
			if all == nil {
				all = append(all, list...)
			}
			for i, v := range list[:min(len(all), len(list))] {
				if v == int64(0) {
					all[i] = v
				}
			}
		})
		cmd.SetVal(all)
	default:
		return errCannotCombine
	}
	return nil
}

func joinLists(cmd redis.Cmder, parts []redis.Cmder) error {
	switch cmd := cmd.(type) {
	case *redis.StringSliceCmd:
		all := []string{}
		each(parts, func(part *redis.StringSliceCmd) { all = append(all, part.Val()...) })
		cmd.SetVal(all)
	case *redis.StringCmd:
		var all strings.Builder
		each(parts, func(part *redis.StringCmd) { all.WriteString(part.Val()) })
		cmd.SetVal(all.String())
	case *redis.StatusCmd:
		return useFirst(cmd, parts)
	case *redis.SlowLogCmd:
		all := []redis.SlowLog{}
		each(parts, func(part *redis.SlowLogCmd) { all = append(all, part.Val()...) })
		slices.SortStableFunc(all, func(a, b redis.SlowLog) int { return b.Time.Compare(a.Time) })
		cmd.SetVal(all)
	case *redis.LatencyCmd:
		all := []redis.Latency{}
		each(parts, func(part *redis.LatencyCmd) { all = append(all, part.Val()...) })
		cmd.SetVal(all)
	case *redis.ACLLogCmd:
		all := []*redis.ACLLogEntry{}
		each(parts, func(part *redis.ACLLogCmd) { all = append(all, part.Val()...) })
		cmd.SetVal(all)
	case *redis.Cmd:
		return joinUntyped(cmd, parts)
	default:
		return errCannotCombine
	}
	return nil
}

// joinUntyped joins the replies of several nodes if they are lists or texts. If all nodes reply OK, the result is one
// OK.
func joinUntyped(cmd *redis.Cmd, parts []redis.Cmder) error {
	all, text, isText := []any{}, "", false
	each(parts, func(part *redis.Cmd) {
		switch reply := part.Val().(type) {
		case []any:
			all = append(all, reply...)
		case string:
			isText = true
			// Concatenate the texts, for example for CLIENT LIST. But if all nodes send the same text, such as "OK"
			// for ACL LOG RESET, keep only one copy.
			if text != reply {
				text += reply
			}
		}
	})
	cmd.SetVal(all)
	if isText {
		cmd.SetVal(text)
	}
	return nil
}

// each calls f with each part. The parts are clones of one command, so they all have the type C.
func each[C redis.Cmder](parts []redis.Cmder, f func(part C)) {
	for _, part := range parts {
		f(part.(C))
	}
}
