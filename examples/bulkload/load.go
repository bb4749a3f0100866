package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/examples/internal/target"
)

// loader is one run of the program. Its keys have a random prefix, so that they do not clash with
// other data.
type loader struct {
	client *slotmesh.Client
	prefix string
	out    io.Writer
	bytes  int // total size of the keys and values that were read
}

func runDemo(ctx context.Context, servers slotmesh.Options, n int, out io.Writer) error {
	client := slotmesh.NewWith(&servers, nil)
	defer client.Close()
	if err := target.Connect(ctx, client, servers); err != nil {
		return err
	}
	l := &loader{client: client, prefix: "bulkload:" + strings.ToLower(rand.Text()[:8]), out: out}
	fmt.Fprintf(out, "Using %s keys %s:0, ... They are deleted at the end.\n\n", formatCount(n), l.prefix)
	return l.run(ctx, n)
}

// run sets n keys, reads them and deletes them.
func (l *loader) run(ctx context.Context, n int) error {
	printHeading(l.out)
	read := new(phase)
	set := l.set(ctx, n)
	if set.keys == n {
		read = l.read(ctx, n)
	}
	deleted := l.delete(ctx, set.keys)

	var wrong []string
	if read.keys < n {
		wrong = append(wrong, fmt.Sprintf("stopped early: %s of %s keys were sent, %s read back", formatCount(set.keys), formatCount(n), formatCount(read.keys)))
	}
	if set.failed+read.failed > 0 {
		wrong = append(wrong, fmt.Sprintf("%s keys could not be set, %s could not be read or had a wrong value", formatCount(set.failed), formatCount(read.failed)))
	}
	if left := set.keys - deleted.keys + deleted.failed; left > 0 {
		wrong = append(wrong, fmt.Sprintf("up to %s keys %s:* were not deleted", formatCount(left), l.prefix))
	}
	if len(wrong) > 0 {
		return errors.New(strings.Join(wrong, "; "))
	}
	fmt.Fprintf(l.out, "\nAll values were correct: %.1f MB, including the keys.\n", float64(l.bytes)/1e6)
	return nil
}

// callContext returns the context for all calls to the cluster. It marks the calls as idempotent, so that the client
// retries them after a broken connection.
//
// The returned context is never cancelled. After ^C the program starts no new calls, but lets the running calls
// finish. It needs their replies to know which keys to delete.
func callContext(ctx context.Context) context.Context {
	return slotmesh.Idempotent(context.WithoutCancel(ctx))
}

func (l *loader) set(ctx context.Context, n int) *phase {
	p := newPhase("set", n, l.out)
	defer p.finish()
	pairs := withValues(p.until(ctx, l.keys(n)))
	for _, err := range batch.MSetSeq(callContext(ctx), l.client, pairs, batch.WithProgress(p.progress)) {
		p.add(err)
	}
	return p
}

func (l *loader) read(ctx context.Context, n int) *phase {
	p := newPhase("read", n, l.out)
	defer p.finish()
	keys := p.until(ctx, l.keys(n))
	for key, v := range batch.MGetSeq(callContext(ctx), l.client, keys, batch.WithProgress(p.progress)) {
		p.add(check(key, v))
		l.bytes += len(key) + len(v.Data)
	}
	return p
}

// delete deletes the first n keys, even if ctx has ended.
func (l *loader) delete(ctx context.Context, n int) *phase {
	p := newPhase("delete", n, l.out)
	defer p.finish()
	keys := p.until(context.WithoutCancel(ctx), l.keys(n))
	for _, err := range batch.UnlinkSeq(callContext(ctx), l.client, keys, batch.WithProgress(p.progress)) {
		p.add(err)
	}
	return p
}

// check returns an error if the value that was read is not the value that was set.
func check(key string, v batch.Value) error {
	switch {
	case v.Err != nil:
		return v.Err
	case !v.OK:
		return errors.New("the key is missing")
	case v.Data != valueOf(key):
		return errors.New("wrong value")
	}
	return nil
}
