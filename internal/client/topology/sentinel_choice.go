package topology

import (
	"cmp"
	"maps"
	"slices"
)

// A role is what a server says about itself.
type role uint8

const (
	unasked role = iota
	unreachable
	isMaster
	isReplica
	untold // the server answers, but does not tell
)

// An opinion is the last answer of one address of a Sentinel.
type opinion struct {
	report
	seed    bool
	waiting bool // the current query has not ended, so the report is from an earlier one
	settled bool // the Sentinel has named this master for promotionLasts
}

// evidence is all that the choice of the master depends on.
type evidence struct {
	ours     report // the report behind the current slot map; the zero value at the start
	opinions []opinion
	roles    map[string]role
	lost     bool // our master has been unreachable for lostAfter
}

// A choice is the result of chooseMaster.
type choice struct {
	master string   // "" if there is no master yet, and no Sentinel has answered
	needs  []string // servers whose roles must be added to the evidence before the choice counts
	final  bool     // there is no reason to wait for the Sentinels that have not answered yet
}

// chooseMaster decides which server is the master. It does no I/O, and asks for roles only if Sentinels disagree.
//
// An epoch orders the failovers of one deployment, but does not say whose master a server is. So the Sentinels vote,
// and an epoch only counts between two reports that know each other's master.
func chooseMaster(e evidence) choice {
	c := chooser{evidence: e}
	c.countSentinels()
	master, final := c.choose()
	return choice{master, c.needs, final}
}

type chooser struct {
	evidence
	voters    []opinion // the Sentinels that have answered the current query, each once
	seeds     int       // number of seeds, without those that are known to be another seed's Sentinel
	answering int       // number of voters that are seeds
	needs     []string
}

func (c *chooser) countSentinels() {
	for _, seed := range []bool{true, false} {
		for _, o := range c.opinions {
			answered := !o.waiting && o.master != ""
			same := func(v opinion) bool { return v.id == o.id && v.master == o.master } // an ID may be derived from a pod's name
			if o.seed != seed || (answered && o.id != "" && slices.ContainsFunc(c.voters, same)) {
				continue
			}
			if seed {
				c.seeds++
			}
			if answered {
				c.voters = append(c.voters, o)
			}
		}
		if seed {
			c.answering = len(c.voters)
		}
	}
}

func (c *chooser) choose() (master string, final bool) {
	if promoted := c.afterPromotions(c.ours); promoted != c.ours.master {
		return promoted, true
	}
	final = !slices.ContainsFunc(c.opinions, func(o opinion) bool { return o.waiting })
	if len(c.voters) == 0 {
		return c.ours.master, final
	}
	winner, votes := c.vote()
	master = c.afterPromotions(bestReport(c.opinions, winner.master))
	switch {
	case c.ours.master == "":
		return master, final || c.hasMostSeeds(winner)
	case master != c.ours.master && c.mayLeave(winner, votes):
		return master, final || (c.hasMostSeeds(winner) && winner.all > 1)
	case winner.master == c.ours.master:
		// A Sentinel that has failed last time is not worth a wait. If it answers after all, that starts another load.
		final = c.hasMostSeeds(winner) || !slices.ContainsFunc(c.opinions, func(o opinion) bool { return o.waiting && o.err == nil })
	}
	return c.ours.master, final
}

// afterPromotions returns the master that has replaced that of r in failovers, or else the master of r.
//
// One Sentinel is enough. In a planned failover the others learn of it later, and meanwhile the old master accepts
// writes that will be lost. The answer to an earlier query counts too, so that a slow Sentinel is heard.
func (c *chooser) afterPromotions(r report) string {
	for _, o := range c.opinions {
		if o.succeeds(r) && !c.overruled(o, r.master) && c.role(o.master) == isMaster {
			return c.afterPromotions(o.report)
		}
	}
	return r.master
}

// overruled reports whether most seeds stay with the old master, although they have had the time to learn of the
// promotion that o reports, or they take the promoted server for down. The epoch of o is then from an earlier setup.
func (c *chooser) overruled(o opinion, old string) bool {
	seeds, against := 0, 0
	for _, v := range c.opinions {
		if !v.seed {
			continue
		}
		seeds++
		if v.master == old && (o.settled || slices.Contains(v.down, o.master)) {
			against++
		}
	}
	return 2*against > seeds
}

// succeeds reports whether r describes the same servers as old, after a failover.
func (r report) succeeds(old report) bool {
	return r.master != old.master && old.epoch != noEpoch && r.epoch > old.epoch &&
		slices.Contains(r.servers, old.master) && slices.Contains(old.servers, r.master)
}

// A tally has the support for one master.
type tally struct {
	master     string
	votes      int
	seeds, all int // how many seeds, and how many Sentinels of any kind, count for the master
}

func (c *chooser) hasMostSeeds(t tally) bool { return 2*t.seeds > c.seeds }

// vote returns the master with the most votes, and the number of all votes. Sentinels that the client has only learnt of
// have a vote only while most seeds are silent.
//
// A vote for a dead master counts. Otherwise a foreign Sentinel would win during each failover.
func (c *chooser) vote() (winner tally, votes int) {
	var tallies []tally
	for _, v := range c.voters {
		master := c.usualName(c.meantBy(v.report))
		i := slices.IndexFunc(tallies, func(t tally) bool { return t.master == master })
		if i < 0 {
			i, tallies = len(tallies), append(tallies, tally{master: master})
		}
		tallies[i].all++
		if v.seed {
			tallies[i].seeds++
		}
		if v.seed || 2*c.answering <= c.seeds {
			tallies[i].votes++
			votes++
		}
	}
	byVotes := func(a, b tally) int { return cmp.Or(cmp.Compare(a.votes, b.votes), cmp.Compare(a.seeds, b.seeds)) }
	most := slices.MaxFunc(tallies, byVotes)
	tallies = slices.DeleteFunc(tallies, func(t tally) bool { return byVotes(t, most) < 0 })
	return slices.MaxFunc(tallies, func(a, b tally) int {
		return cmp.Or(cmp.Compare(c.rankInTie(a.master), c.rankInTie(b.master)),
			cmp.Compare(bestReport(c.opinions, a.master).epoch, bestReport(c.opinions, b.master).epoch))
	}), votes
}

// meantBy returns the master for which r counts. A Sentinel that was set up with the address of a replica names that
// replica. It counts for the master of which another Sentinel knows this replica.
func (c *chooser) meantBy(r report) string {
	for _, v := range c.voters {
		if v.master != r.master && 2*c.seedsNaming(v.master) > c.seeds {
			return r.master // this vote changes nothing, and its server may be slow to tell its role
		}
	}
	for _, v := range c.voters {
		if v.master != r.master && slices.Contains(v.servers, r.master) && c.role(r.master) == isReplica && c.role(v.master) == isMaster {
			return v.master
		}
	}
	return r.master
}

// usualName returns one address for a master that the Sentinels know under several, such as a name and an IP address.
func (c *chooser) usualName(master string) string {
	id := bestReport(c.voters, master).runIDs[master]
	var names []string
	for _, v := range c.voters {
		if id != "" && v.runIDs[v.master] == id {
			names = append(names, v.master)
		}
	}
	switch {
	case len(names) == 0:
		return master
	case slices.Contains(names, c.ours.master):
		return c.ours.master
	}
	return names[0]
}

func (c *chooser) seedsNaming(master string) (n int) {
	for _, v := range c.voters {
		if v.seed && v.master == master {
			n++
		}
	}
	return n
}

func (c *chooser) rankInTie(master string) int {
	switch role := c.role(master); {
	case master == c.ours.master && role != isReplica:
		return 2
	case role == isMaster:
		return 1
	default:
		return 0
	}
}

// mayLeave reports whether the winner of the vote is strong enough to replace our master. If the other Sentinels are
// silent, the winner may have only the vote of one foreign Sentinel, or of some that have missed a failover.
func (c *chooser) mayLeave(winner tally, votes int) bool {
	alone, outdated := winner.all == 1, c.ours.succeeds(bestReport(c.opinions, winner.master))
	switch {
	case c.hasMostSeeds(winner):
		opposed := slices.ContainsFunc(c.voters, func(v opinion) bool { return v.master == c.ours.master })
		return !alone || !opposed || c.role(c.ours.master) != isMaster
	case c.onlyStrangersName(winner.master):
		return false
	case alone && outdated, 2*winner.votes < votes:
		ours := c.role(c.ours.master)
		return ours == isReplica || (ours == unreachable && c.lost && len(c.voters) == 1 && c.role(winner.master) == isMaster)
	case alone || outdated:
		return c.role(c.ours.master) != isMaster
	default:
		return true
	}
}

// onlyStrangersName reports whether nothing links a master to our deployment but the address of a Sentinel. That
// address may have gone to another deployment.
func (c *chooser) onlyStrangersName(master string) bool {
	knownIDs := append(slices.Collect(maps.Values(c.ours.others)), c.ours.id)
	isOurs := func(server string) bool { return slices.Contains(c.ours.servers, server) }
	return !slices.ContainsFunc(c.voters, func(v opinion) bool {
		mayBeKnown := v.id == "" || slices.Contains(knownIDs, v.id)
		return v.master == master && (mayBeKnown || slices.ContainsFunc(v.servers, isOurs))
	})
}

// role returns the role of the server at addr. If the evidence lacks it, the choice will say so.
func (c *chooser) role(addr string) role {
	if c.roles[addr] == unasked && !slices.Contains(c.needs, addr) {
		c.needs = append(c.needs, addr)
	}
	if c.roles[addr] == untold {
		return isMaster // it is what the Sentinels say
	}
	return c.roles[addr]
}

// bestReport returns the best informed report that names the master, or the zero value. A Sentinel that is new knows
// fewer replicas, and one that is cut off from the master cannot tell which of them are behind.
func bestReport(opinions []opinion, master string) (best report) {
	sight := func(r report) int {
		if slices.Contains(r.down, master) {
			return len(r.replicas)
		}
		return len(r.replicas) + maxInstances + 1
	}
	for _, o := range opinions {
		if o.master == master && (best.master == "" || cmp.Or(cmp.Compare(o.epoch, best.epoch), cmp.Compare(sight(o.report), sight(best))) > 0) {
			best = o.report
		}
	}
	return best
}
