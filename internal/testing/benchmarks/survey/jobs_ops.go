package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// newDir returns the path of a folder that does not exist yet. It is removed with the cell.
func (c *contest) newDir() string {
	parent := must1(os.MkdirTemp("", "slotmesh-survey-"))
	c.atEnd(func() { _ = os.RemoveAll(parent) })
	return filepath.Join(parent, "backup")
}

func opsBackup(c *contest) {
	c.makeKeys(c.count)
	c.storeValues()
	saves := func(name string, save func(dir string) program) entrant {
		return entrant{name, func() lap {
			dir := c.newDir()
			l, _ := c.execute(save(dir))
			files := must1(filepath.Glob(filepath.Join(dir, "*.rdb")))
			_, output := c.execute(program{args: append([]string{c.survey.ops, "verify"}, files...)})
			expectOutput(output, fmt.Sprintf("intact: %d keys", c.count))
			l.checked = c.count
			return l
		}}
	}
	c.race(saves("ops", func(dir string) program { return c.ops("backup", dir, "-yes") }),
		saves("redis-cli", func(dir string) program {
			must(os.Mkdir(dir, 0o700))
			return redisCLI("--cluster", "backup", c.seed(), dir)
		}))
}

// fills returns an entrant whose programs must write all keys into the empty cluster.
func (c *contest) fills(name string, programs ...program) entrant {
	return entrant{name, func() lap {
		must(c.site.flush(c.ctx))
		l, _ := c.execute(programs...)
		c.expectSize(len(c.keys))
		expect(c.hasValue(0) && c.hasValue(len(c.keys)-1), "a key has a wrong value")
		l.checked = len(c.keys)
		return l
	}}
}

// opsRestore has no true peer, because redis-cli cannot restore a backup. Its mass insertion of ready-made RESTORE commands
// shows what the servers can take. It reads no file, and checks nothing.
func opsRestore(c *contest) {
	c.makeKeys(c.count)
	c.storeValues()
	dir := c.newDir()
	c.execute(c.ops("backup", dir, "-yes"))
	var pipes []program
	for _, master := range c.site.masters() {
		keys, dumps := must1(master.Keys(c.ctx, "*").Result()), master.Pipeline()
		for _, key := range keys {
			dumps.Dump(c.ctx, key)
		}
		pipe := c.redisCLIAt(master, "--pipe")
		for j, dump := range must1(dumps.Exec(c.ctx)) {
			pipe.input = must1(resp.AppendRequest(pipe.input, []any{"RESTORE", keys[j], "0", dump.(*redis.StringCmd).Val()}))
		}
		pipes = append(pipes, pipe)
	}
	c.race(c.fills("ops", c.ops("restore", dir, "-yes")), c.fills("redis-cli --pipe", pipes...))
}

// opsImport copies from a standalone server, which is as far away as the cluster.
func opsImport(c *contest) {
	source := &site{delay: c.site.delay, jitter: c.site.jitter}
	c.atEnd(func() { _ = source.close() })
	must(source.start(c.interrupted, siteKind{standalone: true}))
	c.makeKeys(c.count)
	must1(c.pipeline(source.admin, c.setCommand(c.value, 0), 0, c.count))
	addr := source.cluster.Addrs()[0]
	if c.delayed {
		addr = source.proxy.Addrs[addr]
	}
	c.race(c.fills("ops", c.ops("import", "redis://"+addr, "-yes")),
		c.fills("redis-cli", redisCLI("--cluster", "import", c.seed(), "--cluster-from", addr, "--cluster-copy")))
}

// reports returns an entrant whose programs must print `want`.
func (c *contest) reports(name, want string, programs ...program) entrant {
	return entrant{name, func() lap {
		l, output := c.execute(programs...)
		expectOutput(output, want)
		l.checked = c.count
		return l
	}}
}

// opsSkew lets both tools look at every key, on all masters at once, and find the largest. By default, ops takes a sample,
// limits its rate, and watches the traffic for a second. An older redis-cli has no --count, and needs a round trip for every ten keys.
func opsSkew(c *contest) {
	const largest = "the-largest-key"
	c.makeKeys(c.count)
	c.storeValues()
	must(c.site.admin.SetRange(c.ctx, largest, megabyte, "v").Err())
	args := []string{"--bigkeys"}
	if c.site.cluster.Version().AtLeast(realcluster.Redis(7, 4), realcluster.Valkey(8, 0)) {
		args = append(args, "--count", strconv.Itoa(scanCount))
	}
	var scans []program
	for _, master := range c.site.masters() {
		scans = append(scans, c.redisCLIAt(master, args...))
	}
	c.race(c.reports("ops", largest, c.ops("skew", "-samples", strconv.Itoa(c.count+1), "-rate", "100000000", "-skip-traffic")),
		c.reports("redis-cli --bigkeys", largest, scans...))
}

func opsHealth(c *contest) {
	c.storeStrings()
	health := c.ops("health")
	health.warnings = 3 // the masters have no replicas
	c.race(c.reports("ops", "replica", health), c.reports("redis-cli", "All 16384 slots covered", redisCLI("--cluster", "check", c.seed())))
}

// movedSlots is the number of slots that a reshard or a rebalance moves.
const movedSlots = 16

func slotTag(slot int) string { return "{" + hashtag.ForSlot(uint16(slot)) + "}" }

// slotsFrom returns movedSlots slots from each of the given ones on.
func slotsFrom(firsts ...int) (slots []int) {
	for _, first := range firsts {
		for i := range movedSlots {
			slots = append(slots, first+i)
		}
	}
	return slots
}

// fillSlots writes the keys into each of the slots.
func (c *contest) fillSlots(master *redis.Client, slots []int) {
	p := master.Pipeline()
	for _, slot := range slots {
		for k, key := range c.keys {
			p.Set(c.ctx, slotTag(slot)+key, c.values[k], 0)
		}
	}
	must1(p.Exec(c.ctx))
}

func (c *contest) idOf(node *redis.Client) string { return must1(node.ClusterMyID(c.ctx).Result()) }

func (c *contest) sizeOf(node *redis.Client) int { return int(must1(node.DBSize(c.ctx).Result())) }

// awaitAgreement waits until all nodes have the same slot map.
func (c *contest) awaitAgreement() {
	must(await(c.interrupted, "the nodes to agree on the slots", func() bool {
		want := fmt.Sprint(c.slotRanges(c.site.nodes[0]))
		return !slices.ContainsFunc(c.site.nodes, func(node *redis.Client) bool { return fmt.Sprint(c.slotRanges(node)) != want })
	}))
}

// raceMoves races ops against redis-cli with a pipeline of 100 keys, and of 1,000 if a slot has more.
func (c *contest) raceMoves(move func(tool func() program) lap, ops func() program, cliArgs func() []string) {
	c.site.changed = true
	entrants := []entrant{{"ops", func() lap { return move(ops) }}}
	for _, pipeline := range []int{100, 1000} {
		cli := func() program { return redisCLI(append(cliArgs(), "--cluster-pipeline", strconv.Itoa(pipeline))...) }
		entrants = append(entrants, entrant{fmt.Sprint("redis-cli, pipeline ", pipeline), func() lap { return move(cli) }})
		if c.count <= pipeline {
			break
		}
	}
	c.race(entrants...)
}

// bystanding is what another client of the source notices of a move.
type bystanding struct {
	p99 time.Duration
	// open is the share of the calls that have met their slot open. A client cannot run such a call until the slot has moved.
	open float64
}

// executeMove is execute, while a bystander calls the source every millisecond, without delay. It asks for two keys of
// a slot, of which one is missing. It takes the slots in turn.
func (c *contest) executeMove(p program, source *redis.Client, slots []int) lap {
	watching, stop := context.WithCancel(c.ctx)
	defer stop()
	noticed := make(chan bystanding, 1)
	go func() {
		var waits []time.Duration
		open := 0
		for more := true; more; more = sleep.For(watching, time.Millisecond) == nil {
			tag, start := slotTag(slots[len(waits)%len(slots)]), time.Now()
			err := source.Exists(c.ctx, tag+c.keys[0], tag+"missing").Err() // MOVED is expected too
			waits = append(waits, time.Since(start))
			open += tally(redis.HasErrorPrefix(err, "TRYAGAIN") || redis.HasErrorPrefix(err, "ASK"))
		}
		slices.Sort(waits)
		noticed <- bystanding{waits[len(waits)*99/100], float64(open) / float64(len(waits))}
	}()
	l, _ := c.execute(p)
	stop()
	l.bystander = <-noticed
	c.awaitAgreement()
	return l
}

// opsReshard moves the first slots back and forth between two masters.
func opsReshard(c *contest) {
	from, to := c.site.nodes[0], c.site.nodes[1]
	c.makeKeys(c.count)
	slots := slotsFrom(0)
	c.fillSlots(from, slots)
	c.raceMoves(func(tool func() program) lap {
		l := c.executeMove(tool(), from, slots)
		l.checked = c.sizeOf(to)
		expect(l.checked == movedSlots*c.count && c.sizeOf(from) == 0, "the target has %d keys instead of %d", l.checked, movedSlots*c.count)
		from, to = to, from
		return l
	}, func() program {
		return c.ops("reshard", fmt.Sprint("0-", movedSlots-1), c.idOf(to), "-yes")
	}, func() []string {
		return []string{
			"--cluster", "reshard", c.seed(), "--cluster-from", c.idOf(from), "--cluster-to", c.idOf(to),
			"--cluster-slots", strconv.Itoa(movedSlots), "--cluster-yes",
		}
	})
}

// opsRebalance gives the first slots of the first master to the second before each lap. The tools choose which slots
// return, so the slots at all ends of the second master's ranges have keys.
func opsRebalance(c *contest) {
	even, donor := c.slotRanges(c.site.nodes[0]), c.site.nodes[1]
	slots := slotsFrom(0, even[1].Start, even[1].End-movedSlots+1)
	c.makeKeys(c.count)
	c.raceMoves(func(tool func() program) lap {
		must(c.site.flush(c.ctx))
		c.assign(func(slot int) int {
			if slot < movedSlots {
				return 1
			}
			return slices.IndexFunc(even, func(r redis.ClusterSlot) bool { return slot <= r.End })
		})
		c.fillSlots(donor, slots)
		l := c.executeMove(tool(), donor, slots)
		c.expectSize(len(slots) * c.count)
		l.checked = len(slots)*c.count - c.sizeOf(donor)
		expect(l.checked >= (movedSlots-1)*c.count, "only %d keys have moved", l.checked)
		return l
	}, func() program {
		return c.ops("rebalance", "-yes")
	}, func() []string {
		return []string{"--cluster", "rebalance", c.seed(), "--cluster-threshold", "0.01"}
	})
}

// assign gives each slot of an empty cluster to the node whose index `owner` returns.
func (c *contest) assign(owner func(slot int) int) {
	var ids []string
	for _, node := range c.site.nodes {
		ids = append(ids, c.idOf(node))
	}
	for _, r := range c.slotRanges(c.site.nodes[0]) {
		for slot := r.Start; slot <= r.End; slot++ {
			to := owner(slot)
			if ids[to] == r.Nodes[0].ID {
				continue
			}
			// A node that imports a slot raises its epoch when it gets the slot, so that the others accept its claim.
			must(c.site.nodes[to].Do(c.ctx, "cluster", "setslot", slot, "importing", r.Nodes[0].ID).Err())
			for _, node := range append([]*redis.Client{c.site.nodes[to]}, c.site.nodes...) {
				must(node.Do(c.ctx, "cluster", "setslot", slot, "node", ids[to]).Err())
			}
		}
	}
	c.awaitAgreement()
}
