package engine

import (
	"slices"

	"github.com/slotmesh/slotmesh/internal/shared/stream"
)

var streamDeleteCommands = map[string]handler{
	"xdelex":  on(func(c *cmd, s *stream.Stream) error { return c.deleteEntries(s, 2) }),
	"xackdel": on(func(c *cmd, s *stream.Stream) error { return c.deleteEntries(s, 3) }),
}

// These are the replies of XDELEX and XACKDEL for one ID.
const (
	entryMissing    = -1
	entryDeleted    = 1
	entryReferenced = 2
)

// deleteOptions parses the arguments of XDELEX and XACKDEL from argument i on. The policy is "keepref", "delref",
// "acked" or "".
func (c *cmd) deleteOptions(i int) (policy string, ids []string, err error) {
	for ; i < len(c.args); i++ {
		switch word := lower(c.args[i]); {
		case policy == "" && (word == "keepref" || word == "delref" || word == "acked"):
			policy = word
		case word == "ids" && c.argsAfter(i) > 0:
			n, err := c.intFrom(i+1, 1, "ERR Number of IDs must be a positive integer")
			if err != nil {
				return "", nil, err
			}
			if n > int64(c.argsAfter(i+1)) {
				return "", nil, replyError("ERR The `numids` parameter must match the number of arguments")
			}
			ids = c.args[i+2:][:n]
			i += 1 + len(ids)
		default:
			return "", nil, errSyntax
		}
	}
	if ids == nil {
		return "", nil, replyError("ERR IDS option is required")
	}
	return policy, ids, nil
}

// deleteEntries runs XDELEX and XACKDEL, whose options begin at argument i.
func (c *cmd) deleteEntries(s *stream.Stream, i int) error {
	policy, texts, err := c.deleteOptions(i)
	if err != nil {
		return err
	}
	acks, group := c.name == "xackdel", s.Group(c.args[2])
	if s == nil || (acks && group == nil) {
		return replyEach(c, texts, func(string) { _ = c.count(entryMissing) })
	}
	ids, err := parseIDs(texts)
	if err != nil {
		return err
	}
	length := s.Length
	c.array(len(ids))
	for _, id := range ids {
		switch {
		case acks && !group.Acknowledge(id):
			_ = c.count(entryMissing)
		case policy == "acked" && isReferenced(s, id):
			_ = c.count(entryReferenced)
		default:
			if policy == "delref" {
				for _, g := range s.Groups {
					g.Acknowledge(id)
				}
			}
			_ = c.count(choose(s.Delete(id) || acks, entryDeleted, entryMissing))
		}
	}
	if s.Length < length {
		c.changed(streamEvent, "xdel", c.args[1])
	}
	c.replicate(c.args...) // also if only pending entries have changed
	return nil
}

// isReferenced reports whether a group has yet to read or to acknowledge an entry.
func isReferenced(s *stream.Stream, id stream.ID) bool {
	return slices.ContainsFunc(s.Groups, func(g *stream.Group) bool { return g.LastID.Before(id) || g.FindPending(id) != nil })
}
