//go:build integration

package client_test

import (
	"context"
	"fmt"
	"io"
	"reflect"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
)

// clusterClient lists the methods that *redis.ClusterClient adds to redis.Cmdable, except those in missingMethods.
type clusterClient interface {
	redis.UniversalClient
	CSCRefreshStats() redis.CSCRefreshStats
	CSCStats() redis.CSCStats
	DoRaw(ctx context.Context, args ...any) *redis.RawCmd
	DoRawWriteTo(ctx context.Context, w io.Writer, args ...any) *redis.RawWriteToCmd
	FTExplainCli(ctx context.Context, key, path string) error
	ForEachMaster(ctx context.Context, fn func(context.Context, *redis.Client) error) error
	ForEachShard(ctx context.Context, fn func(context.Context, *redis.Client) error) error
	ForEachSlave(ctx context.Context, fn func(context.Context, *redis.Client) error) error
	MasterForKey(ctx context.Context, key string) (*redis.Client, error)
	Monitor(ctx context.Context, ch chan string) *redis.MonitorCmd
	OnNewNode(fn func(*redis.Client))
	Options() *redis.ClusterOptions
	ReloadState(ctx context.Context)
	SlaveForKey(ctx context.Context, key string) (*redis.Client, error)
	Sync(ctx context.Context)
	Wait(ctx context.Context, numSlaves int, timeout time.Duration) *redis.IntCmd
	WaitAOF(ctx context.Context, numLocal, numSlaves int, timeout time.Duration) *redis.IntSliceCmd
}

var (
	_ clusterClient = (*redis.ClusterClient)(nil)
	_ clusterClient = (*slotmesh.Client)(nil)
)

// missingMethods lists the *redis.ClusterClient methods that slotmesh lacks, each with a reason.
var missingMethods = map[string]string{
	"GetResolver":            "it returns a type that other packages cannot name",
	"SetCommandInfoResolver": "its parameter has a type that other packages cannot name",
	"NewDynamicResolver":     "it returns a type that other packages cannot name",
}

// *slotmesh.Client has every method of *redis.ClusterClient, with the same signature. Only the methods in
// missingMethods are left out.
func TestMethodsOfClusterClient(t *testing.T) {
	theirs, ours := reflect.TypeFor[*redis.ClusterClient](), reflect.TypeFor[*slotmesh.Client]()
	inTable := make(map[string]bool)
	for _, row := range methods {
		inTable[row.name] = true
	}
	for want := range theirs.Methods() {
		got, ok := ours.MethodByName(want.Name)
		if missingMethods[want.Name] != "" {
			require.False(t, ok, "%s exists: remove it from missingMethods", want.Name)
			continue
		}
		require.True(t, ok, "method %s is missing", want.Name)
		require.Equal(t, signature(want), signature(got), want.Name)
		if _, typed := reflect.TypeFor[redis.Cmdable]().MethodByName(want.Name); !typed {
			require.True(t, inTable[want.Name], "no row of the table runs %s", want.Name)
		}
	}
}

// signature returns the parameters and results of a method, without its receiver.
func signature(m reflect.Method) string {
	var types []reflect.Type
	for i := 1; i < m.Type.NumIn(); i++ {
		types = append(types, m.Type.In(i))
	}
	for out := range m.Type.Outs() {
		types = append(types, out)
	}
	return fmt.Sprint(types, m.Type.IsVariadic())
}
