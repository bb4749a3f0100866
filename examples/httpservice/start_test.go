//go:build integration

package main

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

func TestPlainServerKeepsTheRulesForSlots(t *testing.T) {
	server := clustertest.Start(t, clustertest.Config{Standalone: true})
	client, err := connect(t.Context(), slotmesh.Options{Addrs: []string{server.Addr()}}, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	defer client.Close()
	require.NoError(t, client.Set(t.Context(), "a", 1, 0).Err())
	require.ErrorIs(t, client.Rename(t.Context(), "a", "b").Err(), slotmesh.ErrCrossSlot)
}

// In a planned failover, the old master accepts writes that its successor never gets.
func TestLogoutIsNotAcknowledgedByAMasterThatSentinelReplaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := clustertest.Start(t, clustertest.Config{Sentinels: 1, Replicas: 1, InMemory: true})
		opts := slotmesh.Options{Addrs: servers.Sentinels(), MasterName: "mymaster", Dialer: servers.Dialer}
		client, err := connect(t.Context(), opts, slog.New(slog.DiscardHandler))
		require.NoError(t, err)
		defer client.Close()
		id, err := sessions{client}.create(t.Context(), "Ada")
		require.NoError(t, err)
		synctest.Wait()

		announceFailover(servers)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.Equal(t, slotmesh.NotExecuted, slotmesh.OutcomeOf(sessions{client}.remove(ctx, id)))

		require.NoError(t, servers.Promote(t.Context(), servers.Addrs()[1]))
		require.NoError(t, sessions{client}.remove(t.Context(), id))
	})
}

// announceFailover lets the Sentinel say that it has selected a replica. An embedded Sentinel never sends this event, so
// the event replaces the reply to the next PING of the client's subscription.
func announceFailover(servers *clustertest.Cluster) {
	master, replica := servers.Addrs()[0], servers.Addrs()[1]
	text := fmt.Sprintf("slave %s %s @ mymaster %s", replica, strings.Replace(replica, ":", " ", 1), strings.Replace(master, ":", " ", 1))
	fault := servers.Fault(clustertest.Fault{
		Match: clustertest.Selector{Addr: servers.Sentinels()[0], Command: "ping"}, Kind: clustertest.Answer,
		Reply: fmt.Sprintf(">3\r\n$7\r\nmessage\r\n$15\r\n+selected-slave\r\n$%d\r\n%s\r\n", len(text), text),
	})
	for fault.Hits() == 0 {
		time.Sleep(time.Millisecond)
	}
	synctest.Wait()
}
