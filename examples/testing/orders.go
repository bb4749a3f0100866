// Package orders shows how a service tests its own behaviour in a failover. orders_test.go stages one, and
// limiter_test.go lets Simulate choose the faults. Run them:
//
//	go test ./examples/testing
//
// The package only serves as an example. Copy from it, but do not import it.
package orders

import (
	"context"

	"github.com/redis/go-redis/v9"
)

// A Service records which orders are paid.
type Service struct{ Redis redis.Cmdable }

// Pay marks an order as paid. It returns false if the order was already paid.
func (s Service) Pay(ctx context.Context, order string) (first bool, err error) {
	return s.Redis.SetNX(ctx, "paid:"+order, "yes", 0).Result()
}
