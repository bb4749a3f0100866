package clustertest

import (
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/transport"
)

// This file lets go-redis and rueidis, which were not written for virtual time, run in a testing/synctest bubble.

// awaitedUnderLock is the request whose reply go-redis awaits with a lock held, which its other new connections need.
// Virtual time stands still while a goroutine waits for a lock, so a delayed reply would never arrive.
var awaitedUnderLock = Selector{Command: "client maint_notifications"}

// sleepersEnd is the time after which the goroutines of closed clients have ended. A bubble that ends before them panics.
const sleepersEnd = time.Minute

// realTimersPooled says that go-redis may have used its pool of timers outside a bubble.
var realTimersPooled atomic.Bool

// dropPooledTimers empties the global sync.Pool in which go-redis keeps the timers of callers that wait for a
// connection. Using a timer of another bubble is a fatal error, and a real timer stops virtual time.
//
// It is not called for every bubble: it is slow with a large heap, and fatal if a ClusterClient was left open.
func dropPooledTimers() {
	runtime.GC()
	runtime.GC() // a sync.Pool releases its objects only in the second collection
}

// enterBubble prepares the caller's bubble, if there is one, for the clients of c. Call `leave` after c.Close.
func (c *Cluster) enterBubble() (leave func()) {
	bubble := currentBubble()
	if bubble == "" {
		return func() { realTimersPooled.Store(true) }
	}
	if realTimersPooled.Swap(false) {
		dropPooledTimers()
	}
	watchedBubbles.Store(c, &stallWatch{bubble: bubble})
	return func() {
		if c.otherClient.Load() && currentBubble() == bubble {
			if !slices.ContainsFunc(goroutinesOf(bubble), goroutine.waitsForOutside) { // the sleep would never end
				time.Sleep(sleepersEnd)
			}
			c.warnOfOpenClient(c.tb)
			dropPooledTimers()
		}
		watchedBubbles.Delete(c)
	}
}

// noteDial remembers whether another client has called Dial. If the dial has failed, conn is nil.
func (c *Cluster) noteDial(conn net.Conn) {
	if !c.cfg.InMemory {
		return
	}
	client := callingClient()
	if client != "" && !c.otherClient.Swap(true) {
		if _, inBubble := watchedBubbles.Load(c); inBubble {
			dropPooledTimers() // realTimersPooled knows nothing of tests on other servers
		}
	}
	if client == goRedis && conn != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.goRedisConns = append(slices.DeleteFunc(c.goRedisConns, transport.Closed), conn)
	}
}

// warnOfOpenClient explains the crash that follows if a test has not closed a cluster client of go-redis: the garbage
// collector then closes a channel of the bubble. It bypasses the log of the test, which that crash would swallow.
func (c *Cluster) warnOfOpenClient(tb testing.TB) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.goRedisConns = slices.DeleteFunc(c.goRedisConns, transport.Closed)
	if len(c.goRedisConns) > 0 && !c.cfg.Standalone {
		fmt.Fprintf(os.Stderr, "clustertest: %s has not closed a client of go-redis. Close it with t.Cleanup: an open ClusterClient "+
			"ends the process with \"close of synctest channel from outside bubble\"\n", tb.Name())
	}
}

// watchedBubbles maps each *Cluster that Start has started in a bubble to its *stallWatch.
var watchedBubbles sync.Map

// A goroutine in a bubble cannot start a real timer, so the timer must exist before the first test.
func init() {
	if testing.Testing() {
		time.AfterFunc(time.Second, watchBubbles)
	}
}

// watchBubbles panics if go-redis or rueidis has stopped the time of a bubble. Nothing else can end such a test. Other
// causes are ignored: a test may wait on purpose for something outside its bubble.
func watchBubbles() {
	const patience = 10 // seconds
	for key, value := range watchedBubbles.Range {
		c, watch := key.(*Cluster), value.(*stallWatch)
		if !c.otherClient.Load() {
			continue
		}
		if s := watch.look(c.requests.Load()); s.waiting >= patience && s.client() != "" {
			panic("clustertest: " + c.tb.Name() + ": " + s.String())
		}
	}
	time.AfterFunc(time.Second, watchBubbles)
}
