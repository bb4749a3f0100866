package batch_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/batch"
)

type User struct {
	Name string `redis:"name"`
	Born int    `redis:"born"`
}

// A value that cannot be decoded is the error of its key alone.
func ExampleMGetAs() {
	ctx := context.Background()
	client, _, end := newCluster()
	defer end()
	client.MSet(ctx, "user:1", `{"Name":"Ada","Born":1815}`, "user:2", `{"Name":`)

	users, err := batch.MGetAs(ctx, client, batch.JSONCodec[User]{}, []string{"user:1", "user:2", "user:3"})
	if users == nil {
		log.Fatal(err) // bad arguments: nothing was sent
	}
	printUsers(users)
	fmt.Println(users.Map())
	// Output:
	// {Ada 1815} true <nil>
	// { 0} false decode value: unexpected end of JSON input
	// { 0} false <nil>
	// map[user:1:{Ada 1815}]
}

func printUsers(users *batch.TypedValues[User]) {
	for i := range users.Len() {
		user, ok := users.At(i)
		fmt.Println(user, ok, users.Err(i))
	}
}

func ExampleMSetAs() {
	ctx := context.Background()
	client, _, end := newCluster()
	defer end()

	done, err := batch.MSetAs(ctx, client, batch.JSONCodec[User]{}, []batch.Item[User]{
		{Key: "user:1", Value: User{"Ada", 1815}, TTL: time.Hour},
		{Key: "user:2", Value: User{"Alan", 1912}, TTL: time.Minute},
		{Key: "user:3", Value: User{"Grace", 1906}}, // never expires
	}, batch.WithJitter(0.1))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(done.Count(), client.Get(ctx, "user:1").Val())
	// Output:
	// 3 {"Name":"Ada","Born":1815}
}

func ExampleHMGetAs() {
	ctx := context.Background()
	client, _, end := newCluster()
	defer end()
	client.HSet(ctx, "user:1", User{"Ada", 1815})
	client.HSet(ctx, "user:2", "name", "Alan")

	users, err := batch.HMGetAs[User](ctx, client, []string{"user:1", "user:2", "user:3"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(users.Map())
	// Output:
	// map[user:1:{Ada 1815} user:2:{Alan 0}]
}

// gzipped compresses what another codec produces.
type gzipped[V any] struct{ inner batch.Codec[V] }

func (c gzipped[V]) Encode(value V) (string, error) {
	data, err := c.inner.Encode(value)
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = io.WriteString(w, data) // Close reports the error
	err = errors.Join(err, w.Close())
	return out.String(), err
}

func (c gzipped[V]) Decode(data string, value *V) error {
	r, err := gzip.NewReader(strings.NewReader(data))
	if err != nil {
		return err
	}
	plain, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return c.inner.Decode(string(plain), value)
}

// A codec can wrap another one, for example to compress the values.
func ExampleCodec() {
	ctx := context.Background()
	client, _, end := newCluster()
	defer end()

	codec := gzipped[string]{batch.StringCodec{}}
	if _, err := batch.MSetAs(ctx, client, codec, []batch.Item[string]{{Key: "page", Value: strings.Repeat("la", 5000)}}); err != nil {
		log.Fatal(err)
	}
	pages, err := batch.MGetAs(ctx, client, codec, []string{"page"})
	if err != nil {
		log.Fatal(err)
	}
	stored, err := batch.MGetAs(ctx, client, batch.BytesCodec{}, []string{"page"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(len(pages.Map()["page"]), len(stored.Map()["page"]) < 100)
	// Output:
	// 10000 true
}

func ExampleHSetAs() {
	ctx := context.Background()
	client, _, end := newCluster()
	defer end()

	_, err := batch.HSetAs(ctx, client, []batch.Item[User]{{Key: "user:1", Value: User{"Ada", 1815}, TTL: time.Hour}})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(client.HGetAll(ctx, "user:1").Val(), client.TTL(ctx, "user:1").Val() > 0)
	// Output: map[born:1815 name:Ada] true
}

// An item that cannot be written is the error of its key alone.
func ExampleMSetAsSeq() {
	ctx := context.Background()
	client, _, end := newCluster()
	defer end()

	users := slices.Values([]batch.Item[User]{{Key: "user:1", TTL: time.Hour}, {Key: "user:2", TTL: -time.Hour}})
	for key, err := range batch.MSetAsSeq(ctx, client, batch.JSONCodec[User]{}, users) {
		fmt.Println(key, err)
	}
	// Output:
	// user:1 <nil>
	// user:2 mset: bad time to live -1h0m0s of item 1: want at least 1ms, or 0 for no expiry
}

// Each counter gets its time to live in the same transaction.
func ExampleTransactions() {
	ctx := context.Background()
	client, _, end := newCluster()
	defer end()

	keys := []string{"views:1", "views:2", "views:1"}
	views := make([]*redis.IntCmd, len(keys))
	_, err := batch.Transactions(ctx, client, keys, func(i int, tx redis.Pipeliner) {
		views[i] = tx.Incr(ctx, keys[i])
		tx.Expire(ctx, keys[i], time.Hour)
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(views[0].Val(), views[1].Val(), views[2].Val())
	// Output: 1 1 2
}
