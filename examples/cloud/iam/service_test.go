package iam_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

var errWrongToken = errors.New("WRONGPASS invalid username-password pair or user is disabled.") //lint:ignore ST1005 a server's words

// A service imitates a managed cluster on the loopback interface. It needs TLS, and lets a function check each login.
type service struct {
	*clustertest.Cluster
	logins atomic.Int64 // accepted ones
}

func startService(t *testing.T, check func(user, token string) error) *service {
	s := new(service)
	hello := func(args []string, _ func(...any) (any, error)) (any, error) {
		if at := slices.Index(args, "AUTH"); at >= 0 {
			if err := check(args[at+1], args[at+2]); err != nil {
				return nil, err
			}
		}
		return nil, errors.New("NOPROTO a custom command cannot switch to RESP3") // so the client goes on with AUTH
	}
	auth := func(args []string, _ func(...any) (any, error)) (any, error) {
		if err := check(args[0], args[1]); err != nil {
			return nil, err
		}
		s.logins.Add(1)
		return "OK", nil
	}
	s.Cluster = clustertest.Start(t, clustertest.Config{
		Replicas: 1, TLS: clustertest.ValidCertificate, Zones: []string{"a", "b"},
		Commands: map[string]clustertest.CustomCommand{"hello": {Run: hello}, "auth": {Run: auth}},
	})
	return s
}

// connect makes the client of examples/cloud/README.md.
func (s *service) connect(t *testing.T, config *tls.Config, login func(context.Context) (string, string, error)) *slotmesh.Client {
	client := slotmesh.NewWith(&redis.ClusterOptions{
		Addrs: s.Addrs()[1:2], TLSConfig: config, CredentialsProviderContext: login,
	}, func(o *slotmesh.Options) { o.Zone, o.ReadFrom = "a", slotmesh.PreferZone })
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// requireWorks uses all shards, before and after a failover. In between, it calls expireToken.
func (s *service) requireWorks(t *testing.T, client *slotmesh.Client, expireToken func()) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	use := func() {
		for i := range 20 {
			require.NoError(t, client.Set(slotmesh.Idempotent(ctx), fmt.Sprint("key", i), i, 0).Err())
			require.Equal(t, fmt.Sprint(i), client.Get(ctx, fmt.Sprint("key", i)).Val())
		}
	}
	require.NoError(t, client.Ready(ctx))
	use()

	expireToken()
	logins := s.logins.Load()
	require.NoError(t, client.Router().Refresh(ctx)) // renews the credentials, which otherwise takes a minute
	require.Eventually(t, func() bool { return s.logins.Load() > logins }, 30*time.Second, time.Millisecond)

	_, err := s.ReplaceMaster(ctx, s.Masters()[0])
	require.NoError(t, err)
	use()
}
