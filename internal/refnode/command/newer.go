package command

import (
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

// additions lists the commands that are new or changed in versions after Redis 7.0. The list is not complete: it omits
// most of the commands that the node does not implement.
var additions = []struct {
	feature dialect.Feature
	specs   []Spec
}{
	{dialect.ClientInfo, []Spec{clientCommand("setinfo", 4), clientCommand("no-touch", 3)}},
	{dialect.WaitForAOF, []Spec{
		{Name: "waitaof", Arity: 4, Flags: NoScript, Categories: "slow connection", Tips: "request_policy:all_shards response_policy:agg_min"},
	}},
	{dialect.ShardIDs, []Spec{{Name: "cluster|myshardid", Arity: 2, Flags: Stale, Categories: "slow", Tips: "nondeterministic_output"}}},
	{dialect.Conditions, []Spec{writer("delex", -2, "string", 0, RW|Delete), reader("digest", 2, "string")}},
	{dialect.StreamDeletes, []Spec{writer("xackdel", -6, "stream", 0, RW|Update|Delete), writer("xdelex", -5, "stream", 0, RW|Delete)}},
	{dialect.SetManyExpiring, []Spec{{
		Name: "msetex", Arity: -4, Flags: Write | DenyOOM | MovableKeys, Categories: "write string slow",
		Tips:     "request_policy:multi_shard response_policy:all_succeeded",
		KeySpecs: []KeySpec{{Flags: OW | Update, Index: 1, Counted: true, FirstKey: 1, Step: 2}},
	}}},
	{dialect.ValkeyOptions, []Spec{clientCommand("capa", -3)}},
	{dialect.RankWithScore, []Spec{reader("zrank", -3, "sortedset"), reader("zrevrank", -3, "sortedset")}},
	{dialect.DeleteIfEqual, []Spec{writer("delifeq", 3, "string", 0, RW|Access|Delete)}},
	{dialect.FieldExpiry, []Spec{
		writer("hexpire", -6, "hash", 0, RW|Update), writer("hexpireat", -6, "hash", 0, RW|Update),
		writer("hpexpire", -6, "hash", 0, RW|Update), writer("hpexpireat", -6, "hash", 0, RW|Update),
		writer("hpersist", -5, "hash", 0, RW|Update),
		reader("httl", -5, "hash"), reader("hexpiretime", -5, "hash"),
		reader("hpttl", -5, "hash"), reader("hpexpiretime", -5, "hash"),
	}},
	{dialect.FieldCommands, []Spec{
		writer("hgetdel", -5, "hash", 0, RW|Access|Delete),
		writer("hgetex", -5, "hash", 0, RW|Access|Update),
		writer("hsetex", -6, "hash", DenyOOM, RW|Update),
	}},
}

func clientCommand(name string, arity int) Spec {
	return Spec{Name: "client|" + name, Arity: arity, Flags: NoScript | Loading | Stale, Categories: "slow connection"}
}

func reader(name string, arity int, category string) Spec {
	return withOneKey(Spec{Name: name, Arity: arity, Flags: ReadOnly | Fast, Categories: "read " + category + " fast"}, RO|Access)
}

func writer(name string, arity int, category string, flags Flags, use KeyFlags) Spec {
	return withOneKey(Spec{Name: name, Arity: arity, Flags: Write | Fast | flags, Categories: "write " + category + " fast"}, use)
}

func withOneKey(s Spec, use KeyFlags) Spec {
	s.First, s.Last, s.Step, s.KeySpecs = 1, 1, 1, []KeySpec{{Flags: use, Index: 1, Step: 1}}
	return s
}

// specsOf returns the commands of version v. It copies the generated table and applies the additions for v.
func specsOf(v dialect.Version) []Spec {
	specs := slices.Clone(table)
	for _, a := range additions {
		if !v.Has(a.feature) {
			continue
		}
		for _, s := range a.specs {
			if container, _, isSub := strings.Cut(s.Name, "|"); isSub {
				i, _ := position(specs, container)
				specs[i].Subcommands = withSpec(slices.Clone(specs[i].Subcommands), s)
			} else {
				specs = withSpec(specs, s)
			}
		}
	}
	return specs
}

func position(specs []Spec, name string) (i int, found bool) {
	return slices.BinarySearchFunc(specs, name, func(s Spec, name string) int { return strings.Compare(s.Name, name) })
}

func withSpec(specs []Spec, s Spec) []Spec {
	i, found := position(specs, s.Name)
	if !found {
		return slices.Insert(specs, i, s)
	}
	specs[i] = s
	return specs
}
