// Hello writes and reads keys on three shards. It is the program of the README. Its arguments are nodes of a cluster:
//
//	go run ./examples/hello 127.0.0.1:7000
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/slotmesh/slotmesh"
)

func main() {
	flag.Usage = func() { fmt.Println("Usage: hello host:port ...") }
	flag.Parse()
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: flag.Args()})
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()

	// The keys are in different slots, so Redis itself would refuse both commands.
	err := client.MSet(ctx, "hello:tea", 3, "hello:juice", 4, "hello:water", 1).Err()
	if err != nil {
		log.Fatal(err) // says how many keys have failed, and whether they may have been set
	}
	fmt.Println(client.MGet(ctx, "hello:tea", "hello:juice", "hello:water").Result()) // [3 4 1] <nil>
}
