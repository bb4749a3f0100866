package compose

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
)

var errDiffer = fmt.Errorf("%w: the replies of the nodes differ: use ForEachMaster, or the client that MasterForKey returns", command.ErrUnsupported)

// useCommon stores the nodes' common reply in cmd. It returns an error if their replies differ.
//
// FUNCTION LIST has the libraries of all masters, because one that has joined gets a library only when a call needs it.
func useCommon(cmd redis.Cmder, parts []redis.Cmder) error {
	var replies []any
	switch cmd := cmd.(type) {
	case *redis.MapStringStringCmd:
		each(parts, func(part *redis.MapStringStringCmd) { cmd.SetVal(part.Val()); replies = append(replies, part.Val()) })
	case *redis.FunctionListCmd:
		all := []redis.Library{}
		each(parts, func(part *redis.FunctionListCmd) { all = append(all, part.Val()...) })
		sortLibraries(all)
		all, err := oneOfEach(all, func(l redis.Library) (string, any) { return l.Name, l })
		cmd.SetVal(all)
		return err
	case *redis.Cmd:
		if cmd.Name() == "function" {
			all := []any{}
			each(parts, func(part *redis.Cmd) { list, _ := part.Val().([]any); all = append(all, list...) })
			all, err := oneOfEach(all, func(l any) (string, any) { return libraryName(l), unordered(l) })
			cmd.SetVal(all)
			return err
		}
		each(parts, func(part *redis.Cmd) { cmd.SetVal(part.Val()); replies = append(replies, unordered(part.Val())) })
	default:
		return errCannotCombine
	}
	for _, reply := range replies {
		if !reflect.DeepEqual(reply, replies[0]) {
			return errDiffer
		}
	}
	return nil
}

// oneOfEach keeps the first library of each name. It returns an error if two libraries with one name differ.
func oneOfEach[T any](libraries []T, describe func(T) (name string, content any)) (kept []T, err error) {
	seen := make(map[string]any)
	kept = slices.DeleteFunc(libraries, func(library T) bool {
		name, content := describe(library)
		first, again := seen[name]
		if !again {
			seen[name] = content
		} else if !reflect.DeepEqual(first, content) {
			err = fmt.Errorf("library %q: %w", name, errDiffer)
		}
		return again
	})
	return kept, err
}

// libraryName returns the name in an element of the untyped reply to FUNCTION LIST.
func libraryName(library any) string {
	switch fields := library.(type) {
	case map[any]any:
		return fmt.Sprint(fields["library_name"])
	case []any:
		if len(fields) > 1 && fields[0] == "library_name" {
			return fmt.Sprint(fields[1])
		}
	}
	return unordered(library)
}

// sortLibraries sorts the reply to FUNCTION LIST, because the order differs between nodes.
func sortLibraries(libraries []redis.Library) {
	slices.SortFunc(libraries, func(a, b redis.Library) int { return strings.Compare(a.Name, b.Name) })
	for _, l := range libraries {
		slices.SortFunc(l.Functions, func(a, b redis.Function) int { return strings.Compare(a.Name, b.Name) })
	}
}

// unordered converts a reply to text. Replies that differ only in the order of their elements give the same text.
// This is needed because each node lists settings, libraries and modules in the random order of its own hash
// tables.
func unordered(reply any) string {
	var items []string
	switch reply := reply.(type) {
	case map[any]any:
		for name, value := range reply {
			items = append(items, unordered(name)+":"+unordered(value))
		}
	case []any:
		for i := 0; i < len(reply); i++ {
			item := unordered(reply[i])
			// RESP2 sends a map as a list in which each value follows its name.
			if _, isName := reply[i].(string); isName && i+1 < len(reply) {
				i++
				item += ":" + unordered(reply[i])
			}
			items = append(items, item)
		}
	default:
		return fmt.Sprintf("%#v", reply)
	}
	slices.Sort(items)
	return "[" + strings.Join(items, ",") + "]"
}
