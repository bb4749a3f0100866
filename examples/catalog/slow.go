package main

import (
	"context"
	"database/sql"
	"sync/atomic"
	"time"
)

// A slowDB counts the queries at a database, and can delay them.
type slowDB struct {
	*sql.DB
	delay   atomic.Int64 // a time.Duration
	queries atomic.Int64
	running atomic.Int64
	tooMany atomic.Bool // more than maxQueries have run at once
}

func (db *slowDB) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	db.queries.Add(1)
	if db.running.Add(1) > maxQueries {
		db.tooMany.Store(true)
	}
	defer db.running.Add(-1)
	select {
	case <-time.After(time.Duration(db.delay.Load())):
		return db.DB.QueryContext(ctx, query, args...)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
