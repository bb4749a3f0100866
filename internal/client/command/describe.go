package command

import (
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// describe builds an Info from a COMMAND INFO reply, for a command that is not in the table. The client cannot know
// what such a command does. So the Info always has the flag Opaque, and never the flag Shared.
//
// describe returns false for an empty reply, which means that the server does not know the command or has refused the
// query.
func describe(name string, reply []any) (c *Info, known bool) {
	c = &Info{Name: name, Flags: Opaque}
	defer c.asUnknown()
	var entry []any
	if len(reply) == 1 {
		entry, _ = reply[0].([]any)
	}
	if len(entry) < 6 {
		// Guess that the first argument is the key, as it is for most commands. If the guess sends the command to the
		// wrong node, that node redirects it with MOVED.
		c.find = firstArgument
		if strings.Contains(name, "|") {
			c.find = argumentOfSubcommand
		}
		return c, false
	}
	movable := false
	for _, f := range listAt(entry, flagsAt) {
		switch f {
		case "readonly":
			c.Flags |= ReadOnly
		case "write":
			c.Flags |= Write
		case "blocking":
			c.Flags |= Blocking
		case "movablekeys":
			movable = true
		}
	}
	switch first, _ := entry[3].(int64); {
	case first > 0:
		// One key is enough to compute the slot. The node checks the other keys.
		last, _ := entry[4].(int64)
		c.Key, c.hidesKeys = int(first), last != first || movable
		c.Arity = -1 - int(first)
	case movable:
		// If the specifications do not lead to a key, any node gets the command, and redirects it with MOVED.
		for _, spec := range listAt(entry, keySpecsAt) {
			if s, ok := parseKeySpec(spec); ok {
				c.specs = append(c.specs, s)
			}
		}
	case concernsOneNode(name, entry):
		c.Flags |= Keyless | NodeLocal
	default:
		c.Flags |= AnyNode
	}
	for _, sub := range listAt(entry, subcommandsAt) {
		c.addSubcommand(sub)
	}
	return c, true
}

// These constants are the positions of the lists within one entry of the reply to COMMAND INFO.
const (
	flagsAt       = 2
	tipsAt        = 7
	keySpecsAt    = 8
	subcommandsAt = 9
)

// listAt returns the list at entry[at], or nil if the server is too old to send that list.
func listAt(entry []any, at int) (list []any) {
	if at < len(entry) {
		list, _ = entry[at].([]any)
	}
	return list
}

// parseKeySpec converts one key specification in a reply to COMMAND INFO. It returns false for the type "unknown", and for
// numbers that make no sense.
func parseKeySpec(spec any) (s keySpec, ok bool) {
	begin, find := resp.Field(spec, "begin_search"), resp.Field(spec, "find_keys")
	number := func(of any, name string) int {
		n, _ := resp.Field(resp.Field(of, "spec"), name).(int64)
		return int(int16(n))
	}
	switch resp.Field(begin, "type") {
	case "index":
		s.from = max(0, number(begin, "index"))
	case "keyword":
		s.from = number(begin, "startfrom")
		s.keyword, _ = resp.Field(resp.Field(begin, "spec"), "keyword").(string)
	}
	s.step = number(find, "keystep")
	switch resp.Field(find, "type") {
	case "range":
		s.last, s.limit = number(find, "lastkey"), number(find, "limit")
	case "keynum":
		s.counted, s.optional, s.count, s.first = true, true, number(find, "keynumidx"), number(find, "firstkey")
	}
	return s, (s.from > 0 || (s.from < 0 && s.keyword != "")) && s.step > 0 && s.count >= 0 && s.first >= 0 && s.limit >= 0
}

// concernsOneNode reports whether the result of a keyless command depends on which node runs it. This is true for:
//   - administrative commands
//   - commands whose command tips contain a request policy
//   - write commands, unless they belong to a module
//
// Modules, such as the search module, forward their writes to the other nodes. So any node can run such a write.
func concernsOneNode(name string, entry []any) bool {
	flags := listAt(entry, flagsAt)
	ofModule := slices.Contains(flags, "module") || strings.Contains(name, ".")
	hasPolicy := slices.ContainsFunc(listAt(entry, tipsAt), func(tip any) bool {
		text, _ := tip.(string)
		return strings.HasPrefix(text, "request_policy:")
	})
	return hasPolicy || managesNode(name) || slices.Contains(flags, "admin") || (slices.Contains(flags, "write") && !ofModule)
}

// managesNode reports whether name is a subcommand of a node management command, such as CONFIG or CLIENT.
func managesNode(name string) bool {
	switch container, _, _ := strings.Cut(name, "|"); container {
	case "acl", "backup", "client", "cluster", "commandlog", "config", "function", "hotkeys", "latency", "module", "script", "slowlog":
		return true
	}
	return false
}

// addSubcommand adds a subcommand from a COMMAND INFO reply to c. Each subcommand needs its own entry, because the
// server reports flags and key positions per subcommand.
func (c *Info) addSubcommand(sub any) {
	entry, _ := sub.([]any)
	if len(entry) == 0 {
		return
	}
	if c.subcommands == nil {
		c.subcommands = make(map[string]*Info)
	}
	name := strings.ToLower(Text(entry[0]))
	c.subcommands[name], _ = describe(name, []any{entry})
}

// forArgs returns the entry for the subcommand in args, or c if there is no such entry. c may be nil.
func (c *Info) forArgs(args []any) *Info {
	if c != nil && c.subcommands != nil && len(args) > 1 {
		if sub := c.subcommands[c.Name+"|"+strings.ToLower(Text(args[1]))]; sub != nil {
			return sub
		}
	}
	return c
}

// firstArgument treats the first argument as the key.
func firstArgument(_ *Info, dst []int, args []any) ([]int, error) {
	if len(args) > 1 {
		dst = append(dst, 1)
	}
	return dst, nil
}

// argumentOfSubcommand finds the key of commands such as OBJECT ENCODING, where the key follows the subcommand.
func argumentOfSubcommand(_ *Info, dst []int, args []any) ([]int, error) {
	if len(args) > 2 {
		dst = append(dst, 2)
	}
	return dst, nil
}
