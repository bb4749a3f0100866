package pubsub

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/slotmap"
)

// A script replaces the network of a core in tests. It records the commands that the core sends, and the test provides
// the replies.
type script struct {
	t         *testing.T
	core      *core
	now       time.Time
	sent      map[string][]string // commands that each node has received, by address; without PING
	refreshes int
	probes    int
	silent    bool // the nodes do not reply to PING
	moved     []string
}

func newScript(t *testing.T, slots *slotmap.Map) *script {
	s := &script{t: t, now: time.Unix(1000, 0), sent: make(map[string][]string)}
	s.core = newCore(s, Options{
		Refused:   func(error) string { return "" },
		LoadError: func() (error, bool) { return nil, false },
		Parse: func(text, _ string) Reply {
			fields := strings.Fields(text)
			if fields[0] != "MOVED" {
				return Reply{Temporary: fields[0] == "CLUSTERDOWN"}
			}
			slot, err := strconv.ParseUint(fields[1], 10, 16)
			require.NoError(t, err)
			return Reply{Moved: true, Slot: uint16(slot), Addr: fields[2]}
		},
	}.withDefaults(), newCommon())
	s.core.setSlots(slots, s.now)
	return s
}

func (s *script) connect(n *node) {}

func (s *script) send(n *node, request []byte) {
	words, ok := parseRequest(request)
	require.True(s.t, ok)
	require.True(s.t, strings.HasSuffix(string(request), string(ping)))
	if words[0] != "PING" {
		s.sent[n.addr] = append(s.sent[n.addr], strings.Join(words, " "))
	}
}

func (s *script) disconnect(*node) {}
func (s *script) probe(*node)      { s.probes++ }
func (s *script) refresh()         { s.refreshes++ }
func (s *script) schedule()        {}

func (s *script) checkSlots([]string) {}

func (s *script) storeMoved(slot uint16, addr string, _ *slotmap.Map) {
	s.moved = append(s.moved, fmt.Sprint(slot, " ", addr))
}

// accept completes every connection attempt that s.core has started.
func (s *script) accept() {
	for _, n := range s.core.nodes {
		if n.state == connecting {
			s.core.connected(n, n.session, s.now)
		}
	}
}

// take returns the commands that the node has received since the last call.
func (s *script) take(addr string) []string {
	defer delete(s.sent, addr)
	return s.sent[addr]
}

// reply passes replies to the core as if the node at addr had sent them. Each reply is one of:
//   - an error, such as "-ERR"
//   - "PONG"
//   - a push message with spaces between its elements, such as "smessage b 2"
func (s *script) reply(addr string, replies ...string) {
	n := s.core.nodes[addr]
	s.core.heard(n, n.session, s.now)
	for _, r := range replies {
		f := frame(r + "\r\n")
		if r == "PONG" {
			f = frame("+PONG\r\n")
		} else if r[0] != '-' {
			words := strings.Fields(r)
			f = frame(fmt.Sprintf("*%d\r\n", len(words)))
			for _, word := range words {
				f = fmt.Appendf(f, "$%d\r\n%s\r\n", len(word), word)
			}
		}
		s.core.received(n, n.session, f, s.now)
	}
	s.core.placeTopics(s.now)
}

// wait advances the simulated time by d, and calls core.tick whenever a tick is due.
func (s *script) wait(d time.Duration) {
	for end := s.now.Add(d); s.now.Before(end); s.now = s.now.Add(10 * time.Millisecond) {
		for addr, n := range s.core.nodes {
			if len(n.requests) > 0 && n.requests[0].seq == 0 && !s.silent {
				s.reply(addr, "PONG")
			}
		}
		if !s.core.due.IsZero() && !s.now.Before(s.core.due) {
			s.core.tick(s.now)
		}
	}
}

func newTestSubscriber() *Subscriber {
	return newSubscriber("", new(atomic.Int64))
}

// received returns what the Subscriber has received since the last call, as one line.
func received(s *Subscriber) string {
	_ = s.SetReadDeadline(time.Now().Add(-time.Second))
	s.mu.Lock()
	defer s.mu.Unlock()
	buf, n := make([]byte, 1<<16), 0
	for s.size > 0 {
		n += s.take(buf[n:], 0)
	}
	return strings.ReplaceAll(string(buf[:n]), "\r\n", " ")
}

// twoNodes returns a slot map with two masters. In these tests, the shard channels "b" and "{b}2" are in slot 3300,
// "c" is in slot 7365, and "a" is in slot 15495.
func twoNodes(t *testing.T) *slotmap.Map {
	slots, err := slotmap.Parse([]any{
		[]any{int64(0), int64(8191), []any{"10.0.0.1", int64(1), "one"}},
		[]any{int64(8192), int64(16383), []any{"10.0.0.2", int64(1), "two"}},
	}, "10.0.0.1:1")
	require.NoError(t, err)
	return slots
}

const one, two = "10.0.0.1:1", "10.0.0.2:1"

func shardTopics(names ...string) []Topic { return topicsOf(Shard, names) }

func TestOneCommandForEachSlot(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, shardTopics("a", "b", "c", "{b}2"), s.now)
	s.accept()
	require.Equal(t, []string{"ssubscribe a"}, s.take(two))
	commands := s.take(one)
	slices.Sort(commands)
	require.Len(t, commands, 2)
	require.Contains(t, commands, "ssubscribe c")
}

// The core sends SUNSUBSCRIBE just when the slot moves away. Because of the move, the node first sends a
// "sunsubscribe" message on its own. This message looks like the reply, but the real reply follows and is a MOVED
// error. The core must not mistake this error for the reply to its next command.
func TestSunsubscribeCrossesTheNoticeOfTheNode(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, shardTopics("b", "c"), s.now)
	s.accept()
	s.reply(one, "ssubscribe b 1", "PONG", "ssubscribe c 2", "PONG")
	s.take(one)
	received(user)

	s.core.unsubscribe(user, Shard, shardTopics("b"), s.now)
	require.Equal(t, []string{"sunsubscribe b"}, s.take(one))
	s.core.subscribe(user, shardTopics("{c}2"), s.now)
	require.Equal(t, []string{"ssubscribe {c}2"}, s.take(one))
	s.reply(one, "sunsubscribe b 1", "-MOVED 3300 "+two, "PONG")
	require.Equal(t, "*3 $12 sunsubscribe $1 b :1 ", received(user))
	require.Empty(t, s.take(one))
	require.Empty(t, s.take(two), "nobody needs b any more")
	s.reply(one, "ssubscribe {c}2 2", "PONG")
	require.Contains(t, received(user), "{c}2")
	require.Empty(t, s.core.interrupted)
}

func TestNoticeAndMovedLeadToTheNewOwner(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, shardTopics("b"), s.now)
	s.accept()
	s.reply(one, "ssubscribe b 1", "PONG")
	s.take(one)
	received(user)

	s.reply(one, "sunsubscribe b 0")
	require.Equal(t, []string{"ssubscribe b"}, s.take(one), "the node may still serve the slot: every failover ends subscriptions")
	s.reply(one, "-MOVED 3300 "+two, "PONG")
	require.Equal(t, []string{"3300 " + two}, s.moved)
	s.accept()
	require.Equal(t, []string{"ssubscribe b"}, s.take(two))
	require.Empty(t, received(user))
	s.reply(two, "ssubscribe b 1", "PONG", "smessage b hello")
	require.Equal(t, "*3 $10 ssubscribe $1 b :1 *3 $8 smessage $1 b $5 hello ", received(user), "the interruption is told before the message")
	require.EqualValues(t, 1, s.core.resubscribed)
}

func TestMessagesOfTheOldNodeAreIgnored(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, shardTopics("b"), s.now)
	s.accept()
	s.reply(one, "ssubscribe b 1", "PONG", "smessage b 1")
	s.core.setSlots(twoNodes(t).WithMoved(3300, two), s.now)
	s.reply(one, "smessage b 2") // a message from the old node, which keeps the subscription until the new node is connected
	s.accept()
	require.Equal(t, []string{"ssubscribe b", "sunsubscribe b"}, s.take(one))
	received(user)
	s.reply(one, "smessage b 3")
	s.reply(two, "ssubscribe b 1", "PONG", "smessage b 3")
	require.Equal(t, 1, strings.Count(received(user), "smessage"))
}

func TestRefusalIsToldOnceAndTheOthersAreSubscribed(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, topicsOf(Channel, []string{"a", "b"}), s.now)
	s.accept()
	defaultNode := s.core.defaultNode
	require.Equal(t, []string{"subscribe a b"}, s.take(defaultNode))
	s.reply(defaultNode, "-NOPERM no", "PONG")
	require.Equal(t, []string{"subscribe a", "subscribe b"}, s.take(defaultNode))
	s.reply(defaultNode, "subscribe a 1", "PONG", "-NOPERM no", "PONG")
	require.Equal(t, `*3 $9 subscribe $1 a :1 -NOPERM no (channel "b") `, received(user))
	attempts := 0
	for range 600 {
		s.wait(100 * time.Millisecond)
		if slices.Equal(s.take(defaultNode), []string{"subscribe b"}) {
			attempts++
			s.reply(defaultNode, "-NOPERM no", "PONG")
		}
	}
	require.InDelta(t, 12, attempts, 3, "in a minute")
	require.Empty(t, received(user))
}

// The ACL user may lack the permission for PING. The node then replies to PING with an error, which must count as the
// reply to that PING.
func TestRefusedPingIsAReply(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, shardTopics("b"), s.now)
	s.accept()
	s.reply(one, "ssubscribe b 1", "-NOPERM this user has no permissions to run the 'ping' command")
	require.Empty(t, s.core.nodes[one].requests)
	require.Equal(t, "*3 $10 ssubscribe $1 b :1 ", received(user))
}

// While a node loads its data or cannot save it, PING fails although SUBSCRIBE works.
func TestFailedPingIsAReply(t *testing.T) {
	for _, text := range []string{"-MISCONF cannot save", "-LOADING data"} {
		s, user := newScript(t, twoNodes(t)), newTestSubscriber()
		s.core.subscribe(user, shardTopics("b"), s.now)
		s.accept()
		s.reply(one, "ssubscribe b 1", text)
		require.Empty(t, s.core.nodes[one].requests)
		s.core.subscribe(user, shardTopics("c"), s.now)
		s.core.unsubscribe(user, Shard, shardTopics("b"), s.now)
		s.reply(one, "ssubscribe c 2", text)
		s.reply(one, "sunsubscribe b 1", text)
		require.Empty(t, s.core.nodes[one].requests)
		s.silent = true
		s.wait(pingAfter + 100*time.Millisecond)
		require.Len(t, s.core.nodes[one].requests, 1)
		s.reply(one, text)
		require.Empty(t, s.core.nodes[one].requests)
		require.Empty(t, s.core.interrupted)
	}
}

// While a node runs a long script, it replies with an error to both SSUBSCRIBE and PING.
func TestCommandAndPingFail(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, shardTopics("b"), s.now)
	s.accept()
	s.reply(one, "-CLUSTERDOWN", "-CLUSTERDOWN")
	require.Empty(t, s.core.nodes[one].requests)
	s.take(one)
	s.wait(100 * time.Millisecond)
	require.Equal(t, []string{"ssubscribe b"}, s.take(one))
	s.reply(one, "ssubscribe b 1", "PONG")
	require.Empty(t, s.core.interrupted)
}

func TestLostNodeIsReplaced(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, topicsOf(Pattern, []string{"*"}), s.now)
	s.accept()
	first := s.core.nodes[s.core.defaultNode]
	s.reply(first.addr, "psubscribe * 1", "PONG")
	s.core.disconnected(first, first.session, io.EOF, s.now)
	s.accept()
	require.NotEqual(t, first.addr, s.core.defaultNode)
	require.Equal(t, []string{"psubscribe *"}, s.take(s.core.defaultNode))
	s.core.connected(first, first.session, s.now) // the core must ignore this event of the old connection
	require.Equal(t, disconnected, first.state)
}

func TestSilentConnectionIsClosedOnlyIfANewOneWorks(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, shardTopics("b"), s.now)
	s.accept()
	s.reply(one, "ssubscribe b 1", "PONG")
	s.silent = true
	s.wait(pingAfter + s.core.opts.ReadTimeout/2)
	require.Empty(t, s.core.interrupted, "the node may only be slow")
	s.wait(s.core.opts.ReadTimeout)
	require.Len(t, s.core.interrupted, 1)
	n := s.core.nodes[one]
	require.Equal(t, 1, s.probes)
	s.core.probed(n, n.session, os.ErrDeadlineExceeded, s.now)
	s.wait(patience)
	require.Contains(t, received(user), one+": no reply to PING")
	require.Equal(t, connected, n.state)
	require.Equal(t, 2, s.probes)
	s.core.probed(n, n.session, nil, s.now)
	s.wait(2 * maxPause)
	for _, l := range s.core.topics[Topic{Shard, "b"}].placements {
		require.Equal(t, one, l.waits.addr, "only this node serves the slot")
	}
}

func TestNodeGetsItsFullTimeAgainAfterThisProcessWasStopped(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, shardTopics("b"), s.now)
	s.accept()
	s.reply(one, "ssubscribe b 1", "PONG")
	s.silent = true
	s.wait(pingAfter + 100*time.Millisecond)
	s.now = s.now.Add(time.Minute)
	s.core.restartWaits(s.now)
	s.wait(suspectAfter / 2)
	require.False(t, s.core.nodes[one].suspect)
	s.now = s.now.Add(time.Minute)
	s.core.restartWaits(s.now)
	s.wait(suspectAfter / 2)
	require.Len(t, s.core.interrupted, 1, "but only once")
}

func TestKeyEventTopics(t *testing.T) {
	for topic, want := range map[Topic]bool{
		{Channel, "__keyevent@0__:expired"}:     true,
		{Channel, "__keyspace@0__:k"}:           true,
		{Channel, "__subkeyevent@0__:hset"}:     true,
		{Channel, "__subkeyspaceitem@0__:k\nf"}: true,
		{Channel, "__subkeys"}:                  false,
		{Pattern, "__subkey*"}:                  true,
		{Channel, "__keys"}:                     false,
		{Pattern, "__key*__:*"}:                 true,
		{Pattern, "__keyspace@0__:user:?"}:      true,
		{Pattern, "*"}:                          false,
		{Pattern, "_[_]keyspace*"}:              false,
		{Shard, "__keyspace@0__:k"}:             false,
	} {
		require.Equal(t, want, topic.wantsKeyEvents(), topic)
	}
}

var errRefused = errors.New("connection refused")

func TestFailedConnectionsAreRepeatedWithPauses(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, shardTopics("b"), s.now)
	n, attempts := s.core.nodes[one], 0
	for range 1000 {
		if n.state == connecting {
			attempts++
			s.core.disconnected(n, n.session, errRefused, s.now)
		}
		s.wait(10 * time.Millisecond)
	}
	require.InDelta(t, 15, attempts, 6, "in ten seconds")
	require.Contains(t, received(user), "connection refused")
	require.Positive(t, s.refreshes)
}

func TestSubscriptionLeavesANodeThatLeftTheClusterOnlyOnce(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, topicsOf(Channel, []string{"news"}), s.now)
	s.accept()
	left := s.core.defaultNode
	s.reply(left, "subscribe news 1", "PONG")
	other := map[string]string{one: two, two: one}[left]
	slots, err := slotmap.Parse([]any{[]any{int64(0), int64(16383), []any{strings.TrimSuffix(other, ":1"), int64(1), "id"}}}, other)
	require.NoError(t, err)
	s.core.setSlots(slots, s.now)
	s.accept()
	require.Equal(t, []string{"subscribe news"}, s.take(other))
	s.reply(other, "subscribe news 1", "PONG")
	received(user)
	for range 5 {
		s.core.setSlots(slots.WithMoved(1, "10.0.0.3:1"), s.now)
		s.wait(time.Second)
	}
	require.Empty(t, received(user))
	require.Empty(t, s.take(other))
	require.NotContains(t, s.core.nodes, left)
}

func TestLaterSubscriberLearnsOfTheRefusalToo(t *testing.T) {
	s, first, second := newScript(t, twoNodes(t)), newTestSubscriber(), newTestSubscriber()
	s.core.subscribe(first, shardTopics("b"), s.now)
	s.accept()
	s.reply(one, "-NOPERM no", "PONG")
	const refusal = `-NOPERM no (shard channel "b") `
	require.Equal(t, refusal, received(first))
	s.core.subscribe(second, shardTopics("b"), s.now)
	require.Equal(t, refusal, received(second))
	require.Empty(t, received(first))
}

// A host that is switched off does not refuse connections. Attempts to connect time out instead.
func TestChannelDoesNotWaitForANodeThatCannotBeReached(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, topicsOf(Channel, []string{"news"}), s.now)
	first := s.core.defaultNode
	s.wait(2 * suspectAfter)
	require.NotEqual(t, first, s.core.defaultNode)
	s.accept()
	require.Equal(t, []string{"subscribe news"}, s.take(s.core.defaultNode))
}

func TestRefusedShardChannelLeavesADeadTarget(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, shardTopics("b"), s.now)
	s.accept()
	s.reply(one, "-NOPERM no", "PONG")
	s.wait(time.Second)
	s.take(one)
	s.reply(one, "-MOVED 3300 10.0.0.3:1", "PONG")
	dead := s.core.nodes["10.0.0.3:1"]
	require.Equal(t, connecting, dead.state)
	s.core.setSlots(twoNodes(t).WithMoved(3300, two), s.now)
	s.core.disconnected(dead, dead.session, errRefused, s.now)
	s.accept()
	require.Equal(t, []string{"ssubscribe b"}, s.take(two))
}

func TestKeyEventsBeforeTheFirstSlotMap(t *testing.T) {
	s, user := newScript(t, nil), newTestSubscriber()
	s.core.subscribe(user, topicsOf(Channel, []string{"__keyevent@0__:set"}), s.now)
	require.Positive(t, s.refreshes, "the map is loaded at once")
	s.wait(patience + time.Second)
	require.Contains(t, received(user), "still trying: no node is known")
	s.core.setSlots(twoNodes(t), s.now)
	s.accept()
	for _, addr := range []string{one, two} {
		require.Len(t, s.take(addr), 1)
		s.reply(addr, "subscribe __keyevent@0__:set 1", "PONG")
	}
	require.Contains(t, received(user), "subscribe")
}

func TestChannelUsesTheFirstNodeIfAllAreSlowToConnect(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, topicsOf(Channel, []string{"news"}), s.now)
	first := s.core.nodes[s.core.defaultNode]
	s.wait(suspectAfter + suspectAfter/2)
	require.NotEqual(t, first.addr, s.core.defaultNode)
	s.core.connected(first, first.session, s.now)
	require.Equal(t, []string{"subscribe news"}, s.take(first.addr))
	s.reply(first.addr, "subscribe news 1", "PONG")
	s.accept()
	s.wait(time.Second)
	require.Equal(t, "*3 $9 subscribe $4 news :1 ", received(user))
	for _, n := range s.core.nodes {
		require.Equal(t, n == first, n.state == connected, "the other connection is not needed")
	}
}

func TestRefusedPasswordIsRarelyRepeated(t *testing.T) {
	for _, topic := range []Topic{{Shard, "b"}, {Channel, "news"}} {
		s, user := newScript(t, twoNodes(t)), newTestSubscriber()
		s.core.opts.Refused = func(error) string { return "WRONGPASS no" }
		s.core.subscribe(user, []Topic{topic}, s.now)
		attempts := make(map[string]int)
		for range 6000 {
			for _, n := range s.core.nodes {
				if n.state == connecting {
					attempts[n.addr]++
					s.core.disconnected(n, n.session, errRefused, s.now)
				}
			}
			s.wait(10 * time.Millisecond)
		}
		for addr, n := range attempts {
			require.InDelta(t, 12, n, 5, "%s at %s in a minute", topic, addr)
		}
		require.Equal(t, "-WRONGPASS no ("+topic.String()+") ", received(user))
	}
}

func TestKeyEventsOfTheOtherMastersArriveWhileOneIsUnavailable(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	const channel = "__keyevent@0__:set"
	s.core.subscribe(user, topicsOf(Channel, []string{channel}), s.now)
	n := s.core.nodes[one]
	s.core.connected(n, n.session, s.now)
	s.reply(one, "subscribe "+channel+" 1", "PONG")
	s.wait(patience + time.Second)
	require.Contains(t, received(user), "still trying")
	s.reply(one, "message "+channel+" k")
	require.Contains(t, received(user), "message")
}

const keyEvents = "__keyevent@0__:set"

// subscribeToKeyEvents returns a Subscriber whose subscription to keyEvents is confirmed by both masters.
func subscribeToKeyEvents(t *testing.T) (*script, *Subscriber) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, topicsOf(Channel, []string{keyEvents}), s.now)
	s.accept()
	s.reply(one, "subscribe "+keyEvents+" 1", "PONG")
	s.reply(two, "subscribe "+keyEvents+" 1", "PONG")
	require.Equal(t, keyEventsConfirmed, received(user))
	return s, user
}

// What a Subscriber of keyEvents receives: the confirmation, and the notification for the key "k".
const (
	keyEventsConfirmed = "*3 $9 subscribe $18 " + keyEvents + " :1 "
	keyEventMessage    = "*3 $7 message $18 " + keyEvents + " $1 k "
)

// reconnect breaks the connections to the given nodes, and opens new ones.
func (s *script) reconnect(addrs ...string) {
	for _, addr := range addrs {
		n := s.core.nodes[addr]
		s.core.disconnected(n, n.session, io.EOF, s.now)
	}
	s.accept()
}

func TestGapInKeyEventsIsToldWhileAnotherMasterIsUnavailable(t *testing.T) {
	s, user := subscribeToKeyEvents(t)
	s.reconnect(one, two)
	late := newTestSubscriber()
	s.core.subscribe(late, topicsOf(Channel, []string{keyEvents}), s.now)

	s.reply(one, "subscribe "+keyEvents+" 1", "PONG", "message "+keyEvents+" k", "message "+keyEvents+" k")
	require.Equal(t, keyEventsConfirmed+keyEventMessage+keyEventMessage, received(user))
	require.Empty(t, received(late), "the first confirmation needs all masters")

	s.reply(two, "subscribe "+keyEvents+" 1", "PONG", "message "+keyEvents+" k")
	require.Equal(t, keyEventsConfirmed+keyEventMessage, received(user))
	require.Equal(t, keyEventsConfirmed+keyEventMessage, received(late))
}

func TestGapInKeyEventsIsToldOnceIfNoMessageComesInBetween(t *testing.T) {
	s, user := subscribeToKeyEvents(t)
	s.reconnect(one, two)
	s.reply(one, "subscribe "+keyEvents+" 1", "PONG")
	s.reply(two, "subscribe "+keyEvents+" 1", "PONG", "message "+keyEvents+" k")
	require.Equal(t, keyEventsConfirmed+keyEventMessage, received(user))
}

// A master loses its last slot. Its last keyspace notifications can arrive after the client has already loaded the new
// slot map. These notifications are lost, so the subscriber must get a new confirmation, which signals the gap.
func TestGapInKeyEventsIsToldIfAMasterLosesItsLastSlot(t *testing.T) {
	s, user := subscribeToKeyEvents(t)
	slots, err := slotmap.Parse([]any{[]any{int64(0), int64(16383), []any{"10.0.0.1", int64(1), "one"}}}, one)
	require.NoError(t, err)
	s.core.setSlots(slots, s.now)
	s.reply(two, "message "+keyEvents+" lost")
	s.reply(one, "message "+keyEvents+" k")
	require.Equal(t, keyEventsConfirmed+keyEventMessage, received(user))
	require.Empty(t, s.core.interrupted)
}

// stallDefaultNode subscribes to the channel "n", and lets its node stall until the other node has the subscription.
func stallDefaultNode(t *testing.T) (s *script, user *Subscriber, stalled, other string) {
	s, user = newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, topicsOf(Channel, []string{"n"}), s.now)
	s.accept()
	stalled = s.core.defaultNode
	s.reply(stalled, "subscribe n 1", "PONG")
	s.take(stalled)
	s.silent = true
	s.wait(pingAfter + suspectAfter + 100*time.Millisecond)
	s.accept()
	other = s.core.defaultNode
	require.Equal(t, []string{"subscribe n"}, s.take(other))
	s.reply(other, "subscribe n 1", "PONG")
	require.Empty(t, s.take(stalled))
	require.Equal(t, nConfirmed+nConfirmed, received(user))
	return s, user, stalled, other
}

const nConfirmed = "*3 $9 subscribe $1 n :1 "

func TestSubscriptionReturnsToAStalledNodeThatReplies(t *testing.T) {
	s, user, stalled, other := stallDefaultNode(t)
	s.core.subscribe(user, topicsOf(Channel, []string{"later"}), s.now)
	s.take(other)
	s.reply(stalled, "PONG") // a node may reply to PING before it has read the messages from the other nodes
	s.reply(other, "message n 2")
	s.reply(stalled, "message n 1")
	require.Equal(t, nConfirmed+"*3 $7 message $1 n $1 1 ", received(user))
	require.Equal(t, []string{"unsubscribe n"}, s.take(other), "the later subscription stays")
	require.Empty(t, s.take(stalled))
}

func TestLossOfAStalledNodeDoesNotInterruptAgain(t *testing.T) {
	s, user, stalled, other := stallDefaultNode(t)
	s.reconnect(stalled)
	s.reply(other, "message n 1")
	require.Equal(t, "*3 $7 message $1 n $1 1 ", received(user))
}

func TestUnsubscribingEndsAParkedSubscriptionToo(t *testing.T) {
	s, user, stalled, other := stallDefaultNode(t)
	s.core.unsubscribe(user, Channel, topicsOf(Channel, []string{"n"}), s.now)
	require.Equal(t, []string{"unsubscribe n"}, s.take(stalled))
	s.reply(other, "unsubscribe n 0", "PONG")
	s.reply(stalled, "message n 1")
	require.Equal(t, "*3 $11 unsubscribe $1 n :0 ", received(user))
}

func TestUnsubscribingIsConfirmedWhateverTheNodeDoes(t *testing.T) {
	for name, next := range map[string]func(*script, *Subscriber){
		"reply":           func(s *script, _ *Subscriber) { s.reply(one, "sunsubscribe b 0", "PONG") },
		"stall":           func(s *script, _ *Subscriber) { s.wait(suspectAfter + 100*time.Millisecond) },
		"failure":         func(s *script, _ *Subscriber) { s.reconnect(one) },
		"subscribe again": func(s *script, user *Subscriber) { s.core.subscribe(user, shardTopics("b"), s.now) },
	} {
		s, user := newScript(t, twoNodes(t)), newTestSubscriber()
		s.core.subscribe(user, shardTopics("b"), s.now)
		s.accept()
		s.reply(one, "ssubscribe b 1", "PONG")
		received(user)
		s.core.unsubscribe(user, Shard, shardTopics("b"), s.now)
		s.core.unsubscribe(user, Shard, nil, s.now)
		s.wait(suspectAfter / 2)
		require.Empty(t, received(user), name)
		next(s, user)
		require.Equal(t, "*3 $12 sunsubscribe $1 b :0 *3 $12 sunsubscribe $-1 :0 ", received(user), name)
		require.Empty(t, user.departing)
	}
}

// Newer servers name the channel in their refusal.
func TestRefusedCommandsShareAnUnreadError(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	for i := range 10 {
		s.core.subscribe(user, shardTopics(fmt.Sprint("{b}", i)), s.now)
		s.accept()
		s.reply(one, fmt.Sprint("-NOPERM not {b}", i), "PONG")
	}
	require.Equal(t, `-NOPERM not {b}0 (shard channel "{b}0") `, received(user))
}

func TestEachOutageCausesOneError(t *testing.T) {
	s, user := newScript(t, twoNodes(t)), newTestSubscriber()
	s.core.subscribe(user, shardTopics("b", "c"), s.now)
	for range 2 {
		s.wait(2 * patience)
		require.Equal(t, 1, strings.Count(received(user), "still trying"))
		s.accept()
		s.reply(one, "ssubscribe b 1", "PONG", "ssubscribe c 2", "PONG")
		require.Empty(t, s.core.interrupted)
		n := s.core.nodes[one]
		s.core.disconnected(n, n.session, io.EOF, s.now)
	}
}

// Without cluster mode, a message goes only from a master to its replicas. A replaced master hears nothing until it
// has become a replica.
func TestChannelStaysWithTheMasterOfServersWithoutClusterMode(t *testing.T) {
	pair := func(master, replica string) *slotmap.Map {
		slots, err := slotmap.Parse([]any{[]any{int64(0), int64(16383), []any{master, int64(1)}, []any{replica, int64(1)}}}, one)
		require.NoError(t, err)
		return slots
	}
	s, user := newScript(t, pair("10.0.0.1", "10.0.0.2")), newTestSubscriber()
	s.core.subscribe(user, topicsOf(Channel, []string{"n"}), s.now)
	s.accept()
	require.Equal(t, []string{"subscribe n"}, s.take(one))
	s.reply(one, "subscribe n 1", "PONG")

	s.core.setSlots(pair("10.0.0.2", "10.0.0.1"), s.now)
	s.accept()
	require.Equal(t, []string{"subscribe n"}, s.take(two))
	require.Equal(t, []string{"unsubscribe n"}, s.take(one))
	s.reply(two, "subscribe n 1", "PONG")
	require.Equal(t, nConfirmed+nConfirmed, received(user))

	s.silent = true
	s.wait(2 * patience)
	s.accept()
	require.Empty(t, s.take(one), "a replica does not stand in for a master that stalls")
}

// Garnet sends "message" for a shard channel too.
func TestMessageIsForTheShardChannelUnlessTheNodeHasAChannelOfThatName(t *testing.T) {
	s, sharded, classic := newScript(t, twoNodes(t)), newTestSubscriber(), newTestSubscriber()
	s.core.defaultNode = one
	s.core.subscribe(sharded, shardTopics("b"), s.now)
	s.accept()
	s.reply(one, "ssubscribe b 1", "PONG", "message b first")
	require.Contains(t, received(sharded), "first")

	s.core.subscribe(classic, topicsOf(Channel, []string{"b"}), s.now)
	s.reply(one, "subscribe b 1", "PONG", "message b second")
	require.Contains(t, received(classic), "second")
	s.core.unsubscribe(classic, Channel, topicsOf(Channel, []string{"b"}), s.now)
	s.reply(one, "message b late")
	require.Empty(t, received(sharded))

	s.reply(one, "unsubscribe b 0", "PONG", "message b third")
	require.Contains(t, received(sharded), "third")
}
