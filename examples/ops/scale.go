package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/admin"
)

func scale(s *session) work {
	nodes := &localNodes{}
	o := admin.ScaleOptions{Provisioner: nodes}
	s.moveFlags(&o.MoveOptions)
	s.flags.IntVar(&o.Replicas, "replicas", 0, "replicas for each new master")
	s.flags.StringVar(&nodes.server, "server", "redis-server", "`program` of new nodes")
	s.flags.StringVar(&nodes.config, "config", os.DevNull, "configuration `file` of new nodes")
	shards := s.flags.Int("shards", 0, "the number of shards; without it, the bands decide")
	watch := 10 * time.Second
	s.flags.Var((*duration)(&watch), "watch", "`duration` for which the load must be outside a band")
	policy := s.policyFlags()
	return s.planned(func(ctx context.Context, args []string) (*admin.Plan, error) {
		nodes.dir, nodes.tls = args[0], s.connection.TLS.Wanted()
		if *shards != 0 {
			s.unused("beside -shards", "min", "max", "memory", "ops", "connections", "watch")
			return s.admin.Scale(ctx, *shards, o)
		}
		d, err := s.decide(ctx, *policy, watch)
		if err != nil {
			return nil, err
		}
		d.Reason = admin.ForOperators(d.Reason)
		err = s.table(d, func(w io.Writer) { fmt.Fprintf(w, "-shards %d (%+d): %s\n", d.Shards, d.Change, d.Reason) })
		if err != nil || d.Change == 0 {
			return nil, cmp.Or[error](err, exitCode(exitOK))
		}
		return s.admin.Scale(ctx, d.Shards, o)
	})
}

func (s *session) policyFlags() *admin.Policy {
	var p admin.Policy
	s.flags.IntVar(&p.MinShards, "min", 3, "fewest shards")
	s.flags.IntVar(&p.MaxShards, "max", 8, "most shards")
	for name, band := range map[string]*admin.Band{"memory": &p.MemoryBytes, "ops": &p.Operations, "connections": &p.Connections} {
		s.flags.Func(name, "band for each master: `low:high`", func(text string) error {
			low, high, _ := strings.Cut(text, ":")
			var lowErr, highErr error
			band.Low, lowErr = parseAmount(low)
			if band.High, highErr = parseAmount(high); lowErr != nil || highErr != nil {
				return errors.New("want two numbers, such as 1000:5000 or 2gb:6gb")
			}
			return nil
		})
	}
	return &p
}

func (s *session) decide(ctx context.Context, policy admin.Policy, watch time.Duration) (admin.Decision, error) {
	var samples []*admin.Metrics
	for start := time.Now(); len(samples) == 0 || time.Since(start) < watch; {
		m, err := s.admin.Metrics(ctx) // takes at least half a second
		if err != nil {
			return admin.Decision{}, err
		}
		samples = append(samples, m)
	}
	return policy.Decide(samples...)
}
