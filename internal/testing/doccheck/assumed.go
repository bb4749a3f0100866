//go:build docs

// The Go blocks may use what this file imports and declares. Only the test reads it, and go mod tidy.

package doccheck

import (
	"context"
	"net/http"
	"testing"

	_ "github.com/go-redis/redis_rate/v10"
	_ "github.com/prometheus/client_golang/prometheus"
	"github.com/redis/go-redis/v9"
	_ "github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/admin"
	_ "github.com/slotmesh/slotmesh/admin/exporter"
	_ "github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/clustertest"
	_ "github.com/slotmesh/slotmesh/hashtag"
	_ "github.com/slotmesh/slotmesh/otel"
	_ "github.com/slotmesh/slotmesh/otel/redisotel"
	_ "github.com/slotmesh/slotmesh/routing"
	_ "github.com/slotmesh/slotmesh/slotmap"
)

var (
	ctx     context.Context
	err     error
	t       *testing.T
	client  *slotmesh.Client
	cluster *clustertest.Cluster
	a       *admin.Admin
	mux     *http.ServeMux
	next    redis.DialHook
	db      interface {
		UserName(ctx context.Context, id int) (string, error)
		Products(ctx context.Context, ids []int) (map[int]Product, error)
		SetPrice(ctx context.Context, id, cents int) error
	}
	products *slotmesh.Loader[int, Product]

	addrs, keys   []string
	network, addr string
)

type (
	Product struct{ Name string }
	User    struct{ Name string }
)

// returned takes the place of "return" in a block of statements, whose result types are unknown.
func returned(...any) {}
