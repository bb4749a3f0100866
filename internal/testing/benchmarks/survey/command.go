package main

import (
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
)

// ttl is longer than any cell takes.
const ttl = time.Hour

// A command is one command for the key k, as a user of each peer writes it. The checks get only replies without an error.
type command struct {
	goRedis      func(r redis.Cmdable, k int) redis.Cmder
	checkGoRedis func(k int, cmd redis.Cmder) bool
	rueidis      func(b rueidis.Builder, k int) rueidis.Completed
	checkRueidis func(k int, r rueidis.RedisResult) bool
}

// raceCommand races calls of one command each. `ours` has the API of go-redis.
func (c *contest) raceCommand(ours redis.UniversalClient, cmd command) {
	c.raceSingle(func(k int) (int, error) { return cmd.run(ours, k) }, cmd)
}

// raceSingle races our call for the key k against one command of the peers.
func (c *contest) raceSingle(ours func(k int) (int, error), cmd command) {
	c.raceCalls(slices.Concat(
		[]call{{ourName, func(i int) (int, error) { return ours(i % len(c.keys)) }}},
		c.withGoRedis(func(r redis.UniversalClient, i int) (int, error) { return cmd.run(r, i%len(c.keys)) }),
		c.withRueidis(func(r rueidis.Client, i int) (int, error) {
			k := i % len(c.keys)
			return cmd.countRueidis(k, r.Do(c.ctx, cmd.rueidis(r.B(), k)))
		}))...)
}

func (cmd command) run(r redis.Cmdable, k int) (int, error) {
	return cmd.countGoRedis(k, cmd.goRedis(r, k))
}

// raceMany races our call for a window of keys against a pipeline of the peers, with one command for each key.
func (c *contest) raceMany(ours func(first int, keys []string) (int, error), cmd command, morePeers ...call) {
	calls := []call{
		{ourName, func(i int) (int, error) { return ours(c.window(i)) }},
		bind("go-redis", c.goRedis(), func(r redis.UniversalClient, i int) (int, error) {
			first, keys := c.window(i)
			return c.pipeline(r, cmd, first, len(keys))
		}),
	}
	if c.callers > 1 {
		async := must1(c.goRedis().AsyncAutoPipelineWithOptions(fullDuplex()))
		calls = append(calls, call{"go-redis, full duplex", func(i int) (int, error) {
			first, keys := c.window(i)
			return cmd.submit(async, first, len(keys))
		}})
	}
	c.raceCalls(slices.Concat(calls, morePeers, c.withRueidis(func(r rueidis.Client, i int) (int, error) {
		first, keys := c.window(i)
		return c.doMulti(r, cmd, first, len(keys))
	}))...)
}

// pipeline, submit and doMulti run a command for n keys from `first` on, and return the number of right replies.

func (c *contest) pipeline(r redis.Cmdable, cmd command, first, n int) (int, error) {
	p := r.Pipeline()
	for k := first; k < first+n; k++ {
		cmd.goRedis(p, k)
	}
	replies, err := p.Exec(c.ctx)
	if err != nil {
		return 0, err
	}
	return cmd.countGoRedis(first, replies...)
}

func (cmd command) submit(async *redis.AutoPipeliner, first, n int) (int, error) {
	replies := make([]redis.Cmder, n)
	for j := range replies {
		replies[j] = cmd.goRedis(async, first+j)
	}
	return cmd.countGoRedis(first, replies...)
}

// doMulti is faster than the helpers of rueidis, such as MGet, which build a map.
func (c *contest) doMulti(r rueidis.Client, cmd command, first, n int) (int, error) {
	commands := make(rueidis.Commands, n)
	for j := range commands {
		commands[j] = cmd.rueidis(r.B(), first+j)
	}
	return cmd.countRueidis(first, r.DoMulti(c.ctx, commands...)...)
}

func (cmd command) countGoRedis(first int, replies ...redis.Cmder) (right int, _ error) {
	for j, reply := range replies {
		if err := reply.Err(); err != nil {
			return 0, err
		}
		right += tally(cmd.checkGoRedis(first+j, reply))
	}
	return right, nil
}

func (cmd command) countRueidis(first int, replies ...rueidis.RedisResult) (right int, _ error) {
	for j, reply := range replies {
		if err := reply.Error(); err != nil {
			return 0, err
		}
		right += tally(cmd.checkRueidis(first+j, reply))
	}
	return right, nil
}

// valueOf returns the value of a conversion, or the zero value if it has failed. No check accepts that value.
func valueOf[T any](value T, err error) (_ T) {
	if err != nil {
		return
	}
	return value
}

func (c *contest) getCommand() command {
	return command{
		func(r redis.Cmdable, k int) redis.Cmder { return r.Get(c.ctx, c.keys[k]) },
		func(k int, cmd redis.Cmder) bool { return c.isValue(k, cmd.(*redis.StringCmd).Val()) },
		func(b rueidis.Builder, k int) rueidis.Completed { return b.Get().Key(c.keys[k]).Build() },
		func(k int, r rueidis.RedisResult) bool { return c.isValue(k, valueOf(r.ToString())) },
	}
}

// setCommand sets a key to the result of `value`, with a time to live unless that is 0.
func (c *contest) setCommand(value func(k int) string, ttl time.Duration) command {
	return command{
		func(r redis.Cmdable, k int) redis.Cmder { return r.Set(c.ctx, c.keys[k], value(k), ttl) },
		func(_ int, cmd redis.Cmder) bool { return cmd.(*redis.StatusCmd).Val() == "OK" },
		func(b rueidis.Builder, k int) rueidis.Completed {
			if ttl == 0 {
				return b.Set().Key(c.keys[k]).Value(value(k)).Build()
			}
			return b.Set().Key(c.keys[k]).Value(value(k)).Ex(ttl).Build()
		},
		func(_ int, r rueidis.RedisResult) bool { return valueOf(r.ToString()) == "OK" },
	}
}

func (c *contest) value(k int) string { return c.values[k] }

// countingCommand returns a command whose reply must be a positive number.
func countingCommand(goRedis func(redis.Cmdable, int) redis.Cmder, build func(rueidis.Builder, int) rueidis.Completed) command {
	return command{
		goRedis, func(_ int, cmd redis.Cmder) bool { return cmd.(*redis.IntCmd).Val() > 0 },
		build, func(_ int, r rueidis.RedisResult) bool { return valueOf(r.AsInt64()) > 0 },
	}
}

func (c *contest) incrCommand() command {
	return countingCommand(
		func(r redis.Cmdable, k int) redis.Cmder { return r.Incr(c.ctx, c.keys[k]) },
		func(b rueidis.Builder, k int) rueidis.Completed { return b.Incr().Key(c.keys[k]).Build() })
}

func (c *contest) unlinkCommand() command {
	return countingCommand(
		func(r redis.Cmdable, k int) redis.Cmder { return r.Unlink(c.ctx, c.keys[k]) },
		func(b rueidis.Builder, k int) rueidis.Completed { return b.Unlink().Key(c.keys[k]).Build() })
}

// loadScript loads a script into all masters, and returns its digest.
func (c *contest) loadScript(source string) string {
	return must1(c.site.admin.ScriptLoad(c.ctx, source).Result())
}
