//go:build integration

package difftest

import (
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/hashtag"
)

// slots lists the slots that the test uses and moves. At the start of a run, the first two belong to the same node.
var (
	slots = [4]uint16{100, 5000, 7000, 12000}
	tags  = [4]string{
		hashtag.ForSlot(slots[0]), hashtag.ForSlot(slots[1]),
		hashtag.ForSlot(slots[2]), hashtag.ForSlot(slots[3]),
	}
	firstOwners = [4]int{0, 0, 1, 2}
)

// keyNames are the names of the keys in each slot. The first letter of a name stands for the type that the key usually
// has, for example l for a list.
var keyNames = []string{"s0", "s1", "l0", "l1", "h0", "h1", "t0", "t1", "z0", "z1", "x0", "x1", "p0", "p1"}

// generator creates random steps. It tracks the state that its planned steps should produce, such as the owner of each
// slot. The cluster's actual state may differ, because random commands change it too.
type generator struct {
	src source

	owners [len(slots)]int  // owner of each slot
	moves  [len(slots)]bool // the slot is being moved
	multi  map[connID]bool  // the connection may have an open transaction

	// planned holds the remaining steps of the current slot move or outage (see planSteps). Other random steps run
	// between them.
	planned []func() step

	// The following fields describe the commands that are being created.
	at   connID
	slot int    // the slot of most keys
	last string // the key that was chosen last

	steps, dates int
}

func newGenerator(src source) *generator {
	return &generator{src: src, owners: firstOwners, multi: map[connID]bool{}}
}

// chance returns true with probability 1/n.
func (g *generator) chance(n int) bool { return g.src.IntN(n) == 0 }

func (g *generator) oneOf(texts []string) string { return texts[g.src.IntN(len(texts))] }

func (g *generator) other(node int) int { return (node + 1 + g.src.IntN(nodes-1)) % nodes }

// mendEvery is the number of steps between two runs of restoreSlots.
// auditEvery is the number of steps between two runs of fullComparison.
const (
	mendEvery  = 150
	auditEvery = 20 * mendEvery
)

// next returns the next step of the run.
func (g *generator) next() step {
	g.steps++
	switch {
	case g.steps%auditEvery == 0:
		return fullComparison{}
	case g.steps%mendEvery == 0:
		return g.restoreSlots()
	case len(g.planned) > 0 && g.chance(4):
		first := g.planned[0]
		g.planned = g.planned[1:]
		return first()
	case len(g.planned) == 0 && g.chance(8):
		g.planSteps()
	case g.chance(50):
		return g.rareStep()
	}
	return g.pipeline()
}

// planSteps plans several steps: either an outage, or the move of a slot.
func (g *generator) planSteps() {
	g.slot = g.src.IntN(len(slots))
	if g.chance(6) {
		g.planOutage()
	} else {
		g.planMove()
	}
}

// rareStep returns a step of one of the less frequent kinds.
func (g *generator) rareStep() step {
	g.chooseConn()
	node := g.at.node
	switch g.src.IntN(8) {
	case 0, 1:
		return closingRequest{at: g.at, raw: g.oneOf(closingRequests)}
	case 2, 3:
		return g.unblock(node)
	case 4:
		return g.subscription(node)
	default:
		return dumpExchange{node: node, from: g.key("k"), to: g.key("k")}
	}
}

// chooseConn chooses a slot and a connection. It prefers slots that are being moved, and
// connections to the owner of the slot.
func (g *generator) chooseConn() {
	g.slot = g.src.IntN(len(slots))
	for i, open := range g.moves {
		if open && g.chance(2) {
			g.slot = i
		}
	}
	node := g.owners[g.slot]
	if g.chance(3) {
		node = g.src.IntN(nodes)
	}
	g.at = connID{node, g.src.IntN(randomConns)}
}

// maxPipeline is the maximum number of command templates from which one pipeline is generated.
const maxPipeline = 8

// pipeline returns a step that sends random commands on one connection, in one write.
func (g *generator) pipeline() step {
	g.chooseConn()
	p := pipeline{at: g.at}
	asking := g.at.node != g.owners[g.slot] && g.chance(2)
	for range 1 + g.src.IntN(maxPipeline) {
		commands, last := g.draw()
		if asking {
			commands = askingFirst(commands)
		}
		p.commands = append(p.commands, commands...)
		if last {
			break
		}
	}
	return p
}

// askingFirst adds ASKING before each command, so that a node that is importing the slot runs
// the command.
func askingFirst(commands []command) []command {
	var all []command
	for _, c := range commands {
		all = append(all, newCommand(exact, "ASKING"), c)
	}
	return all
}

// draw chooses a random template and fills in its arguments. If the result `last` is true, these commands must end
// the pipeline: the caller must wait for their replies before it sends more.
func (g *generator) draw() (commands []command, last bool) {
	if g.multi[g.at] && g.chance(6) {
		delete(g.multi, g.at)
		// End the pipeline here, because EXEC may run queued commands that change the topology.
		return []command{newCommand(exact, g.oneOf([]string{"EXEC", "EXEC", "EXEC", "DISCARD"}))}, true
	}
	switch n := g.src.IntN(1000); {
	case n < 5:
		return g.fill(topologyTable.draw(g.src)), true
	case n < 105:
		commands = g.fill(fixedTable.draw(g.src))
		return commands, commands[len(commands)-1].is("EXEC")
	}
	commands = g.fill(shapeTable.draw(g.src))
	c := &commands[0]
	if c.is("MULTI") {
		g.multi[g.at] = true
	}
	if g.chance(30) {
		g.makeInvalid(c)
	}
	c.inline = g.chance(25) && allPlain(c.args)
	return commands, c.is("EXEC")
}

func allPlain(args []string) bool {
	for _, arg := range args {
		if !plain(arg) {
			return false
		}
	}
	return true
}

// makeInvalid changes a command so that it is probably invalid.
func (g *generator) makeInvalid(c *command) {
	switch i := g.src.IntN(len(c.args)); g.src.IntN(4) {
	case 0:
		c.args = c.args[:max(1, len(c.args)-1)]
	case 1:
		c.args = append(c.args, c.args[i])
	case 2:
		c.args[max(i, min(1, len(c.args)-1))] = g.oneOf(invalidArgs)
	default:
		c.args[0] = strings.ToLower(c.args[0][:1]) + c.args[0][1:]
	}
}

// key returns a random key of the given kind. The kind is the first letter of the key's name and stands for its usual
// type, such as "h" for a hash. Use "k" for any type, and "K" for any type in any slot.
func (g *generator) key(kind string) string {
	slot := g.slot
	if kind == "K" || g.chance(40) {
		slot = g.src.IntN(len(slots))
	}
	name := keyNames[g.src.IntN(len(keyNames))]
	if kind != "k" && kind != "K" && !g.chance(12) {
		name = kind + strconv.Itoa(g.src.IntN(2))
	}
	g.last = "{" + tags[slot] + "}" + name
	return g.last
}

// keysOf returns all keys of the slot.
func keysOf(slot int) []string {
	keys := make([]string, len(keyNames))
	for i, name := range keyNames {
		keys[i] = "{" + tags[slot] + "}" + name
	}
	return keys
}
