package bridge

import (
	"context"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/routing"
)

// One server runs a pipeline in order, but the masters of a cluster run their shares at the same time. Libraries rely on the order
// where one write tells other processes about another: they store a job, and then queue its ID. They also rely on it to move data: they
// store a copy, and then remove the original. So such a write goes into a later round than the writes before it. A round trip at each
// change of the master would keep the whole order, but would make a bulk load as slow as single commands.

// inRounds divides a pipeline into rounds, or returns nil if it needs only one.
func (s *session) inRounds(ctx context.Context, cmds []redis.Cmder) (rounds [][]redis.Cmder) {
	mayWait := func(cmd redis.Cmder) bool { return rankOf(command.CallOf(cmd)) != stores }
	if s.hasNodeClients || !slices.ContainsFunc(cmds[1:], mayWait) || slices.ContainsFunc(cmds, concernsWholePipeline) {
		return nil // a redis.ClusterClient promises no order between slots
	}
	p := bestSchedule(recordsOf(cmds))
	if len(p.rounds) == 1 || !s.backend.HasSeveralMasters(ctx) {
		return nil
	}
	return p.rounds
}

// concernsWholePipeline reports whether the backend must see cmd together with all other commands of its pipeline.
func concernsWholePipeline(cmd redis.Cmder) bool {
	return cmd.Name() == "wait" || cmd.Name() == "waitaof" || cmd.Name() == "select"
}

// runRounds runs one round after the other. After a write that has failed without a result, it fails the later rounds.
func (s *session) runRounds(ctx context.Context, rounds [][]redis.Cmder) {
	isLost := func(cmd redis.Cmder) bool {
		return command.MayWrite(cmd) && routing.OutcomeOf(cmd.Err()) != routing.Done
	}
	stopped := false
	for _, round := range rounds {
		if stopped {
			spread(errStopped, round)
			continue
		}
		spread(s.backend.ProcessPipeline(ctx, round), round)
		stopped = slices.ContainsFunc(round, isLost)
	}
}
