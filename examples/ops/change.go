package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/slotmap"
)

func (s *session) moveFlags(o *admin.MoveOptions) {
	s.flags.Var((*duration)(&o.MaxStall), "max-stall", "`duration` for which a batch of keys should block a master (default 1ms, or two round trips if longer)")
	s.flags.IntVar(&o.Parallel, "parallel", 4, "pairs of masters that work at the same time")
	s.flags.Var((*byteCount)(&o.MaxKeyBytes), "max-key-bytes", "`size` of the largest key that may move (default by cluster-node-timeout)")
	s.flags.BoolVar(&o.KeyByKey, "key-by-key", false, "move keys with MIGRATE, as by default, but do not look for slots that need -atomic")
	s.flags.BoolVar(&o.Atomic, "atomic", false, "use the servers' atomic migration, which is faster but can lose writes")
	s.flags.BoolVar(&o.AllowEviction, "allow-eviction", false, "fill masters until they evict keys; a cache that evicts anyway does not need it")
	s.flags.BoolVar(&o.SetAsideConflicts, "set-aside-conflicts", false, "keep the hidden one of two different values under a new key")
}

func create(s *session) work {
	replicas := s.flags.Int("replicas", 0, "replicas for each master")
	alias(s.flags, "cluster-replicas", "replicas")
	return s.planned(func(ctx context.Context, args []string) (*admin.Plan, error) {
		return s.admin.Create(ctx, args, *replicas)
	})
}

func add(s *session) work {
	master := s.flags.String("replica-of", "", "add the node as a replica of this `master`")
	s.connection.finishers = append(s.connection.finishers, func() (err error) {
		*master, err = s.connection.Node(*master)
		return err
	})
	return s.planned(func(ctx context.Context, args []string) (*admin.Plan, error) {
		return s.admin.AddNode(ctx, args[0], *master)
	})
}

func remove(s *session) work {
	var o admin.MoveOptions
	s.moveFlags(&o)
	return s.planned(func(ctx context.Context, args []string) (*admin.Plan, error) { return s.admin.RemoveNode(ctx, args, o) })
}

func failover(s *session) work {
	var o admin.ForceOptions
	force := s.flags.Bool("force", false, "replace a master that is down, and lose the writes that the replica lacks")
	s.flags.BoolVar(&o.Takeover, "takeover", false, "like -force, but without the votes of the other masters")
	return s.planned(func(ctx context.Context, args []string) (*admin.Plan, error) {
		if *force || o.Takeover {
			return s.admin.ForceFailover(ctx, args[0], o)
		}
		return s.admin.Failover(ctx, args[0])
	})
}

func reshard(s *session) work {
	var o admin.MoveOptions
	s.moveFlags(&o)
	count := s.flags.Int("count", 0, "move this many slots, from the masters that have the most")
	from := s.flags.String("from", "", "with -count, take the slots only from these `masters`, with commas between them")
	var sources []string
	s.connection.finishers = append(s.connection.finishers, func() (err error) {
		for name := range strings.FieldsSeq(strings.ReplaceAll(*from, ",", " ")) {
			if name, err = s.connection.Node(name); err != nil {
				return err
			}
			if name != "all" { // as in redis-cli
				sources = append(sources, name)
			}
		}
		return nil
	})
	return s.planned(func(ctx context.Context, args []string) (*admin.Plan, error) {
		named, to := strings.Join(args[:len(args)-1], " "), args[len(args)-1]
		if *count != 0 && named == "" {
			return s.reshardCount(ctx, to, *count, sources, o)
		}
		slots, err := admin.ParseSlots(named)
		if err != nil {
			return nil, usageError{err}
		}
		if len(args) == 1 || *count != 0 || *from != "" {
			return nil, s.usage("ops reshard SLOTS MASTER, or ops reshard -count N [-from MASTERS] MASTER")
		}
		return s.admin.Reshard(ctx, to, slots, o)
	})
}

func (s *session) reshardCount(ctx context.Context, to string, count int, sources []string, o admin.MoveOptions) (*admin.Plan, error) {
	slots, err := s.admin.PickSlots(ctx, to, count, sources)
	if err != nil {
		return nil, err
	}
	plan, err := s.admin.Reshard(ctx, to, slots, o)
	if err == nil {
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("each run with -count moves more slots: to resume this one, run ops reshard %s %s", format(slots), to))
	}
	return plan, err
}

func format(slots []slotmap.Range) string {
	words := make([]string, len(slots))
	for i, r := range slots {
		words[i] = r.String()
	}
	return strings.Join(words, ",")
}

func rebalance(s *session) work {
	o := admin.RebalanceOptions{Weights: map[string]float64{}}
	s.moveFlags(&o.MoveOptions)
	s.flags.StringVar((*string)(&o.By), "by", "slots", "slots, keys, memory or traffic")
	s.flags.Float64Var(&o.Tolerance, "tolerance", 0, "accepted deviation, as a fraction (default 0 for slots, else 0.02)")
	weights := pairs(s.flags, "weight", "the share of a master: `node=number`")
	s.connection.finishers = append(s.connection.finishers, func() (err error) {
		for node, text := range weights {
			if node, err = s.connection.Node(node); err != nil {
				return err
			}
			if o.Weights[node], err = strconv.ParseFloat(text, 64); err != nil {
				return fmt.Errorf("the weight %q is not a number", text)
			}
		}
		return nil
	})
	return s.planned(func(ctx context.Context, _ []string) (*admin.Plan, error) { return s.admin.Rebalance(ctx, o) })
}

func fix(s *session) work {
	var o admin.FixOptions
	s.moveFlags(&o.MoveOptions)
	s.flags.BoolVar(&o.SetAsideStrays, "set-aside-strays", false, "keep stray keys under new names, so that deleted keys do not return")
	s.flags.Func("give-up", "`slots` whose keys on failed nodes may be lost", func(text string) (err error) {
		o.GiveUp, err = admin.ParseSlots(text)
		return err
	})
	return s.planned(func(ctx context.Context, _ []string) (*admin.Plan, error) { return s.admin.Fix(ctx, o) })
}
