// Catalog serves product pages from a SQLite database, with a cluster as its cache. Each second it prints the requests,
// the hit rate and the queries at the database: after a cold start, during an update of prices, with a slow database,
// and with a dead master. At the end it compares every product in the cache with the database.
//
//	go run -C examples/catalog .                          a cluster in this process
//	go run -C examples/catalog . -addrs 127.0.0.1:7000    your cluster; no node is killed
//
// The part that a service needs is in catalog.go. The keys start with "catalog:" and a random word, and are deleted at
// the end.
package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"time"

	_ "github.com/ncruces/go-sqlite3/driver"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/examples/addrflag"
	"github.com/slotmesh/slotmesh/examples/internal/interrupt"
	"github.com/slotmesh/slotmesh/examples/internal/target"
)

type settings struct {
	addrs    string
	requests int           // in each second
	second   time.Duration // tests use a shorter one
}

func main() {
	log.SetFlags(0)
	set := settings{second: time.Second}
	flag.StringVar(&set.addrs, "addrs", "", addrflag.Usage+"\n(default: start a cluster in this process)")
	flag.IntVar(&set.requests, "requests", 300, "`number` of pages in each second")
	flag.Usage = func() {
		fmt.Fprint(flag.CommandLine.Output(), "Serves product pages from a SQLite database, with a cluster as its cache.\n\nUsage: catalog [flags]\n\n")
		flag.PrintDefaults()
	}
	flag.Parse()
	if set.requests < 1 || flag.NArg() > 0 {
		log.Fatal("catalog: want a positive number for -requests, and no arguments")
	}
	ctx := interrupt.Context("catalog")
	if err := run(ctx, set, os.Stdout); err != nil {
		log.Fatal("catalog: ", err)
	}
}

func run(ctx context.Context, set settings, out io.Writer) (err error) {
	d := &demo{settings: set, out: out}
	servers, err := target.Parse(set.addrs)
	if err != nil {
		return err
	}
	if set.addrs == "" {
		if d.cluster, err = clustertest.New(clustertest.Config{Replicas: 1}); err != nil {
			return err
		}
		defer d.cluster.Close()
		servers = slotmesh.Options{Addrs: d.cluster.Addrs()}
	}
	d.client = slotmesh.NewWith(&servers, nil)
	defer d.client.Close()
	if err := target.Connect(ctx, d.client, servers); err != nil {
		return err
	}
	return d.runOnNewDatabase(ctx)
}

func (d *demo) runOnNewDatabase(ctx context.Context) (err error) {
	dir, err := os.MkdirTemp("", "catalog-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	db, err := sql.Open("sqlite3", filepath.Join(dir, "catalog.db"))
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(maxQueries)
	if err := createProducts(ctx, db); err != nil {
		return err
	}

	d.db = &slowDB{DB: db}
	if d.catalog, err = newCatalog(d.db, d.client, "catalog:"+rand.Text()[:8]+":"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.catalog.products.Invalidate(context.WithoutCancel(ctx), allIDs()...)) }()
	return d.run(ctx)
}

func createProducts(ctx context.Context, db *sql.DB) error {
	_, err := db.ExecContext(ctx, fmt.Sprintf(`
		CREATE TABLE products (id INTEGER PRIMARY KEY, name TEXT NOT NULL, cents INTEGER NOT NULL);
		INSERT INTO products SELECT value, 'Product ' || value, %d + value FROM json_each('%s') WHERE value %% %d != 0`,
		baseCents, list(allIDs()), soldOutEvery))
	return err
}
