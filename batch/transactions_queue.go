package batch

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/sha"
)

// A txQueue collects the commands of one transaction after the other. It never sends them.
type txQueue struct {
	redis.Pipeliner
	hasExec bool

	last              lastEvalSha
	source, sourceSHA string // of the script that was hashed last
}

func newTxQueue() *txQueue { return &txQueue{Pipeliner: new(redis.Tx).Pipeline()} }

var errExec = errors.New("the function has called Exec or Pipelined: only queue the commands, which Transactions then sends")

func (q *txQueue) Exec(context.Context) ([]redis.Cmder, error) {
	q.hasExec = true
	return nil, errExec
}

func (q *txQueue) Pipelined(ctx context.Context, _ func(redis.Pipeliner) error) ([]redis.Cmder, error) {
	return q.Exec(ctx)
}

func (q *txQueue) TxPipelined(ctx context.Context, _ func(redis.Pipeliner) error) ([]redis.Cmder, error) {
	return q.Exec(ctx)
}

func (q *txQueue) Pipeline() redis.Pipeliner   { return q }
func (q *txQueue) TxPipeline() redis.Pipeliner { return q }

// go-redis's Script.Run shows its source only after EvalSha has failed with NOSCRIPT. So a queued EvalSha has that error until it
// runs. If the caller looks at the error and then calls Eval for the same script, that command takes the place of the EvalSha.

// A lastEvalSha is the error of the latest EvalSha.
type lastEvalSha struct {
	cmd    *redis.Cmd
	sha    string
	looked bool
}

func (e *lastEvalSha) Error() string { return "NOSCRIPT the transaction has not been sent" }

func (e *lastEvalSha) Is(target error) bool {
	e.looked = e.looked || target == redis.ErrNoScript
	return target == redis.ErrNoScript
}

func (q *txQueue) EvalSha(ctx context.Context, sha1 string, keys []string, args ...any) *redis.Cmd {
	return q.askForSource(sha1, q.Pipeliner.EvalSha(ctx, sha1, keys, args...))
}

func (q *txQueue) EvalShaRO(ctx context.Context, sha1 string, keys []string, args ...any) *redis.Cmd {
	return q.askForSource(sha1, q.Pipeliner.EvalShaRO(ctx, sha1, keys, args...))
}

func (q *txQueue) Eval(ctx context.Context, script string, keys []string, args ...any) *redis.Cmd {
	q.dropEvalSha(ctx, script)
	return q.Pipeliner.Eval(ctx, script, keys, args...)
}

func (q *txQueue) EvalRO(ctx context.Context, script string, keys []string, args ...any) *redis.Cmd {
	q.dropEvalSha(ctx, script)
	return q.Pipeliner.EvalRO(ctx, script, keys, args...)
}

func (q *txQueue) askForSource(sha1 string, cmd *redis.Cmd) *redis.Cmd {
	q.last = lastEvalSha{cmd: cmd, sha: sha1}
	cmd.SetErr(&q.last)
	return cmd
}

func (q *txQueue) dropEvalSha(ctx context.Context, script string) {
	cmds := q.Cmds()
	if !q.last.looked || len(cmds) == 0 || cmds[len(cmds)-1] != redis.Cmder(q.last.cmd) {
		return
	}
	if q.sourceSHA == "" || script != q.source {
		q.source, q.sourceSHA = script, sha.Hex([]byte(script))
	}
	if strings.EqualFold(q.last.sha, q.sourceSHA) {
		earlier := slices.Clone(cmds[:len(cmds)-1])
		q.Discard()
		_ = q.BatchProcess(ctx, earlier...) // it only appends
	}
}
