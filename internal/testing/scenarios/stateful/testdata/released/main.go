// This program is built with a released commit, and plays a process that has not been upgraded yet. Its argument is the
// address of a node. It reads the commands "get KEY", "getorload KEY" and "invalidate KEY", and prints their results.
// For each load it prints "loading", and reads the row: a number, or -1 if there is none.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/slotmesh/slotmesh"
)

func readRow() (row int, err error) {
	fmt.Println("loading")
	_, err = fmt.Scanln(&row)
	return row, err
}

func main() {
	ctx := context.Background()
	client, err := slotmesh.New(ctx, slotmesh.Options{Addrs: os.Args[1:]})
	if err != nil {
		log.Fatal(err)
	}
	loader, err := slotmesh.NewLoader(client, slotmesh.LoaderOptions[string, int]{
		Key: func(key string) string { return key }, TTL: time.Hour, CacheWait: time.Minute,
		Load: func(_ context.Context, keys []string) (map[string]int, error) {
			row, err := readRow()
			if row < 0 {
				return nil, err
			}
			return map[string]int{keys[0]: row}, err
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	for {
		var command, key string
		if _, err := fmt.Scanln(&command, &key); err != nil {
			return
		}
		switch command {
		case "get":
			results, err := loader.Get(ctx, []string{key})
			fmt.Printf("%d ok=%v hit=%v %v\n", results[0].Value, results[0].OK, results[0].Hit, err)
		case "getorload":
			fmt.Println(client.GetOrLoad(ctx, key, time.Hour, func(context.Context) (string, error) {
				row, err := readRow()
				return strconv.Itoa(row), err
			}))
		case "invalidate":
			fmt.Println(loader.Invalidate(ctx, key))
		}
	}
}
