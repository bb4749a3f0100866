//go:build integration

package sharding_test

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
	"github.com/slotmesh/slotmesh/routing"
)

type color string

type stamps struct {
	At   time.Time `redis:"at,omitempty"`
	Name string    `redis:"name"` // hidden by that of record
}

type origin struct {
	Addr netip.Addr `redis:"addr"` // has a text and a binary form
	*record
}

type record struct {
	article
	stamps `redis:"-"`
	*origin
	Color color         `redis:"color"`
	Stock *int          `redis:"stock"`
	Data  []byte        `redis:"data"`
	Share float32       `redis:"share"`
	Sold  bool          `redis:"sold"`
	Wait  time.Duration `redis:"wait"`
	IP    net.IP        `redis:"ip"`
	Link  *url.URL      `redis:"link"`
	Null  nullable      `redis:"null"`
}

func TestHashesAreReadAsTheyWereWritten(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		for n, client := range withAndWithoutHook(c) {
			ctx, keys := c.Context(), numberedKeys(fmt.Sprint(n, ":"), 3)
			full := record{
				article: article{Name: "\xff\r\n", Price: -1}, origin: &origin{Addr: netip.MustParseAddr("10.0.0.1")}, Color: "red", Stock: new(0),
				Data: []byte{}, Share: 0.1, Sold: true, Wait: time.Second, IP: net.IPv6loopback, Link: &url.URL{Scheme: "s", Host: "h"}, Null: nullable{true},
			}
			done, err := batch.HSetAs(ctx, client, []batch.Item[record]{{Key: keys[0], Value: full}, {Key: keys[1], Value: full, TTL: time.Hour}, {Key: keys[2]}})
			require.NoError(c.T, err)
			require.EqualValues(c.T, 3, done.Count())
			values, err := batch.HMGetAs[record](ctx, client, keys)
			require.NoError(c.T, err)
			require.Equal(c.T, map[string]record{keys[0]: full, keys[1]: full, keys[2]: {}}, values.Map())
			require.EqualValues(c.T, -1, client.TTL(ctx, keys[0]).Val())

			require.NoError(c.T, client.HSet(ctx, keys[1], "foreign", "stays").Err())
			_, err = batch.HSetAs(ctx, client, []batch.Item[record]{{Key: keys[1]}})
			require.NoError(c.T, err)
			require.Equal(c.T, map[string]string{"foreign": "stays", "name": "", "color": "", "share": "0", "sold": "0", "wait": "0"}, client.HGetAll(ctx, keys[1]).Val())
			require.Positive(c.T, client.TTL(ctx, keys[1]).Val())
		}
	})
}

func TestOuterFieldHidesThatOfAnEmbeddedStruct(t *testing.T) {
	type named struct {
		stamps
		Name string `redis:"name"`
	}
	harness.Embedded(t, func(c *harness.Cluster) {
		at := time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
		_, err := batch.HSetAs(c.Context(), c.Client, []batch.Item[named]{{Key: "k", Value: named{stamps{at, "inner"}, "outer"}}})
		require.NoError(c.T, err)
		values, err := batch.HMGetAs[named](c.Context(), c.Client, []string{"k"})
		require.NoError(c.T, err)
		require.Equal(c.T, named{stamps{At: at}, "outer"}, values.Map()["k"])
	})
}

// nullable cannot read the text of its zero value.
type nullable struct{ isSet bool }

func (n nullable) MarshalText() ([]byte, error) { return fmt.Append(nil, n.isSet), nil }

func (n *nullable) UnmarshalText(text []byte) error {
	if n.isSet = string(text) == "true"; !n.isSet {
		return errors.New("not set")
	}
	return nil
}

type optional struct {
	Count int `redis:"count,omitempty"`
}

func TestHashWriteLeavesAKeyOfAnotherTypeUnchanged(t *testing.T) {
	harness.Run(t, func(c *harness.Cluster) {
		ctx := c.Context()
		require.NoError(c.T, c.Client.Set(ctx, "string", "v", 0).Err())
		for _, client := range withAndWithoutHook(c) {
			for _, item := range []batch.Item[optional]{{Value: optional{1}, TTL: time.Hour}, {Value: optional{1}}, {TTL: time.Hour}, {}} {
				other := item
				item.Key, other.Key = "string", "hash"
				done, err := batch.HSetAs(ctx, client, []batch.Item[optional]{item, other})
				require.ErrorContains(c.T, err, "hset: 1 of 2 keys failed; position 0: WRONGTYPE")
				require.Equal(c.T, slotmesh.Done, done.Outcome(0))
				require.EqualValues(c.T, -1, client.TTL(ctx, "string").Val())
				require.EqualValues(c.T, other.Value.Count, client.Exists(ctx, "hash").Val())
			}
		}
	})
}

func TestRepeatedHashHasItsLastValueAndTimeToLive(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		_, err := batch.HSetAs(c.Context(), c.Client, []batch.Item[optional]{
			{Key: "k", Value: optional{1}, TTL: time.Minute}, {Key: "k", Value: optional{2}, TTL: time.Hour}, {Key: "k", Value: optional{3}},
		})
		require.NoError(c.T, err)
		require.Equal(c.T, "3", c.Client.HGet(c.Context(), "k", "count").Val())
		require.Equal(c.T, time.Hour, c.Client.TTL(c.Context(), "k").Val())
	})
}

func TestRefusedHashWriteCanBeRetried(t *testing.T) {
	harness.Config{}.OwnReal(t, func(c *harness.Cluster) {
		for n, client := range withAndWithoutHook(c) {
			ctx, key := c.Context(), fmt.Sprint("k", n)
			require.NoError(c.T, client.ConfigSet(ctx, "maxmemory", "1").Err())
			done, err := batch.HSetAs(ctx, client, []batch.Item[optional]{{Key: key, Value: optional{1}, TTL: time.Hour}})
			require.ErrorContains(c.T, err, "OOM")
			require.Equal(c.T, slotmesh.NotExecuted, done.Outcome(0))
			require.NoError(c.T, client.ConfigSet(ctx, "maxmemory", "0").Err())
			require.NoError(c.T, done.Retry(ctx, client))
			require.Positive(c.T, client.TTL(ctx, key).Val())
		}
	})
}

func TestHashThatCouldNotBeReadBackIsRefused(t *testing.T) {
	type list struct {
		Tags []string `redis:"tags"`
	}
	type twice struct {
		article
		stamps
	}
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		refused := func(text string) func(*batch.Results, error) {
			return func(done *batch.Results, err error) {
				require.Nil(c.T, done)
				require.ErrorIs(c.T, err, routing.ErrArguments)
				require.ErrorContains(c.T, err, text)
			}
		}
		refused("the field Tags could not be read back")(batch.HSetAs(ctx, c.Client, []batch.Item[list]{{}}))
		refused(`two fields have the name "name"`)(batch.HSetAs(ctx, c.Client, []batch.Item[twice]{{}}))
		refused("want a struct")(batch.HSetAs(ctx, c.Client, []batch.Item[int]{{}}))
		refused("bad time to live -1ns of item 1")(batch.HSetAs(ctx, c.Client, []batch.Item[article]{{}, {TTL: -1}}))
		require.Zero(c.T, c.Client.DBSize(ctx).Val())

		_, err := batch.HMGetAs[list](ctx, c.Client, []string{"k"})
		refused("the field Tags could not be read back")(nil, err)
		_, err = batch.HMGetAs[twice](ctx, c.Client, []string{"k"})
		refused(`two fields have the name "name"`)(nil, err)
	})
}

func TestHashThatCannotBeEncodedFailsOnlyItsKey(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx := c.Context()
		done, err := batch.HSetAs(ctx, c.Client, []batch.Item[stamps]{{Key: "bad", Value: stamps{At: time.Unix(1<<40, 0)}}, {Key: "good", Value: stamps{Name: "n"}}})
		require.ErrorContains(c.T, err, `1 of 2 keys failed; position 0: hset: encode item 0: field "at"`)
		require.Error(c.T, done.Retry(ctx, c.Client))
		harness.RequireOutcome(c.T, done.Err(0), routing.ErrArguments, slotmesh.NotExecuted)
		require.Zero(c.T, c.Client.Exists(ctx, "bad").Val())
		require.Equal(c.T, map[string]string{"name": "n"}, c.Client.HGetAll(ctx, "good").Val())
	})
}

// words can be read from a hash, but not written.
type words []string

func (w *words) ScanRedis(text string) error {
	*w = strings.Fields(text)
	return nil
}

func TestErrorOfAHashNamesTheFieldAndQuotesNoValue(t *testing.T) {
	type row struct {
		stamps
		Count int   `redis:"count"`
		Tags  words `redis:"tags"`
	}
	harness.Embedded(t, func(c *harness.Cluster) {
		ctx, keys := c.Context(), []string{"count", "at", "tags"}
		for _, key := range keys {
			require.NoError(c.T, c.Client.HSet(ctx, key, "name", "n", key, "s3cr3t word").Err())
		}
		values, err := batch.HMGetAs[row](ctx, c.Client, keys)
		require.NotContains(c.T, err.Error(), "s3cr3t")
		require.EqualError(c.T, values.Err(0), `decode value: the field "count" is not a valid int`)
		require.ErrorIs(c.T, values.Err(0), strconv.ErrSyntax)
		require.EqualError(c.T, values.Err(1), `decode value: the field "at" is not a valid time.Time`)
		require.Equal(c.T, words{"s3cr3t", "word"}, values.Map()["tags"].Tags)
	})
}

type login struct {
	User string  `redis:"user"`
	Cart *string `redis:"cart"`
}

func TestHashIsWrittenWholeOrNotAtAll(t *testing.T) {
	harness.Config{}.OwnReal(t, func(c *harness.Cluster) {
		ctx := c.Context()
		for _, denied := range []string{"hset", "pexpire", "hdel"} {
			require.NoError(c.T, c.Client.ACLSetUser(ctx, denied, "on", ">secret", "~*", "+@all", "-"+denied).Err())
			client := c.Connect(func(o *slotmesh.Options) { o.Username, o.Password = denied, "secret" })
			require.NoError(c.T, c.Client.HSet(ctx, denied, "user", "old", "cart", "tea").Err())
			_, err := batch.HSetAs(ctx, client, []batch.Item[login]{{Key: denied, Value: login{User: "new"}, TTL: time.Hour}})
			require.ErrorContains(c.T, err, "NOPERM", denied)
			require.Equal(c.T, map[string]string{"user": "old", "cart": "tea"}, c.Client.HGetAll(ctx, denied).Val(), denied)
			require.EqualValues(c.T, -1, c.Client.TTL(ctx, denied).Val(), denied)

			if item, needsLess := map[string]batch.Item[login]{
				"pexpire": {Key: denied},
				"hdel":    {Key: denied, Value: login{Cart: new("cake")}, TTL: time.Hour},
			}[denied]; needsLess {
				_, err = batch.HSetAs(ctx, client, []batch.Item[login]{item})
				require.NoError(c.T, err, denied)
			}
		}
	})
}

func TestOwnScriptsWriteNothingWithoutTheRequiredReplica(t *testing.T) {
	harness.Config{}.OwnReal(t, func(c *harness.Cluster) {
		ctx, once := c.Context(), c.Connect(func(o *slotmesh.Options) { o.Retry.MaxRetries = -1 })
		require.NoError(c.T, c.Client.Set(ctx, "text", "old", 0).Err())
		require.NoError(c.T, c.Client.ConfigSet(ctx, "min-replicas-to-write", "1").Err())
		done, err := batch.HSetAs(ctx, once, []batch.Item[login]{{Key: "hash", TTL: time.Hour}})
		require.ErrorContains(c.T, err, "NOREPLICAS")
		require.Equal(c.T, slotmesh.NotExecuted, done.Outcome(0))
		for _, instruction := range []error{nil, slotmesh.DeleteKey} {
			_, err = slotmesh.Update(ctx, once, batch.StringCodec{}, "text", 0, func(string, bool) (string, error) { return "new", instruction })
			require.ErrorContains(c.T, err, "NOREPLICAS")
		}
		require.Zero(c.T, c.Client.Exists(ctx, "hash").Val())
		require.Equal(c.T, "old", c.Client.Get(ctx, "text").Val())
	})
}

func TestBadItemOfAStreamFailsOnlyItsKey(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		for _, client := range withAndWithoutHook(c) {
			ctx := c.Context()
			items := []batch.Item[float64]{{Key: "a", Value: 1, TTL: time.Hour}, {Key: "a", Value: math.NaN()}, {Key: "b", TTL: -1}, {Key: "{a}c", Value: 3}, {Key: "d", TTL: 1}}
			var failed []string
			for key, err := range batch.MSetAsSeq(ctx, client, batch.JSONCodec[float64]{}, slices.Values(items), batch.WithWindow(4), batch.WithJitter(0.5)) {
				if err != nil {
					harness.RequireOutcome(c.T, err, routing.ErrArguments, slotmesh.NotExecuted)
					failed = append(failed, key)
				}
			}
			require.Equal(c.T, []string{"a", "b", "d"}, failed)
			require.Equal(c.T, []any{"1", nil, "3", nil}, client.MGet(ctx, "a", "b", "{a}c", "d").Val())
			require.InDelta(c.T, 45, client.TTL(ctx, "a").Val().Minutes(), 15)
		}
	})
}

func TestNoMethodOfNilTypedValuesPanics(t *testing.T) {
	values, err := batch.HMGetAs[article](t.Context(), nil, nil)
	require.Error(t, err)
	require.Equal(t, []any{0, "", slotmesh.NotExecuted, batch.Auto}, []any{values.Len(), values.Key(0), values.Outcome(0), values.Strategy()})
	require.Error(t, values.Err(0))
	require.Error(t, values.Retry(t.Context(), nil))
}

// The killed master has passed all acknowledged writes to its replica, so each reported outcome must be true afterwards.
func TestHeavy_HashesKeepTheirTimeToLiveThroughAMoveAndAFailover(t *testing.T) {
	integration.Require(t)
	keys := numberedKeys("record:", 100_000)
	for i := 0; i < len(keys); i += 50 {
		keys[i] = harness.KeyOn(1, keys[i])
	}
	for name, write := range map[string]func(*harness.Cluster, ...batch.Option) (*batch.Results, error){
		"HSetAs": func(c *harness.Cluster, opts ...batch.Option) (*batch.Results, error) {
			items := make([]batch.Item[article], len(keys))
			for i, key := range keys {
				items[i] = batch.Item[article]{Key: key, Value: article{Name: key, Price: 1}, TTL: time.Hour}
			}
			return batch.HSetAs(c.Context(), c.Client, items, opts...)
		},
		"Transactions": func(c *harness.Cluster, opts ...batch.Option) (*batch.Results, error) {
			ctx := c.Context()
			return batch.Transactions(ctx, c.Client, keys, func(i int, tx redis.Pipeliner) {
				tx.HSet(ctx, keys[i], "name", keys[i])
				tx.HIncrBy(ctx, keys[i], "price", 1)
				tx.Expire(ctx, keys[i], time.Hour)
			}, opts...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Config{Replicas: 1, Lines: []string{"cluster-node-timeout 60000"}}.OwnReal(t, func(c *harness.Cluster) {
				ctx, moving, slots := c.Context(), harness.SlotOn(1), c.Client.SlotMap()
				shard := slots.Shards()[slots.Index(harness.SlotOn(0))]
				master, replica := shard.Master.Addr, shard.Replicas[0].Addr
				offset := func(addr string) string {
					return regexp.MustCompile(`master_repl_offset:\d+`).FindString(c.MustDo(addr, "info", "replication").(string))
				}
				events := []func(){
					func() {
						require.NoError(c.T, c.BeginMigration(ctx, moving, slots.Master(harness.SlotOn(2))))
						_, err := c.MoveKeys(ctx, moving, 100)
						require.NoError(c.T, err)
					},
					func() { require.NoError(c.T, c.FinishMigration(ctx, moving)) },
					func() {
						c.MustDo(master, "client", "pause", 60_000, "write")
						c.Eventually("the replica has all writes", func() bool { return offset(master) == offset(replica) })
						require.NoError(c.T, c.Kill(master))
						c.MustDo(replica, "cluster", "failover", "takeover")
					},
				}
				done, _ := write(c, batch.WithLimits(batch.Limits{Keys: 1000}), batch.WithProgress(func(p batch.Progress) {
					if len(events) > 0 && p.Done >= (4-len(events))*20_000 {
						events[0]()
						events = events[1:]
					}
				}))
				require.Empty(c.T, events)
				values, err := batch.HMGetAs[article](ctx, c.Client, keys)
				require.NoError(c.T, err)
				pipe, outcomes := c.Client.Pipeline(), map[slotmesh.Outcome]int{}
				for _, key := range keys {
					pipe.TTL(ctx, key)
				}
				ttls, err := pipe.Exec(ctx)
				require.NoError(c.T, err)
				for i, key := range keys {
					value, found := values.At(i)
					isWhole := value == article{Name: key, Price: 1} && ttls[i].(*redis.DurationCmd).Val() > 0
					if outcome := done.Outcome(i); found != isWhole || (outcome != slotmesh.Unknown && found != (outcome == slotmesh.Done)) {
						c.T.Fatalf("%s is %v with %v, after %v: %v", key, value, ttls[i], outcome, done.Err(i))
					}
					outcomes[done.Outcome(i)]++
				}
				c.T.Log(outcomes)
				require.Greater(c.T, outcomes[slotmesh.Done], len(keys)*9/10)
			})
		})
	}
}
