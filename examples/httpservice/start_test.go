//go:build integration

package main

import (
	"log/slog"
	"testing"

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
