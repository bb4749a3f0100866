package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"time"

	"github.com/slotmesh/slotmesh"
)

// A Product is a row of the table products.
type Product struct {
	Name  string
	Cents int
}

// A database has the methods of *sql.DB that a catalog needs.
type database interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// maxQueries is how many queries the database gets at once.
const maxQueries = 4

// A catalog serves products from a database, with the cluster as its cache. This file is what a service would copy.
type catalog struct {
	db       database
	products *slotmesh.Loader[int, Product]
}

func newCatalog(db database, client *slotmesh.Client, prefix string) (c *catalog, err error) {
	c = &catalog{db: db}
	c.products, err = slotmesh.NewLoader(client, slotmesh.LoaderOptions[int, Product]{
		Key:  func(id int) string { return fmt.Sprint(prefix, id) },
		Load: c.query,
		TTL:  10 * time.Minute,

		LoadTimeout: 30 * time.Second,
		MaxLoads:    maxQueries,
	})
	return c, err
}

// page returns the products with these IDs, without those that do not exist.
func (c *catalog) page(ctx context.Context, ids []int) (map[int]Product, error) {
	return c.products.GetMap(ctx, ids)
}

// raisePrices changes the database first and the cache second. In the other order, a reader could cache the old prices
// again in between.
func (c *catalog) raisePrices(ctx context.Context, ids []int, cents int) error {
	_, err := c.db.ExecContext(ctx, `UPDATE products SET cents = cents + ? WHERE id IN (SELECT value FROM json_each(?))`, cents, list(ids))
	if err != nil {
		return err
	}
	return c.products.Invalidate(ctx, ids...)
}

// query reads products from the database.
func (c *catalog) query(ctx context.Context, ids []int) (map[int]Product, error) {
	rows, err := c.db.QueryContext(ctx, `SELECT id, name, cents FROM products WHERE id IN (SELECT value FROM json_each(?))`, list(ids))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	products := make(map[int]Product)
	for rows.Next() {
		var id int
		var p Product
		if err := rows.Scan(&id, &p.Name, &p.Cents); err != nil {
			return nil, err
		}
		products[id] = p
	}
	return products, rows.Err()
}

// list returns IDs as a JSON array, because SQLite has no parameters for lists.
func list(ids []int) string {
	text, _ := json.Marshal(ids) // numbers can always be encoded
	return string(text)
}
