package main

import (
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/slotmesh/slotmesh/batch"
)

// The inputs of a cache of chunks.
var (
	smallChunks = input{count: 500, bytes: 16 * kilobyte}
	largeChunks = input{count: 30, bytes: megabyte}
)

func (c *contest) isChunk(k int, chunk []byte) bool { return c.isValue(k, rueidis.BinaryString(chunk)) }

func (c *contest) readChunks(client batch.Executor, codec batch.BytesCodec, first int, keys []string) (right int, _ error) {
	chunks, err := batch.MGetAs(c.ctx, client, codec, keys)
	for j := range keys {
		chunk, _ := chunks.At(j)
		right += tally(c.isChunk(first+j, chunk))
	}
	return right, err
}

// getChunkCommand makes no copy in either peer.
func (c *contest) getChunkCommand() command {
	get := c.getCommand()
	get.checkGoRedis = func(k int, cmd redis.Cmder) bool { return c.isChunk(k, valueOf(cmd.(*redis.StringCmd).Bytes())) }
	get.checkRueidis = func(k int, r rueidis.RedisResult) bool { return c.isChunk(k, valueOf(r.AsBytes())) }
	return get
}

func mGetBytes(c *contest) {
	c.storeStrings()
	client := c.slotmesh()
	c.raceMany(func(first int, keys []string) (int, error) {
		return c.readChunks(client, batch.BytesCodec{}, first, keys)
	}, c.getChunkCommand())
}

// mGetIntoPool has one caller, whose calls all use the same buffers. go-redis also runs with GetToBuffer, which needs a
// buffer for each key in advance.
func mGetIntoPool(c *contest) {
	c.storeStrings()
	buffers := make([][]byte, c.count)
	for j := range buffers {
		buffers[j] = make([]byte, c.bytes+len("\r\n")) // the room for the line end saves go-redis a read
	}
	take := func(j int) []byte {
		clear(buffers[j][:markLength]) // the value of the last call must not pass the check
		return buffers[j]
	}
	client := c.slotmesh()
	c.raceMany(func(first int, keys []string) (int, error) {
		taken := 0
		return c.readChunks(client, batch.BytesCodec{Alloc: func(int) []byte { taken++; return take(taken - 1) }}, first, keys)
	}, c.getChunkCommand(), bind("go-redis, GetToBuffer", c.goRedis(), func(r redis.UniversalClient, i int) (int, error) {
		first, keys := c.window(i)
		return c.pipeline(r, command{
			goRedis:      func(p redis.Cmdable, k int) redis.Cmder { return p.GetToBuffer(c.ctx, c.keys[k], take(k-first)) },
			checkGoRedis: func(k int, cmd redis.Cmder) bool { return c.isChunk(k, cmd.(*redis.ZeroCopyStringCmd).Bytes()) },
		}, first, len(keys))
	}))
}

func mSetBytes(c *contest) {
	c.expectWrites(func(k int) bool { return c.hasValue(k) && c.expires(k) })
	chunks := make([][]byte, len(c.values))
	for k, value := range c.values {
		chunks[k] = []byte(value)
	}
	set := c.setCommand(func(k int) string { return rueidis.BinaryString(chunks[k]) }, ttl)
	set.goRedis = func(r redis.Cmdable, k int) redis.Cmder { return r.Set(c.ctx, c.keys[k], chunks[k], ttl) }
	client := c.slotmesh()
	c.raceMany(func(first int, keys []string) (int, error) {
		items := make([]batch.Item[[]byte], len(keys))
		for j, key := range keys {
			items[j] = batch.Item[[]byte]{Key: key, Value: chunks[first+j], TTL: ttl}
		}
		return countOf(batch.MSetAs(c.ctx, client, batch.BytesCodec{}, items))
	}, set)
}
