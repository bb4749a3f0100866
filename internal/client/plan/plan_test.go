package plan

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

var vocabulary = map[string]Command{
	"get": {Access: Read}, "set": {Access: Write}, "blpop": {Access: Write, Blocks: true},
	"mget": {Access: Read, Slot: NoSlot}, "flushall": {Access: Write, Slot: NoSlot},
	"eval": {Access: Write, Slot: AnySlot, AvoidsMulti: true}, "publish": {Slot: AnySlot},
	"scan": {Kind: MultiStep, Access: Read, Slot: NoSlot}, "select": {Kind: Guard, Slot: NoSlot}, "wait": {Kind: Wait, Slot: NoSlot},
	"multi": {Kind: Multi, Slot: NoSlot}, "exec": {Kind: Exec, Slot: NoSlot}, "discard": {Kind: Discard, Slot: NoSlot},
}

// parse reads commands such as "get:a" and "mget:a:b". Each key has a slot of its own.
func parse(words []string) (cmds []Command, keys func(int) []string) {
	for _, word := range words {
		name, key, _ := strings.Cut(word, ":")
		c := vocabulary[name]
		if len(key) == 1 {
			c.Slot = int32(key[0])
		}
		cmds = append(cmds, c)
	}
	return cmds, func(i int) []string { return strings.Split(words[i], ":")[1:] }
}

func TestStagesOfEachKindOfPipeline(t *testing.T) {
	names := map[Action]string{
		Round: "round", Procedure: "procedure", Transaction: "tx", ImplicitTransaction: "implicit", OneConnection: "conn", WaitEachRound: "rounds", Skip: "skip",
		RefuseGuarded: "guarded", RefuseOpenMulti: "open", RefuseLoneWait: "lone", RefuseScatteredWait: "scattered", RefuseLateWait: "late",
	}
	cluster, plain := Rules{Slots: true}, Rules{}
	for _, test := range []struct {
		rules          Rules
		pipeline, want string
	}{
		{cluster, "", ""},
		{cluster, "set:a get:b mget:a:b flushall blpop:a", "round(set:a get:b mget:a:b flushall blpop:a)"},
		{cluster, "scan set:a scan scan get:a", "procedure(scan) round(set:a) procedure(scan) procedure(scan) round(get:a)"},
		{cluster, "get:a multi set:a exec get:a", "round(get:a) tx(multi set:a exec) round(get:a)"},
		{cluster, "multi set:a exec wait wait get:b", "tx(multi set:a exec wait wait) round(get:b)"},
		{cluster, "multi exec multi set:a discard get:a", "skip(multi exec) skip(multi set:a discard) round(get:a)"},
		{cluster, "set:a multi set:b", "round(set:a) open(multi set:b)"},
		{cluster, "set:a exec", "round(set:a exec)"},
		{cluster, "set:a publish wait set:b wait", "implicit(set:a publish wait) implicit(set:b wait)"},
		{cluster, "blpop:a wait", "conn(blpop:a wait)"},
		{cluster, "blpop:a set:a wait", "conn(blpop:a set:a wait)"},
		{plain, "blpop:a set:a wait", "conn(blpop:a set:a wait)"},
		{cluster, "eval:a set:a wait", "rounds(eval:a set:a wait)"},
		{cluster, "eval:a blpop:a wait", "conn(eval:a blpop:a wait)"},
		{plain, "eval:a set:a wait", "implicit(eval:a set:a wait)"},
		{cluster, "wait set:a wait", "lone(wait) implicit(set:a wait)"},
		{cluster, "set:a set:b wait set:a wait", "rounds(set:a set:b wait) implicit(set:a wait)"},
		{cluster, "set:a scan wait", "round(set:a) procedure(scan) scattered(wait)"},
		{cluster, "set:a multi set:a exec wait", "round(set:a) tx(multi set:a exec) late(wait)"},
		{plain, "set:a select set:a", "guarded(set:a select set:a)"},
	} {
		words := strings.Fields(test.pipeline)
		cmds, _ := parse(words)
		var got []string
		for _, s := range Stages(nil, cmds, test.rules) {
			got = append(got, names[s.Action]+"("+strings.Join(words[s.From:s.To], " ")+")")
		}
		require.Equal(t, test.want, strings.Join(got, " "))
	}
}

func TestReadsOfEachKindOfPipeline(t *testing.T) {
	sparing := Rules{SparesMasters: true}
	for _, test := range []struct {
		rules     Rules
		pipeline  string
		want      Placement
		conflicts string
	}{
		{Rules{}, "get:a mget:a:b scan", AsChosen, ""},
		{Rules{}, "get:a set:b", AtMasters, ""},
		{Rules{}, "eval get:a", AtMasters, ""},
		{Rules{}, "publish get:a", AtAvailableMasters, ""},
		{Rules{ReplicasRunAll: true}, "publish get:a", AsChosen, ""},
		{sparing, "publish get:a scan", AsChosen, ""},
		{sparing, "get:a get:b set:a mget:b:a mget:b:c scan", AsChosen, "get:a mget:b:a scan"},
		{sparing, "get:a eval get:b", AsChosen, "get:a get:b"},
	} {
		words := strings.Fields(test.pipeline)
		cmds, keys := parse(words)
		require.Equal(t, test.want, Reads(cmds, test.rules, keys), test.pipeline)
		var conflicts []string
		for i, c := range cmds {
			if c.Conflicts {
				conflicts = append(conflicts, words[i])
			}
		}
		require.Equal(t, test.conflicts, strings.Join(conflicts, " "), test.pipeline)
	}
}

// Two commands keep their order if both run at the master, either in successive stages or in one write.
func TestNoPlanReordersCommandsThatConflict(t *testing.T) {
	choices := strings.Fields("get:a get:b get:c set:a set:b blpop:a mget:a:b mget:b:c flushall eval publish scan wait multi exec discard")
	random := rand.New(rand.NewPCG(testseed.First(t), 0))
	for range 5000 {
		words := make([]string, random.IntN(10))
		for i := range words {
			words[i] = choices[random.IntN(len(choices))]
		}
		rules := Rules{Slots: random.IntN(2) == 0, SparesMasters: random.IntN(2) == 0, ReplicasRunAll: random.IntN(2) == 0}
		cmds, keys := parse(words)
		planned := 0
		for _, s := range Stages(nil, cmds, rules) {
			require.Equal(t, planned, s.From, words)
			require.Greater(t, s.To, s.From, words)
			require.False(t, s.Action == Round && slices.Contains(words[s.From:s.To], "scan"), "a scan is not one write: %v", words)
			planned = s.To
		}
		require.Len(t, cmds, planned, words)

		placement := Reads(cmds, rules, keys)
		for r, read := range cmds {
			for w, write := range cmds {
				overlap := len(keys(r)) == 0 || len(keys(w)) == 0 || slices.Contains(keys(r), keys(w)[0])
				if read.Access == Read && write.Access == Write && overlap {
					require.True(t, placement == AtMasters || read.Conflicts, "command %d of %v may run at a replica", r, words)
				}
			}
		}
	}
}

func TestPlanOfOneRoundAllocatesNothing(t *testing.T) {
	cmds, keys := parse(strings.Fields("set:a get:a get:b"))
	require.Zero(t, testing.AllocsPerRun(100, func() {
		var few [1]Stage
		Stages(few[:0], cmds, Rules{Slots: true})
		Reads(cmds, Rules{Slots: true}, keys)
	}))
}
