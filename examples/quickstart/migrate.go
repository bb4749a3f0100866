package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/routing"
)

// redirectLog collects the redirects that a client followed.
type redirectLog struct {
	mu   sync.Mutex
	list []routing.Redirect
}

func (r *redirectLog) add(x routing.Redirect) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(r.list, x)
}

func (r *redirectLog) take() []routing.Redirect {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := r.list
	r.list = nil
	return list
}

// migration moves the slot of the hash-tagged keys to another node and back. Meanwhile it reads all keys, and
// prints the redirects that a client follows.
func (t *demo) migration(ctx context.Context) error {
	slot := hashtag.Slot(t.group[0].Key)
	home := t.client.SlotMap().Master(slot)
	other := ""
	for _, shard := range t.client.SlotMap().Shards() {
		if shard.Master.Addr != home {
			other = shard.Master.Addr
		}
	}
	if other == "" {
		return errors.New("moving a slot needs a cluster with at least two masters")
	}
	fmt.Fprintf(t.out, "\n  Slot %d moves from %s to %s and back.\n  Its %d keys are read at each step. The client follows these redirects:\n\n", slot, home, other, groupCount)

	load := t.startLoad(ctx)
	for _, leg := range []struct{ name, from, to string }{{"there", home, other}, {"back", other, home}} {
		// The move ignores cancellation, so that a signal cannot leave the slot half moved. Once the slot has begun to
		// move, the program always completes the move and also moves the slot back.
		if err := t.move(context.WithoutCancel(ctx), load, slot, leg.name, leg.from, leg.to); err != nil {
			_, loadErr := load.stop()
			return errors.Join(fmt.Errorf("moving slot %d from %s to %s: %w; if the slot is left half moved, redis-cli --cluster fix %s repairs it",
				slot, leg.from, leg.to, err, leg.from), loadErr)
		}
	}
	rounds, err := load.stop()
	if err != nil {
		return err
	}
	fmt.Fprintf(t.out, "\n  Meanwhile all %d keys were read %d times, without an error or a wrong value.\n", keyCount+groupCount, rounds)
	return nil
}

// move moves the slot and its keys. It pauses twice: when half of the keys have moved, and at the end.
//
// In each pause, it reads the keys in this slot. It then waits until the background reader `load` has read all keys of
// the demo once.
func (t *demo) move(ctx context.Context, load *load, slot uint16, direction, from, to string) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	w, err := t.newObserver(ctx, from)
	if err != nil {
		return err
	}
	defer w.client.Close()
	m := newMover(slot, from, to, t.client.SlotMap(), t.servers)
	defer m.close()
	if err := m.openSlot(ctx); err != nil {
		return err
	}
	if err := m.moveKeys(ctx, keysOf(t.group[:groupCount/2])); err != nil {
		return err
	}
	if err := w.read(ctx, direction, "half the keys moved"); err != nil {
		return err
	}
	load.waitForRound()
	if err := m.moveRemaining(ctx); err != nil {
		return err
	}
	if err := m.closeSlot(ctx); err != nil {
		return err
	}
	if err := w.read(ctx, "", "slot moved"); err != nil {
		return err
	}
	load.waitForRound()
	return nil
}

// observer reads the hash-tagged keys while their slot moves. It has a separate client, so that it sees only
// the redirects of its own reads.
type observer struct {
	demo      *demo
	client    *slotmesh.Client
	redirects redirectLog
}

// newObserver returns an observer whose client loads the slot map from the node at addr. The client does not reload
// the map periodically, so only redirects tell it that a slot has moved.
//
// Use a new observer for each move. A MOVED reply makes the client reload the slot map a little later. A reused client
// might reload it during the next move and learn the new owner. The demo would then have no redirect to show.
func (t *demo) newObserver(ctx context.Context, addr string) (*observer, error) {
	w := &observer{demo: t}
	w.client = slotmesh.NewWith(&t.servers, func(o *slotmesh.Options) {
		o.Addrs, o.RefreshInterval = []string{addr}, -1
		o.Trace = &routing.Trace{Redirect: w.redirects.add}
	})
	if err := w.client.Refresh(ctx); err != nil { // the client must have its map before the slot moves
		_ = w.client.Close()
		return nil, err
	}
	return w, nil
}

// read gets each hash-tagged key and prints the redirects.
func (w *observer) read(ctx context.Context, direction, step string) error {
	for _, p := range w.demo.group {
		got, err := w.client.Get(ctx, p.Key).Result()
		if err != nil {
			return fmt.Errorf("reading %s: %w", p.Key, err)
		}
		if got != p.Value {
			return wrongValue(p, got)
		}
	}
	type hop struct{ kind, from, to string }
	times := make(map[hop]int)
	var hops []hop
	for _, r := range w.redirects.take() {
		h := hop{"MOVED", r.From, r.To}
		if r.Ask {
			h.kind = "ASK"
		}
		times[h]++
		if times[h] == 1 {
			hops = append(hops, h)
		}
	}
	for i, h := range hops {
		if i > 0 {
			direction, step = "", ""
		}
		fmt.Fprintf(w.demo.out, "  %-6s %-20s %2d x %-5s  %s -> %s\n", direction, step, times[h], h.kind, h.from, h.to)
	}
	return nil
}

// A load reads all keys in the background until it is stopped.
type load struct {
	cancel context.CancelFunc
	round  chan struct{} // signals that all keys have been read once more; used only while waitForRound is waiting
	done   chan struct{}
	rounds int   // valid after the channel `done` is closed
	err    error // valid after the channel `done` is closed
}

func (t *demo) startLoad(ctx context.Context) *load {
	ctx, cancel := context.WithCancel(ctx)
	l := &load{cancel: cancel, round: make(chan struct{}), done: make(chan struct{})}
	all := append(append([]batch.Pair{}, t.pairs...), t.group...)
	go func() {
		defer close(l.done)
		for ctx.Err() == nil {
			values, err := batch.MGet(context.WithoutCancel(ctx), t.client, keysOf(all))
			if err == nil {
				err = verify(values, all)
			}
			if err != nil {
				l.err = err
				return
			}
			l.rounds++
			select {
			case l.round <- struct{}{}:
			default:
			}
		}
	}()
	return l
}

// waitForRound waits until a new round of reads has begun and finished. It returns early if the load fails.
func (l *load) waitForRound() {
	for range 2 { // the first round may have begun before this call
		select {
		case <-l.round:
		case <-l.done:
		}
	}
}

// stop stops the load and returns the number of completed rounds.
func (l *load) stop() (rounds int, err error) {
	l.cancel()
	<-l.done
	return l.rounds, l.err
}
