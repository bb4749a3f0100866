package admin_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/slotmap"
)

func Example() {
	ctx := context.Background()
	cluster, err := clustertest.New(clustertest.Config{Elect: true})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()

	a, err := admin.New(admin.Options{Addrs: cluster.Addrs(), Timeout: time.Minute})
	if err != nil {
		log.Fatal(err)
	}
	defer a.Close()

	plan, err := a.Reshard(ctx, cluster.Masters()[1], []slotmap.Range{{First: 0, Last: 99}}, admin.MoveOptions{})
	if err != nil {
		log.Fatal(err)
	}
	err = plan.Run(ctx, func(p admin.Progress) {
		if p.Checked != "" {
			fmt.Println(p.Checked)
		} else {
			fmt.Printf("%s: %d of %d\n", p.Phase, p.Done, p.Total)
		}
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// move slots: 0 of 100
	// move slots: 100 of 100
	// checked the keys and dropped commands at the new masters (slots: 100, keys: 0, replicas compared: 0)
}
