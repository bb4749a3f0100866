//go:build integration

package harness

import (
	"context"
	"fmt"
	"testing/synctest"
)

// KeysFilled is the number of keys that Fill writes on each master.
const KeysFilled = 8

// Fill writes keys on each master: KeyOn(i, "0"), KeyOn(i, "1") and so on. The value of each key is the key's own
// name.
func (c *Cluster) Fill() {
	c.T.Helper()
	for i, addr := range c.Masters() {
		for n := range KeysFilled {
			key := KeyOn(i, fmt.Sprint(n))
			c.MustDo(addr, "set", key, key)
		}
	}
}

// Read reads the n-th key that Fill wrote on the i-th master. A wrong value is an error.
func (c *Cluster) Read(ctx context.Context, i, n int) error {
	key := KeyOn(i, fmt.Sprint(n))
	got, err := c.Client.Get(ctx, key).Result()
	if err == nil && got != key {
		err = fmt.Errorf("GET %s: got %q", key, got)
	}
	return err
}

// StartCall makes a call in the background. The call must succeed before the test ends. If the test runs in virtual
// time, StartCall waits until the call is blocked or has ended.
func (c *Cluster) StartCall(call func(ctx context.Context) error) {
	c.Callers.Go(func() {
		if err := call(c.T.Context()); err != nil {
			c.T.Errorf("a call in the background: %v", err)
		}
	})
	c.settle()
}

// StartReads reads all keys that Fill wrote on the i-th master, each in a separate call.
func (c *Cluster) StartReads(i int) {
	for n := range KeysFilled {
		c.StartCall(func(ctx context.Context) error { return c.Read(ctx, i, n) })
	}
}

// settle waits until every goroutine is blocked. It does nothing if the test runs in real time.
func (c *Cluster) settle() {
	if c.virtual {
		synctest.Wait()
	}
}
