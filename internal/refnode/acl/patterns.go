package acl

import (
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/shared/glob"
)

// A pattern allows access to some keys or channels.
type pattern struct {
	text string
	use  command.KeyUse // how the user may use the keys; always 0 for channels
}

// patterns lists the keys or channels that a user may use. An empty list allows nothing.
type patterns []pattern

// everything is the pattern of the rules ~* and &*, which allow all keys and all channels.
var everything = pattern{text: "*", use: command.Reads | command.Writes}

func (p *patterns) add(added pattern) {
	if added.text == "*" && added.use == everything.use {
		*p = patterns{added}
		return
	}
	if i := slices.IndexFunc(*p, func(x pattern) bool { return x.text == added.text }); i >= 0 {
		(*p)[i].use |= added.use
		return
	}
	*p = append(*p, added)
}

func (p patterns) allowEverything() bool { return len(p) > 0 && p[0] == everything }

// allow reports whether at least one pattern matches the name and permits the kind of access in `use`.
func (p patterns) allow(name []byte, use command.KeyUse) bool {
	return slices.ContainsFunc(p, func(x pattern) bool {
		return x.use&use == use && (x == everything || glob.Match([]byte(x.text), name))
	})
}

func (p patterns) contain(text string) bool {
	return p.allowEverything() || slices.ContainsFunc(p, func(x pattern) bool { return x.text == text })
}

// addKeys applies a rule that allows keys: ~pattern, %R~pattern, %W~pattern or %RW~pattern.
func (s *Selector) addKeys(rule string) error {
	if s.keys.allowEverything() && rule != "~*" {
		return ruleError("Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. " +
			"Try 'resetkeys' to start with an empty list of patterns")
	}
	use, text, ok := strings.Cut(rule, "~")
	added := pattern{text: text}
	switch strings.ToUpper(use) {
	case "":
		added.use = command.Reads | command.Writes
	case "%R":
		added.use = command.Reads
	case "%W":
		added.use = command.Writes
	case "%RW", "%WR":
		added.use = command.Reads | command.Writes
	default:
		ok = false
	}
	if !ok || strings.ContainsAny(text, " \x00") {
		return errSyntax
	}
	s.keys.add(added)
	return nil
}

// addChannels applies the rule &pattern, which allows channels.
func (s *Selector) addChannels(text string) error {
	switch {
	case text == "*":
		s.channels.add(everything)
	case s.channels.allowEverything():
		return ruleError("Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. " +
			"Try 'resetchannels' to start with an empty list of channels")
	case strings.ContainsAny(text, " \x00"):
		return errSyntax
	default:
		s.channels.add(pattern{text: text})
	}
	return nil
}

// Keys returns the key patterns in the form of the reply to ACL GETUSER.
func (s *Selector) Keys() string {
	var words []string
	for _, p := range s.keys {
		prefix := map[command.KeyUse]string{command.Reads: "%R~", command.Writes: "%W~"}[p.use]
		if prefix == "" {
			prefix = "~"
		}
		words = append(words, prefix+p.text)
	}
	return strings.Join(words, " ")
}

// Channels returns the channel patterns in the form of the reply to ACL GETUSER.
func (s *Selector) Channels() string {
	var words []string
	for _, p := range s.channels {
		words = append(words, "&"+p.text)
	}
	return strings.Join(words, " ")
}

// HasChannels reports whether any rule of the user allows a channel. A nil user has no rules.
func (u *User) HasChannels() bool {
	has := func(s Selector) bool { return len(s.channels) > 0 }
	return u != nil && (has(u.Selector) || slices.ContainsFunc(u.Selectors, has))
}
