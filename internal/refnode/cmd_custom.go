package refnode

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A CustomCommand is a command that the user of a node adds or replaces. Package clustertest documents its fields.
type CustomCommand struct {
	Keys     int
	ReadOnly bool
	Run      func(args []string, call func(args ...any) (any, error)) (any, error)
}

// addCustomCommands extends the command table with Personality.Commands.
func (n *Node) addCustomCommands() (err error) {
	n.custom = map[string]CustomCommand{}
	for name, c := range n.cfg.Commands {
		id := strings.ToLower(strings.Join(strings.Fields(name), "|"))
		if _, twice := n.custom[id]; twice || c.Run == nil || c.Keys < 0 {
			return fmt.Errorf("command %q: it needs a name of its own, the function Run, and 0 or more Keys", name)
		}
		if n.commands, err = n.commands.With(id, c.Keys, c.ReadOnly); err != nil {
			return fmt.Errorf("command %q: %w", name, err)
		}
		n.custom[id] = c
	}
	return nil
}

// customCommand returns the function that replaces the command of a client. The commands of the node itself, of its
// master and of such a function have no user, and are never replaced.
func (r *request) customCommand() (c CustomCommand, ok bool) {
	c, ok = r.node.custom[r.spec.Name]
	return c, ok && r.session.user != nil
}

// startsWithCode matches a text that begins with a code, such as WRONGTYPE.
var startsWithCode = regexp.MustCompile(`^[A-Z]{2,} `)

func (r *request) runCustom(c CustomCommand) {
	args := make([]string, len(r.args)-1)
	for i := range args {
		args[i] = r.arg(i + 1)
	}
	start := len(r.out)
	reply, err := c.Run(args, r.callBuiltIn)
	if err == nil {
		err = r.replyValue(reply)
	}
	if err != nil {
		r.out = r.out[:start]
		r.failWith(err)
	}
}

func (r *request) failWith(err error) {
	if text := err.Error(); startsWithCode.MatchString(text) {
		r.fail(text)
	} else {
		r.fail("ERR " + text)
	}
}

// callBuiltIn runs a command for the function of a custom command. Its writes are replicated as those of a script are.
func (r *request) callBuiltIn(args ...any) (any, error) {
	if len(args) == 0 {
		return nil, errors.New("call needs a command")
	}
	parsed, err := encodeArgs(args)
	if err != nil {
		return nil, err
	}
	s := &session{node: r.node, proto: resp.RESP2, db: r.session.db, authed: true, remote: scriptAddress}
	inner := &request{node: r.node, session: s, args: parsed, now: r.now, mustNotBlock: true, slot: -1}
	if refusal := cmp.Or(inner.identify(), r.refuseCall(inner)); refusal != "" {
		return nil, errors.New(refusal)
	}
	inner.run()
	reply, _ := decodeReply(inner.out)
	if err, failed := reply.(error); failed {
		return nil, err
	}
	return reply, nil
}

// refuseCall returns an error text if the function of r's custom command may not call `inner`.
func (r *request) refuseCall(inner *request) (refusal string) {
	if inner.spec == nil {
		return ""
	}
	otherSlot := func(k command.Key) bool {
		return len(r.keys) == 0 || hashtag.SlotBytes(inner.args[k.Arg]) != hashtag.SlotBytes(r.args[r.keys[0].Arg])
	}
	switch {
	case inner.spec.Flags.Has(command.NoScript):
		return "ERR a custom command cannot call " + title(inner.spec)
	case inner.spec.Flags.Has(command.Write) && !r.spec.Flags.Has(command.Write):
		return "ERR " + title(r.spec) + " only reads, so it cannot call " + title(inner.spec)
	case !r.node.cfg.Standalone && slices.ContainsFunc(inner.keys, otherSlot):
		return "ERR " + title(r.spec) + " may only use the slot of its own keys: see CustomCommand.Keys"
	}
	return ""
}

// decodeReply returns the first value of a complete reply in RESP2, and its size.
func decodeReply(raw []byte) (value any, size int) {
	if resp.Kind(raw[0]) == resp.Error {
		text, _, _ := strings.Cut(string(raw[1:]), "\r\n")
		return errors.New(text), len(text) + len("-\r\n")
	}
	if n, size, ok := resp.ReadArray(raw); ok {
		elements := make([]any, n)
		for i := range elements {
			element, used := decodeReply(raw[size:])
			elements[i], size = element, size+used
		}
		return elements, size
	}
	switch v := resp.ReadValue(raw); v.Kind {
	case resp.Int:
		return v.Int, v.Size
	case resp.Null:
		return nil, v.Size
	default:
		return v.Text(false), v.Size
	}
}

// replyValue appends a Go value as a reply.
func (r *request) replyValue(value any) (err error) {
	switch v := value.(type) {
	case nil:
		r.null()
	case error:
		r.failWith(v)
	case string:
		if v == "OK" {
			r.ok()
		} else {
			r.bulk(v)
		}
	case []byte:
		r.bulk(string(v))
	case int:
		r.int(int64(v))
	case int64:
		r.int(v)
	case float64:
		r.double(v)
	case bool:
		r.out = r.session.proto.AppendBool(r.out, v)
	case []string:
		r.array(len(v))
		r.bulks(v...)
	case []any:
		r.array(len(v))
		for _, element := range v {
			err = cmp.Or(err, r.replyValue(element))
		}
	case map[string]any:
		r.pairs(len(v))
		for _, key := range slices.Sorted(maps.Keys(v)) {
			err = cmp.Or(err, r.label(key).replyValue(v[key]))
		}
	default:
		err = fmt.Errorf("a custom command cannot reply with a %T: see CustomCommand.Run", v)
	}
	return err
}
