package routing_test

import (
	"context"
	"fmt"
	"log"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/routing"
)

// A Router loads the slot map, follows a slot that moves, and runs a batch.
func Example() {
	ctx := context.Background()
	cluster, err := clustertest.New(clustertest.Config{}) // three masters in this process
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()

	router, err := routing.New(ctx, routing.Options{
		Seeds: cluster.Addrs(),
		Trace: &routing.Trace{Redirect: func(r routing.Redirect) {
			if r.Ask {
				fmt.Println("ASK", r.Slot)
			} else {
				fmt.Println("MOVED", r.Slot)
			}
		}},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer router.Close()
	fmt.Println(router.SlotMap())

	// While the slot moves, a new key belongs to the target. ASK does not change the slot map.
	slot, target := hashtag.Slot("tea"), cluster.Masters()[1]
	if err := cluster.BeginMigration(ctx, slot, target); err != nil {
		log.Fatal(err)
	}
	set := redis.NewStatusCmd(ctx, "set", "tea", 3)
	if err := router.Process(ctx, set); err != nil {
		log.Fatal(err)
	}
	fmt.Println(set.Val(), "- the map has the new master:", router.SlotMap().Master(slot) == target)

	// Afterwards the old master answers MOVED, which corrects the map.
	if err := cluster.FinishMigration(ctx, slot); err != nil {
		log.Fatal(err)
	}
	get := redis.NewStringCmd(ctx, "get", "tea")
	if err := router.Process(ctx, get); err != nil {
		log.Fatal(err)
	}
	fmt.Println(get.Val(), "- the map has the new master:", router.SlotMap().Master(slot) == target)

	// Package batch divides keys among the nodes.
	if _, err := batch.MSet(ctx, router, []batch.Pair{{Key: "juice", Value: "4"}, {Key: "water", Value: "1"}}); err != nil {
		log.Fatal(err)
	}
	values, err := batch.MGet(ctx, router, []string{"tea", "juice", "water"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(values.Map(), values.Strategy())
	// Output:
	// 3 shards, 3 nodes, all slots served
	// ASK 3216
	// OK - the map has the new master: false
	// MOVED 3216
	// 3 - the map has the new master: true
	// map[juice:4 tea:3 water:1] parallel
}

// Connect gives a Router its TLS configuration and its password. The Router calls it for each node.
func ExampleNew_tlsAndPassword() {
	ctx := context.Background()
	cluster, err := clustertest.New(clustertest.Config{TLS: clustertest.ValidCertificate, Password: "secret"})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	tlsConfig := cluster.TLSConfig() // trusts the certificate of the nodes

	router, err := routing.New(ctx, routing.Options{
		Seeds: cluster.Addrs(),
		Connect: func(addr string) *redis.Options {
			return &redis.Options{Addr: addr, TLSConfig: tlsConfig, Password: "secret"}
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer router.Close()

	visits := redis.NewIntCmd(ctx, "incr", "visits")
	if err := router.Process(ctx, visits); err != nil {
		log.Fatal(err)
	}
	fmt.Println(visits)
	// Output:
	// incr visits: 1
}
