package slotmesh

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"
)

// A limiterHook asks the Limiter of redis.Options before each command or pipeline.
type limiterHook struct{ redis.Limiter }

func (limiterHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (l limiterHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		return l.run(func() error { return next(ctx, cmd) }, cmd)
	}
}

func (l limiterHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return l.run(func() error { return next(ctx, cmds) }, cmds...)
	}
}

func (l limiterHook) run(send func() error, cmds ...redis.Cmder) (err error) {
	if err = l.Allow(); err != nil {
		for _, cmd := range cmds {
			cmd.SetErr(err)
		}
		return err
	}
	defer func() { l.ReportResult(err) }() // a Limiter may count the running calls, so a panic must not skip this
	return send()
}

// A recorderHook reports each command and pipeline to the OTelRecorder of go-redis's options. It names no connection, as
// go-redis does for a call that got none.
type recorderHook struct {
	recorder redis.OTelRecorder
	db       int
}

func (recorderHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h recorderHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		begun := time.Now()
		err := next(ctx, cmd)
		h.recorder.RecordOperationDuration(ctx, time.Since(begun), cmd, knownAttempts(err), err, nil, h.db)
		return err
	}
}

func (h recorderHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		name := "PIPELINE"
		if len(cmds) > 0 && cmds[0].Name() == "multi" {
			name = "MULTI"
		}
		begun := time.Now()
		err := next(ctx, cmds)
		h.recorder.RecordPipelineOperationDuration(ctx, time.Since(begun), name, len(cmds), knownAttempts(err), err, nil, h.db)
		return err
	}
}

// knownAttempts returns the number of attempts that err names, and at least 1.
func knownAttempts(err error) int {
	if e, ok := errors.AsType[*Error](err); ok {
		return max(1, e.Attempts)
	}
	return 1
}
