//go:build integration

package difftest

import (
	"net"
	"regexp"
	"strconv"
	"strings"

	commandtable "github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// The words of a template are separated by spaces. A word can be:
//
//	A|B      either A or B
//	?A       either A or nothing
//	?A:B     either the two arguments A and B, or nothing
//	""       an empty argument
//	$name    a random argument: see arg
//	$name+   one or more such arguments
//	%name    a script from the map scripts
//	#name    the SHA1 of that script
//	;        the end of a command and the beginning of the next one
var placeholder = regexp.MustCompile(`\$[a-zA-Z=]+`)

// commandNames lists the commands and subcommands of Redis 7.0, such as "get" and "client|id".
var commandNames = func() (names []string) {
	for spec := range commandtable.Default().All() {
		names = append(names, spec.Name)
	}
	return names
}()

// fill returns the commands of a template, with random values for the placeholders.
func (g *generator) fill(s template) []command {
	commands := []command{{mode: s.mode}}
	for word := range strings.FieldsSeq(s.text) {
		if word == ";" {
			commands = append(commands, command{mode: s.mode})
			continue
		}
		last := &commands[len(commands)-1]
		last.args = append(last.args, g.word(word)...)
	}
	return commands
}

func (g *generator) word(word string) []string {
	optional, isOptional := strings.CutPrefix(word, "?")
	if !isOptional {
		return g.args(g.oneOf(strings.Split(word, "|")))
	}
	if g.chance(2) {
		return nil
	}
	var args []string
	for part := range strings.SplitSeq(g.oneOf(strings.Split(optional, "|")), ":") {
		args = append(args, g.args(part)...)
	}
	return args
}

// args returns the command arguments for one word of a template. The word must not contain alternatives ("a|b").
func (g *generator) args(word string) []string {
	name, repeat := strings.CutSuffix(word, "+")
	if placeholder.FindString(name) == name && name != "" {
		args := g.arg(name)
		for repeat && g.chance(2) && len(args) < 6 {
			args = append(args, g.arg(name)...)
		}
		return args
	}
	switch {
	case word == `""`:
		return []string{""}
	case word[0] == '%' && scripts[word[1:]] != "":
		return []string{scripts[word[1:]]}
	case word[0] == '#' && scripts[word[1:]] != "":
		return []string{sha(scripts[word[1:]])}
	}
	return []string{placeholder.ReplaceAllStringFunc(word, func(name string) string { return g.arg(name)[0] })}
}

// arg returns the arguments for a placeholder. For most placeholders this is one argument. For
// some it is several arguments that belong together.
func (g *generator) arg(name string) []string {
	switch name {
	case "$kv":
		return []string{g.key("k"), g.value()}
	case "$fv":
		return []string{g.member(), g.value()}
	case "$sm":
		return []string{g.score(), g.member()}
	case "$command":
		return strings.Split(g.oneOf(commandNames), "|")
	case "$peer":
		peer := g.other(g.at.node)
		return []string{hostName(peer), portName(peer)}
	case "$refused":
		host, port, _ := net.SplitHostPort(realcluster.RefusedAddr())
		return []string{host, port}
	}
	return []string{g.text(name)}
}

func (g *generator) text(name string) string {
	switch name {
	case "$=":
		return g.last
	case "$v":
		return g.value()
	case "$m":
		return g.member()
	case "$f":
		return g.score()
	case "$i":
		return strconv.Itoa(g.src.IntN(12) - 4)
	case "$n":
		return strconv.Itoa(g.src.IntN(9))
	case "$ttl":
		return g.oneOf([]string{"10000", "200000"})
	case "$pttl":
		return g.oneOf([]string{"10000000", "200000000"})
	case "$at":
		return strconv.FormatInt(g.date(), 10)
	case "$pat":
		return strconv.FormatInt(g.date()*1000, 10)
	case "$payload":
		return g.oneOf(payloads)
	case "$name":
		return g.oneOf(commandNames)
	case "$category":
		return g.oneOf(commandtable.Categories())
	case "$library":
		return libraryHeader + g.oneOf(libraryBodies[:10])
	case "$tag":
		return tags[g.slot]
	case "$slot":
		return g.slotArg()
	case "$id":
		return g.idArg()
	case "$me":
		return idName(g.at.node)
	}
	return g.key(name[1:])
}

// date returns a Unix time in seconds, decades in the future.
//
// Any two results are at least an hour apart, because MIGRATE sends a relative TTL and so shifts a key's expiry time
// slightly. With a smaller gap, the two clusters under comparison could end up with their expiry times in a different
// order.
func (g *generator) date() int64 {
	const year2100 = 4102444800
	g.dates++
	if g.dates%2 == 0 {
		return year2100 - 3600*int64(g.dates)
	}
	return year2100 + 3600*int64(g.dates)
}

func (g *generator) value() string {
	if g.chance(3) {
		return strconv.Itoa(g.src.IntN(100))
	}
	return g.oneOf(values)
}

func (g *generator) member() string { return "m" + strconv.Itoa(g.src.IntN(6)) }

func (g *generator) score() string { return g.oneOf([]string{"0", "1", "2.5", "-3", "1e3", "0.1"}) }

func (g *generator) slotArg() string {
	if g.chance(20) {
		return g.oneOf([]string{"16384", "-1", "x"})
	}
	slot := g.slot
	if g.chance(4) {
		slot = g.src.IntN(len(slots))
	}
	return strconv.Itoa(int(slots[slot]))
}

func (g *generator) idArg() string {
	if g.chance(10) {
		return "0123456789abcdef0123456789abcdef01234567"
	}
	return idName(g.src.IntN(nodes))
}
