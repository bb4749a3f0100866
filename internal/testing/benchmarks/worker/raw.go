package worker

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
)

// prepareRaw returns callers that estimate the limit of a cell: they send requests that were encoded in advance, and only
// count the bytes of the replies. Their connections stay open until the worker exits.
//
// There is at most one caller per CPU. Each stands for several callers of the cell, and sends their calls together, as a perfect
// auto-pipeliner would. Beyond a megabyte, that would save no system calls and only fill the servers' buffers.
func prepareRaw(config clients.Config, c Cell) ([]caller, error) {
	client := config.NewGoRedis()
	defer client.Close()
	//lint:ignore SA1019 the measured clients route by it too
	shards, err := client.ClusterSlots(context.Background()).Result()
	if err != nil {
		return nil, err
	}
	callers := make([]caller, min(c.Callers, runtime.GOMAXPROCS(0)))
	together := max(1, min(c.Callers/len(callers), megabyte/(c.Keys*c.Size)))
	names, value := c.Dataset().names(), []byte(valueOf(c.Size))
	rounds := make([]rawRound, max(1, preparedCalls(c, names)/together))
	for i := range rounds {
		rounds[i] = make(rawRound, len(shards))
		for range together {
			rounds[i].addCall(shards, c.Command, randomKeys(names, c.Keys), value)
		}
	}
	for i := range callers {
		conns := make([]net.Conn, len(shards))
		for j, shard := range shards {
			if conns[j], err = net.Dial("tcp", shard.Nodes[0].Addr); err != nil {
				return nil, err
			}
		}
		callers[i] = rawCaller(conns, rounds, together)
	}
	return callers, nil
}

func rawCaller(conns []net.Conn, rounds []rawRound, callsPerRound int) caller {
	buf := make([]byte, 256<<10)
	return func(counter *counter) error {
		for {
			start := time.Now()
			err := rounds[rand.IntN(len(rounds))].exchange(conns, buf)
			counter.addLatency(time.Since(start))
			counter.calls.Add(int64(callsPerRound))
			if err != nil || !counter.running() {
				return err
			}
		}
	}
}

// A rawRound has the requests of one round trip, by shard.
type rawRound []rawRequest

// addCall adds one command for each slot of the keys, or for each key if they get a time to live.
func (round rawRound) addCall(shards []redis.ClusterSlot, command string, keys []string, value []byte) {
	bySlot := make(map[int][]string)
	for _, key := range keys {
		slot := int(hashtag.Slot(key))
		bySlot[slot] = append(bySlot[slot], key)
	}
	for _, slot := range slices.Sorted(maps.Keys(bySlot)) {
		shard := slices.IndexFunc(shards, func(s redis.ClusterSlot) bool { return s.Start <= slot && slot <= s.End })
		switch r, keys := &round[shard], bySlot[slot]; command {
		case "mget":
			r.addRead(keys, len(value))
		case "mset":
			r.addWrite(keys, value)
		case "msetex":
			for _, key := range keys {
				r.add(len(okReply), []byte("set"), []byte(key), value, []byte("ex"), []byte("86400"))
			}
		}
	}
}

// exchange writes to all shards before it reads, so that they work at the same time.
func (round rawRound) exchange(conns []net.Conn, buf []byte) error {
	for i, r := range round {
		unsent := slices.Clone(r.parts) // WriteTo consumes the slice
		if _, err := unsent.WriteTo(conns[i]); err != nil {
			return err
		}
	}
	for i, r := range round {
		for left := r.replyBytes; left > 0; {
			n, err := conns[i].Read(buf)
			if err != nil {
				return err
			}
			left -= n
			if left < 0 || bytes.IndexByte(buf[:n], '-') >= 0 { // only an error or a nil has a minus sign
				return fmt.Errorf("unexpected reply in %.100q", buf[:n])
			}
		}
	}
	return nil
}

// A rawRequest has encoded commands, and the length of their replies in RESP2.
type rawRequest struct {
	parts      net.Buffers
	replyBytes int
}

const okReply = "+OK\r\n"

func (r *rawRequest) addRead(keys []string, size int) {
	name, replyBytes := "get", len(fmt.Sprintf("$%d\r\n\r\n", size))+size
	if len(keys) > 1 {
		name, replyBytes = "mget", len(fmt.Sprintf("*%d\r\n", len(keys)))+len(keys)*replyBytes
	}
	args := [][]byte{[]byte(name)}
	for _, key := range keys {
		args = append(args, []byte(key))
	}
	r.add(replyBytes, args...)
}

func (r *rawRequest) addWrite(keys []string, value []byte) {
	args := [][]byte{[]byte("mset")}
	for _, key := range keys {
		args = append(args, []byte(key), value)
	}
	r.add(len(okReply), args...)
}

// add appends a command. A large value is not copied, so that it stays in the CPU's cache, as it does for the clients.
func (r *rawRequest) add(replyBytes int, args ...[]byte) {
	r.replyBytes += replyBytes
	r.appendf("*%d\r\n", len(args))
	for _, arg := range args {
		r.appendf("$%d\r\n", len(arg))
		if len(arg) < 1<<10 {
			r.appendf("%s\r\n", arg)
		} else {
			r.parts = append(r.parts, arg, []byte("\r\n"))
		}
	}
}

func (r *rawRequest) appendf(format string, args ...any) {
	if r.parts == nil {
		r.parts = net.Buffers{nil}
	}
	last := &r.parts[len(r.parts)-1]
	*last = fmt.Appendf(*last, format, args...)
}
