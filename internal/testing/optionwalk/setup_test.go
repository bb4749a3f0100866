//go:build integration

package optionwalk

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
)

// A deployment is a kind of servers, or a set of such kinds.
type deployment int

const (
	cluster deployment = 1 << iota
	plain
	sentinel
)

// A constructor is a type of go-redis's options, and the servers that they lead to.
type constructor struct {
	name       string
	options    reflect.Type
	deployment deployment
}

var constructors = []constructor{
	{"cluster", clusterOptions, cluster},
	{"plain", plainOptions, plain},
	{"failover", failoverOptions, sentinel},
	{"universal-cluster", universalOptions, cluster},
	{"universal-plain", universalOptions, plain},
	{"universal-failover", universalOptions, sentinel},
}

// A place is where a program passes an option.
type place string

const (
	inOptions   place = ""           // in the options of go-redis
	inNewWith   place = "@NewWith"   // in slotmesh.Options
	inMethod    place = "@method"    // to the client's methods that return an auto-pipeliner
	inPipeliner place = "@pipeliner" // to the same methods of another auto-pipeliner
)

var places = []place{inOptions, inNewWith, inMethod, inPipeliner}

// A setting is a value in a place.
type setting struct {
	value
	place place
}

func (s setting) fits(c constructor) bool {
	switch {
	case s.deployments&c.deployment == 0:
		return false
	case s.place == inOptions:
		return hasField(c.options, s.field)
	case s.place == inNewWith:
		return hasField(ourOptions, s.field)
	default:
		return s.isForPipeliners()
	}
}

// settings returns the value in each place that has its field.
func (v value) settings() (all []setting) {
	for _, p := range places {
		if s := (setting{v, p}); slices.ContainsFunc(constructors, s.fits) {
			all = append(all, s)
		}
	}
	return all
}

func allSettings() (all []setting) {
	for _, v := range usual {
		all = append(all, v.settings()...)
	}
	return all
}

// A setup says how a program creates its client.
type setup struct {
	constructor
	settings []setting
}

func (s setup) String() string {
	var names []string
	for _, set := range s.settings {
		names = append(names, set.String()+string(set.place))
	}
	return strings.Join(append(names, s.name), ",")
}

// get returns what the setup assigns to a field, or nil.
func (s setup) get(field string) any {
	for _, set := range s.settings {
		for _, a := range set.assignments() {
			if a.field == field {
				return a.to
			}
		}
	}
	return nil
}

func (s setup) sets(fields ...string) bool {
	return slices.ContainsFunc(fields, func(field string) bool { return s.get(field) != nil })
}

func (s setup) onSockets() bool {
	return slices.ContainsFunc(s.settings, func(set setting) bool { return set.sockets })
}

func (s setup) fromPipeliner() bool {
	return slices.ContainsFunc(s.settings, func(set setting) bool { return set.place == inPipeliner })
}

// forGoRedis returns the setup without NewWith, and without the options that go-redis lacks.
func (s setup) forGoRedis() setup {
	control := setup{constructor: s.constructor}
	for _, set := range s.settings {
		if set.place == inNewWith {
			set.place = inOptions
		}
		// With this option, the garbage collector makes go-redis use a channel outside its bubble, which is a fatal error.
		if set.fits(s.constructor) && set.field != "ClientSideCacheCoalesceMisses" {
			control.settings = append(control.settings, set)
		}
	}
	return control
}

// setupsOf returns the setups that have exactly these settings, in random order.
func setupsOf(random *rand.Rand, among []constructor, settings ...setting) (setups []setup) {
	for _, i := range random.Perm(len(among)) {
		if c := among[i]; !slices.ContainsFunc(settings, func(s setting) bool { return !s.fits(c) }) {
			setups = append(setups, setup{c, settings})
		}
	}
	return setups
}

// goesWith reports whether a program may have both settings.
func (s setting) goesWith(other setting) bool {
	// Sockets need real time, in which a short timeout would fail on a busy machine.
	return !s.sockets && !other.sockets && !s.rulesOut(other.value) && !other.rulesOut(s.value)
}

func (s setting) isForPipeliners() bool { return strings.HasPrefix(s.field, auto) }

// drawPairs returns n different setups with two settings each.
func drawPairs(random *rand.Rand, n int) (pairs []setup) {
	all, drawn := allSettings(), make(map[[2]int]bool)
	for len(pairs) < n {
		i, j := random.IntN(len(all)), random.IntN(len(all))
		a, b := all[i], all[j]
		if i >= j || drawn[[2]int{i, j}] || !a.goesWith(b) {
			continue
		}
		drawn[[2]int{i, j}] = true
		if a.isForPipeliners() && b.isForPipeliners() {
			b.place = a.place // one struct would replace the other
		}
		if setups := setupsOf(random, constructors, a, b); len(setups) > 0 {
			pairs = append(pairs, setups[0])
		}
	}
	return pairs
}

// drawGroups distributes the settings over setups with up to size settings each. It drops those that fit none of the constructors.
func drawGroups(random *rand.Rand, among []constructor, all []setting, size int) (groups []setup) {
	for _, i := range random.Perm(len(all)) {
		s := all[i]
		clashes := func(other setting) bool { return !s.goesWith(other) || s.isForPipeliners() && other.isForPipeliners() }
		takes := func(g setup) bool {
			return len(g.settings) < size && s.fits(g.constructor) && !slices.ContainsFunc(g.settings, clashes)
		}
		if g := slices.IndexFunc(groups, takes); g >= 0 {
			groups[g].settings = append(groups[g].settings, s)
		} else if setups := setupsOf(random, among, s); len(setups) > 0 {
			groups = append(groups, setups[0])
		}
	}
	return groups
}
