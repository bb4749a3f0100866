package acl

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/command"
)

// commandRules says which commands a user may run.
type commandRules struct {
	all     bool                       // the user may run all commands, except those in `changed`
	changed map[*command.Spec]struct{} // exceptions: denied if `all` is true, allowed if it is false
	rules   []string                   // the rules since the last +@all or -@all, for ACL GETUSER

	firstArgs map[*command.Spec][]string // first arguments with which a denied command is still allowed, as in the rule +select|0
}

func allowAll() commandRules { return commandRules{all: true} }

func allowNone() commandRules { return commandRules{} }

func (c *commandRules) clone() commandRules {
	return commandRules{c.all, maps.Clone(c.changed), slices.Clone(c.rules), maps.Clone(c.firstArgs)}
}

func (c *commandRules) allow(spec *command.Spec, args [][]byte) bool {
	_, changed := c.changed[spec]
	return c.all != changed || (len(args) > 1 && slices.Contains(c.firstArgs[spec], strings.ToLower(string(args[1]))))
}

// apply applies a rule that allows or forbids commands, such as "+get", "-config|get" or "+@read".
func (c *commandRules) apply(table *command.Table, rule string) error {
	allowed, name := rule[0] == '+', strings.ToLower(rule[1:])
	if name == "@all" {
		*c = commandRules{all: allowed}
		return nil
	}
	category, isCategory := strings.CutPrefix(name, "@")
	found := false
	for spec := range table.All() {
		container, _, _ := strings.Cut(spec.Name, "|")
		if (isCategory && spec.InCategory(category)) || (!isCategory && (name == spec.Name || name == container)) {
			found = true
			c.set(spec, allowed)
		}
	}
	if !found && allowed && namesSubcommand(table, name) {
		return ruleError("Allowing first-arg of a subcommand is not supported")
	}
	if !found && !(allowed && c.allowFirstArg(table, name)) {
		return ruleError("Unknown command or category name in ACL")
	}
	c.rules = slices.DeleteFunc(c.rules, func(r string) bool { return r[1:] == name || strings.HasPrefix(r[1:], name+"|") })
	c.rules = append(c.rules, rule[:1]+name)
	return nil
}

func (c *commandRules) set(spec *command.Spec, allowed bool) {
	delete(c.firstArgs, spec)
	if allowed == c.all {
		delete(c.changed, spec)
		return
	}
	if c.changed == nil {
		c.changed = map[*command.Spec]struct{}{}
	}
	c.changed[spec] = struct{}{}
}

// Commands returns the command rules as ACL GETUSER shows them.
//
// The text can differ from that of Redis 7.0, although it has the same meaning. Commands returns the original rules,
// whereas Redis 7.0 rebuilds the rules from the set of allowed commands.
func (s *Selector) Commands() string {
	first := "-@all"
	if s.commands.all {
		first = "+@all"
	}
	return strings.Join(append([]string{first}, s.commands.rules...), " ")
}

// allowFirstArg applies a rule such as +select|0, which allows a command only with that first argument. It returns
// false if name does not have the form command|argument.
func (c *commandRules) allowFirstArg(table *command.Table, name string) bool {
	name, arg, _ := strings.Cut(name, "|")
	spec, _ := table.Find([][]byte{[]byte(name)})
	if spec == nil || len(spec.Subcommands) > 0 || arg == "" || strings.Contains(arg, "|") {
		return false
	}
	if c.firstArgs == nil {
		c.firstArgs = map[*command.Spec][]string{}
	}
	c.firstArgs[spec] = append(slices.Clone(c.firstArgs[spec]), arg)
	return true
}

// namesSubcommand reports whether the ACL rule `name` has the form command|subcommand|argument.
func namesSubcommand(table *command.Table, name string) bool {
	words := bytes.Split([]byte(name), []byte("|"))
	spec, _ := table.Find(words)
	return len(words) == 3 && spec != nil && strings.Contains(spec.Name, "|")
}
