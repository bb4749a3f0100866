package ecosystem

import (
	"context"
	"database/sql"
	"testing"
	"time"
	"uuid"

	"entgo.io/ent/dialect"
	entsql "entgo.io/ent/dialect/sql"
	"github.com/DATA-DOG/go-sqlmock"
	googleuuid "github.com/google/uuid"
	"github.com/redis/go-redis/v9"
	"github.com/shopspring/decimal"
	"github.com/stretchr/testify/require"
	"golang.org/x/oauth2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/apipb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/sourcecontextpb"
	"gorm.io/gorm"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/ecosystem/models/ent"
	"github.com/slotmesh/slotmesh/internal/testing/ecosystem/models/sqlc"
)

// throughCache returns the row as a hit of a Loader gives it.
func throughCache[V any](t *testing.T, client *slotmesh.Client, row V) V {
	t.Helper()
	rows, err := slotmesh.NewLoader(client, slotmesh.LoaderOptions[int, V]{
		Key: func(int) string { return t.Name() }, TTL: time.Hour, CacheWait: timeout,
		Load: func(context.Context, []int) (map[int]V, error) { return map[int]V{1: row}, nil },
	})
	require.NoError(t, err)
	var results []slotmesh.Loaded[V]
	for _, isHit := range []bool{false, true} {
		results, err = rows.Get(t.Context(), []int{1})
		require.NoError(t, err)
		require.NoError(t, results[0].CacheErr)
		require.Equal(t, isHit, results[0].Hit)
	}
	require.NoError(t, rows.Invalidate(t.Context(), 1))
	return results[0].Value
}

// database answers each query with the next of these results.
func database(t *testing.T, results ...*sqlmock.Rows) *sql.DB {
	db, mock, err := sqlmock.New()
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	for _, rows := range results {
		mock.ExpectQuery("SELECT").WillReturnRows(rows)
	}
	return db
}

func TestLoaderCachesRealTypes(t *testing.T) {
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: clustertest.Start(t, clustertest.Config{}).Addrs()})
	defer client.Close()
	noon := time.Date(2026, 2, 3, 12, 0, 0, 0, time.UTC)

	t.Run("ent", func(t *testing.T) {
		db := database(t,
			sqlmock.NewRows([]string{"id", "name"}).AddRow(1, "Ada"),
			sqlmock.NewRows([]string{"id", "name", "employee_reports"}).AddRow(2, "Alan", 1))
		orm := ent.NewClient(ent.Driver(entsql.OpenDB(dialect.Postgres, db)))
		row, err := orm.Employee.Query().WithReports().Only(t.Context())
		require.NoError(t, err)
		want := &ent.Employee{ID: 1, Name: "Ada", Edges: ent.EmployeeEdges{Reports: []*ent.Employee{{ID: 2, Name: "Alan"}}}}
		require.Equal(t, want, throughCache(t, client, row))
	})
	t.Run("gorm", func(t *testing.T) {
		type order struct {
			gorm.Model
			Note sql.NullString `gorm:"index"`
		}
		type customer struct {
			gorm.Model
			Orders []order
		}
		deleted := gorm.Model{ID: 2, DeletedAt: gorm.DeletedAt{Time: noon, Valid: true}}
		row := customer{gorm.Model{ID: 1, CreatedAt: noon}, []order{{deleted, sql.NullString{String: "gift", Valid: true}}}}
		require.Equal(t, row, throughCache(t, client, row))
	})
	t.Run("sqlc", func(t *testing.T) {
		id := googleuuid.New()
		db := database(t, sqlmock.NewRows([]string{"id", "total", "note", "paid_at", "lines"}).AddRow(id.String(), "19.50", nil, noon, []byte(`[{"sku":"tea"}]`)))
		row, err := sqlc.New(db).GetInvoice(t.Context(), id)
		require.NoError(t, err)
		require.Equal(t, row, throughCache(t, client, row))
	})
	t.Run("protobuf", func(t *testing.T) {
		api := &apipb.Api{Name: "shop", Methods: []*apipb.Method{{Name: "Buy"}}, SourceContext: &sourcecontextpb.SourceContext{FileName: "shop.proto"}}
		empty := new(emptypb.Empty)                            // has no field with a tag
		require.Positive(t, proto.Size(api)+proto.Size(empty)) // fills the unexported fields
		require.True(t, proto.Equal(api, throughCache(t, client, api)))
		require.True(t, proto.Equal(empty, throughCache(t, client, empty)))
	})
	t.Run("decimal", func(t *testing.T) {
		const digits = "12345678901234567890.0000000001"
		require.Equal(t, digits, throughCache(t, client, decimal.RequireFromString(digits)).String())
	})
	t.Run("uuid", func(t *testing.T) {
		row := map[uuid.UUID]googleuuid.NullUUID{uuid.Max(): {UUID: googleuuid.New(), Valid: true}, {}: {}}
		require.Equal(t, row, throughCache(t, client, row))
	})
	t.Run("oauth2", func(t *testing.T) {
		token := &oauth2.Token{AccessToken: "a", TokenType: "Bearer", RefreshToken: "r", Expiry: noon}
		require.Equal(t, token, throughCache(t, client, token.WithExtra(map[string]any{"scope": "mail"})))
	})
}
