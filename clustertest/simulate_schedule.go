package clustertest

import (
	"fmt"
	"hash/fnv"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A schedule has all that is needed to repeat a run.
type schedule struct {
	seed   uint64 // determines the delays of requests, and the random choices of the nodes
	faults []plannedFault
}

// A plannedFault begins when a certain request reaches a node. Faults at random times would mostly hit nothing.
type plannedFault struct {
	command string // in upper case
	nth     int    // which of the requests with that command, from 1
	kind    *simFault
	lasts   time.Duration
}

// drawSchedule returns the schedule for a seed. The map has the number of requests for each command.
func drawSchedule(seed uint64, counts map[string]int, kinds []*simFault) schedule {
	const mostFaults = 6
	random, plan := rand.New(rand.NewPCG(seed, 1)), schedule{seed: seed}
	commands := slices.Sorted(maps.Keys(counts))
	var f plannedFault
	for i := range 1 + random.IntN(mostFaults) {
		if i > 0 && random.IntN(4) == 0 {
			f.nth++ // often the retry of the request that the previous fault has hit
		} else {
			// The command comes first, so that frequent commands do not hide rare ones. Early requests are preferred,
			// because the later ones often only poll.
			f.command = commands[random.IntN(len(commands))]
			f.nth = 1 + random.IntN(counts[f.command])
			if random.IntN(2) == 0 {
				f.nth = 1 + random.IntN(f.nth)
			}
		}
		f.kind, f.lasts = kinds[random.IntN(len(kinds))], 0
		if low, high := float64(f.kind.shortest), float64(f.kind.longest); high > 0 {
			f.lasts = time.Duration(low * math.Pow(high/low, random.Float64())).Round(time.Millisecond)
		}
		plan.faults = append(plan.faults, f)
	}
	return plan
}

// jitter returns a duration below limit that depends only on the seed and the other arguments.
func (plan schedule) jitter(limit time.Duration, about ...any) time.Duration {
	hash := fnv.New64a()
	fmt.Fprintln(hash, about...)
	return time.Duration(rand.NewPCG(plan.seed, hash.Sum64()).Uint64() % uint64(limit))
}

const noFaults = "none"

// formatFaults returns the value of SLOTMESH_FAULTS, such as "SET:1:crash:25s,GET:2:reset-request:0s". The seed alone
// would not repeat the faults: they also depend on the requests of earlier runs, and some were dropped.
func formatFaults(faults []plannedFault) string {
	if len(faults) == 0 {
		return noFaults
	}
	var texts []string
	for _, f := range faults {
		texts = append(texts, fmt.Sprintf("%s:%d:%s:%v", f.command, f.nth, f.kind.name, f.lasts))
	}
	return strings.Join(texts, ",")
}

// parseFaults is the reverse of formatFaults. It accepts only the given kinds.
func parseFaults(text string, kinds []*simFault) (faults []plannedFault, err error) {
	if text == noFaults {
		return nil, nil
	}
	for one := range strings.SplitSeq(text, ",") {
		fields := strings.Split(one, ":")
		if len(fields) != 4 {
			return nil, fmt.Errorf("%q does not have four parts", one)
		}
		nth, errNth := strconv.Atoi(fields[1])
		kind := slices.IndexFunc(kinds, func(k *simFault) bool { return k.name == fields[2] })
		lasts, errLasts := time.ParseDuration(fields[3])
		if errNth != nil || kind < 0 || errLasts != nil || lasts < 0 || lasts > kinds[kind].longest {
			return nil, fmt.Errorf("%q is no fault of this simulation", one)
		}
		faults = append(faults, plannedFault{fields[0], nth, kinds[kind], lasts})
	}
	return faults, nil
}
