package cache

import (
	"context"
	"math"
	"math/rand/v2"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/testseed"
)

// put stores a reply in the cache, as if the reply had arrived on the connection that belongs to the Link l.
func put(l *Link, key, variant string, reply []byte) {
	s := l.store
	n := s.nameOf(key, []byte(variant))
	if e := s.reserve(&n, s.shardOf(n.keyHash).find(&n), s.now(), false); e != nil {
		l.Answered(&Ticket{entries: []*entry{e}, sentAt: e.readAt})
		s.fill(e, reply, e.readAt+time.Hour)
		s.release(e)
	}
}

const decodedSize = 1000

// read simulates a cached read. On a hit it offers a decoded value, and returns the reply. On a miss it fills the entry if the cache admits it.
func read(l *Link, key, variant string) []byte {
	var v View
	v.Open(context.Background(), l.store, false)
	n := l.store.nameOf(key, []byte(variant))
	switch e, verdict := v.judge(&n); verdict {
	case Hit:
		v.peeked = e
		v.KeepDecoded(key, decodedSize)
		return e.reply
	case Fetch:
		put(l, key, variant, []byte(key+"/"+variant))
	}
	return nil
}

func heap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// The test fills the same Store with values of different sizes. Many small values make the hash tables grow. When
// fewer, larger values replace them, the tables must shrink, or the Store would exceed its memory limit.
func TestHeavy_HeapStaysWithinTheLimit(t *testing.T) {
	integration.Require(t) // slow
	const limit = 16 << 20
	s, value := New(Options{MaxBytes: limit}, nil), make([]byte, 1<<20)
	l, before := s.NewLink("", false), heap()
	for _, phase := range []struct{ count, size int }{{integration.Size(200_000, 1_000_000), 16}, {100, 1 << 20}, {20_000, 1025}} {
		for i := range phase.count {
			put(l, "key:"+strconv.Itoa(i), "", value[:phase.size])
			if i%(phase.count/4) == 0 {
				require.LessOrEqual(t, heap()-before, int64(limit))
			}
		}
		used := heap() - before
		t.Logf("%d values of %d bytes: %d entries in %d bytes of heap", phase.count, phase.size, s.Stats().Entries, used)
		require.LessOrEqual(t, used, int64(limit))
		require.Greater(t, used, int64(limit*2/3), "the cache uses its memory")
	}
	runtime.KeepAlive(value)
}

func TestFullCacheKeepsPopularKeysAndAcceptsNewOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(Options{MaxEntries: 1000}, nil).NewLink("", false)
		hits := func(prefix string, n int) (hits int) {
			for i := range n {
				if read(l, prefix+strconv.Itoa(i), "") != nil {
					hits++
				}
			}
			return hits
		}
		const kept = 498 // the seed of the hashes is random, and about one in a thousand costs a popular key
		hits("popular", 500)
		require.GreaterOrEqual(t, hits("popular", 500), kept)
		require.Zero(t, hits("scan", 20_000))
		require.GreaterOrEqual(t, hits("popular", 500), kept)
		for range 5 {
			hits("new", 200)
		}
		require.Greater(t, hits("new", 200), 150)
		require.GreaterOrEqual(t, hits("popular", 500), kept)
	})
}

func TestConcurrentChangesKeepTheCountsRight(t *testing.T) {
	t.Run("entries", func(t *testing.T) { changeConcurrently(t, Options{MaxEntries: 800}) })
	t.Run("bytes", func(t *testing.T) { changeConcurrently(t, Options{MaxBytes: 150_000}) })
}

func changeConcurrently(t *testing.T, opts Options) {
	s, seed := New(opts, nil), testseed.First(t)
	var callers sync.WaitGroup
	for i := range uint64(4) {
		callers.Go(func() {
			l, random := s.NewLink("", false), rand.New(rand.NewPCG(seed, i))
			for range 20_000 {
				key, variant := strconv.Itoa(random.IntN(100)), strconv.Itoa(random.IntN(20))
				switch n := random.IntN(5000); {
				case n == 0:
					l.Pushed([]byte(string(invalidation) + "_\r\n"))
					s.sweep(s.now())
				case n < 50:
					s.Wrote([]any{"del", key}, -1)
				default:
					if reply := read(l, key, variant); reply != nil {
						assert.Equal(t, key+"/"+variant, string(reply))
					}
				}
			}
		})
	}
	callers.Wait()
	require.Positive(t, s.Stats().Evictions)
	s.sweep(math.MaxInt64)
	require.Equal(t, []int64{0, 0}, []int64{s.Stats().Entries, s.Stats().Bytes})
	require.Zero(t, s.decodedBytes.Load())
	for i := range s.shards {
		require.Zero(t, s.shards[i].decoded)
		require.Zero(t, s.shards[i].linked)
		require.Zero(t, s.shards[i].lists)
		require.Zero(t, s.shards[i].readTimes)
	}
}

func TestHitAllocatesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, args := New(Options{}, nil).NewLink("", false), []any{"hget", "k", "field"}
		info, _ := command.LookupArgs(args)
		variant, _ := appendVariant(nil, info.Name, args)
		put(l, "k", string(variant), []byte("_\r\n"))
		var verdict Verdict
		require.Zero(t, testing.AllocsPerRun(100, func() {
			var v View
			v.Open(t.Context(), l.store, false)
			verdict = v.Peek(info, args)
		}))
		require.Equal(t, Hit, verdict)
	})
}

// An MGET in one slot must see either all changes of an MSET or none. So it must not combine entries from different
// connections: one connection may already have delivered the invalidations for the MSET, and the other not yet.
func TestMGetInOneSlotNeedsOneSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{}, nil)
		first, second := s.NewLink("", false), s.NewLink("", false)
		for l, want := range map[*Link]Verdict{first: Hit, second: Fetch} {
			put(first, "{t}a", "", []byte("_\r\n"))
			put(l, "{t}b", "", []byte("_\r\n"))
			var c Call
			c.Open(t.Context(), s, false)
			c.AddEncoded([]byte("*3\r\n$4\r\nmget\r\n$4\r\n{t}a\r\n$4\r\n{t}b\r\n"))
			_, verdict := c.Lookup(&c.Reads[0], true)
			require.Equal(t, want, verdict)
			c.Close()
		}
	})
}
