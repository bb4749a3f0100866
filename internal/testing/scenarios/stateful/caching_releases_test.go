//go:build integration

package stateful_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// The types below are releases of one struct.
type (
	firstAccount struct {
		Visits int
		Name   string
		Plan   struct{ Seats int }
	}
	addedAccount struct {
		Visits int
		Name   string
		Plan   struct {
			Seats  int
			Locked bool
		}
	}
	removedAccount struct {
		Visits int
		Plan   struct{ Seats int }
	}
	renamedAccount struct {
		Visits   int
		FullName string
		Plan     struct{ Seats int }
	}
)

// wholeAccount has the members of all releases.
const wholeAccount = `{"Visits":0,"Name":"Ada","FullName":"Ada L.","Plan":{"Seats":3,"Locked":true}}`

// A release is a process with its own type.
type release struct {
	queries atomic.Int64
	read    func() // through a Loader
	visit   func() // with Update
}

func newRelease[V any](c *harness.Cluster, visit func(*V)) *release {
	r, client := new(release), c.Connect()
	var row V
	require.NoError(c.T, json.Unmarshal([]byte(wholeAccount), &row))
	l, err := slotmesh.NewLoader(client, slotmesh.LoaderOptions[int, V]{
		Key: rowKey, TTL: time.Hour, RequireCache: true, Logger: slog.New(slog.DiscardHandler),
		Load: func(context.Context, []int) (map[int]V, error) {
			r.queries.Add(1)
			time.Sleep(10 * time.Millisecond)
			return map[int]V{1: row}, nil
		},
	})
	require.NoError(c.T, err)
	r.read = func() {
		got, _, err := l.GetOne(c.Context(), 1)
		assert.NoError(c.T, err)
		assert.Equal(c.T, row, got)
	}
	r.visit = func() {
		_, err := slotmesh.Update(c.Context(), client, batch.JSONCodec[V]{}, "account", 0, func(v V, _ bool) (V, error) {
			visit(&v)
			return v, nil
		})
		assert.NoError(c.T, err)
	}
	return r
}

func TestTwoReleasesOfAStructShareTheirKeys(t *testing.T) {
	for name, newNext := range map[string]func(*harness.Cluster) *release{
		"added":   func(c *harness.Cluster) *release { return newRelease(c, func(a *addedAccount) { a.Visits++ }) },
		"removed": func(c *harness.Cluster) *release { return newRelease(c, func(a *removedAccount) { a.Visits++ }) },
		"renamed": func(c *harness.Cluster) *release { return newRelease(c, func(a *renamedAccount) { a.Visits++ }) },
	} {
		t.Run(name, func(t *testing.T) {
			harness.Embedded(t, func(c *harness.Cluster) {
				c.SetLatency(time.Millisecond)
				first, next := newRelease(c, func(a *firstAccount) { a.Visits++ }), newNext(c)
				require.NoError(c.T, c.Client.Set(c.Context(), "account", wholeAccount, 0).Err())
				first.read()
				for _, r := range []*release{first, next, first, next} {
					c.Callers.Go(func() {
						for range 10 {
							r.read()
							r.visit()
						}
					})
				}
				c.Callers.Wait()
				require.JSONEq(c.T, `{"Visits":40,"Name":"Ada","FullName":"Ada L.","Plan":{"Seats":3,"Locked":true}}`, c.Value("account"))
				if name == "renamed" {
					return
				}
				next.read()
				queries := first.queries.Load() + next.queries.Load()
				for _, r := range []*release{first, next, first, next} {
					r.read()
				}
				require.Equal(c.T, queries, first.queries.Load()+next.queries.Load(), "the releases settle on the row with more members")
			})
		})
	}
}

func TestUpdateWritesNothingIfItWouldLoseStoredData(t *testing.T) {
	type line struct{ SKU string }
	harness.Embedded(t, func(c *harness.Cluster) {
		for _, stored := range []string{`[{"SKU":"tea","Gift":true},{"SKU":"cake"}]`, "[{\"SKU\":\"th\xe9\"},{\"SKU\":\"cake\"}]"} {
			require.NoError(c.T, c.Client.Set(c.Context(), "cart", stored, 0).Err())
			_, err := slotmesh.Update(c.Context(), c.Client, &batch.JSONCodec[[]line]{}, "cart", 0, func(l []line, _ bool) ([]line, error) {
				return []line{{"coffee"}, l[1]}, nil
			})
			require.Error(c.T, err)
			require.Equal(c.T, slotmesh.NotExecuted, slotmesh.OutcomeOf(err))
			require.Equal(c.T, stored, c.Value("cart"))
		}
	})
}

func TestLoaderReturnsItsOwnRowEvenIfThatLooksIncomplete(t *testing.T) {
	type row struct {
		//lint:ignore SA5008 the test needs a name that JSON changes
		N int `json:"\xff,case:strict"` // JSON writes another name, so the member seems to be missing
	}
	harness.Embedded(t, func(c *harness.Cluster) {
		l, err := slotmesh.NewLoader(c.Client, slotmesh.LoaderOptions[int, row]{
			Key: rowKey, TTL: time.Hour, Logger: slog.New(slog.DiscardHandler),
			Load: func(context.Context, []int) (map[int]row, error) { return map[int]row{1: {7}}, nil },
		})
		require.NoError(c.T, err)
		for range 2 {
			got, _, err := l.GetOne(c.Context(), 1)
			require.NoError(c.T, err)
			require.Equal(c.T, row{7}, got)
		}
	})
}
