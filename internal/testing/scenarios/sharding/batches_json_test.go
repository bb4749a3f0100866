//go:build integration

package sharding_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/batch"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// documents is a fake of the JSON module, which the test nodes do not have. It answers JSON.MGET and
// JSON.MSET for whole documents.
type documents struct {
	mu       sync.Mutex
	docs     map[string]string
	requests map[string]int // number of requests for each command
}

func (d *documents) answer(_ string, args []string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	name := strings.ToLower(args[0])
	switch name {
	case "json.mset":
		d.requests[name]++
		for i := 1; i < len(args); i += 3 {
			if args[i+1] != "$" {
				return "-ERR wrong static path\r\n"
			}
			d.docs[args[i]] = args[i+2]
		}
		return "+OK\r\n"
	case "json.mget":
		d.requests[name]++
		keys := args[1 : len(args)-1]
		reply := fmt.Sprintf("*%d\r\n", len(keys))
		for _, key := range keys {
			if doc, ok := d.docs[key]; ok {
				reply += fmt.Sprintf("$%d\r\n[%s]\r\n", len(doc)+2, doc)
			} else {
				reply += "$-1\r\n"
			}
		}
		return reply
	default:
		return ""
	}
}

// JSON commands work across slots, in package batch and as commands of the client.
func TestJSONAcrossSlots(t *testing.T) {
	harness.Embedded(t, func(h *harness.Cluster) {
		t, ctx := h.T, h.Context()
		d := &documents{docs: make(map[string]string), requests: make(map[string]int)}
		h.Network.Intercept(d.answer)
		client := h.Connect()
		a, b, c, sameSlot := harness.KeyOn(0, "a"), harness.KeyOn(1, "b"), harness.KeyOn(2, "c"), harness.KeyOn(0, "d")

		done, err := batch.JSONMSet(ctx, client, []batch.Document{{Key: a, Path: "$", JSON: "1"}, {Key: b, Path: "$", JSON: `{"n":2}`}, {Key: a, Path: "$", JSON: "3"}, {Key: sameSlot, Path: "$", JSON: "4"}})
		require.NoError(t, err)
		require.EqualValues(t, 4, done.Count())
		require.Equal(t, 2, d.requests["json.mset"], "one for each slot")
		values, err := batch.JSONMGet(ctx, client, []string{a, b, c, sameSlot}, "$")
		require.NoError(t, err)
		require.Equal(t, map[string]string{a: "[3]", b: `[{"n":2}]`, sameSlot: "[4]"}, values.Map())
		require.Equal(t, 3, d.requests["json.mget"])

		done, err = batch.JSONMSet(ctx, client, []batch.Document{{Key: a, Path: "$", JSON: "5"}, {Key: b, Path: "$.n", JSON: "6"}})
		require.EqualError(t, err, "json.mset: 1 of 2 keys failed; position 1: ERR wrong static path")
		require.EqualValues(t, 1, done.Count())

		require.Equal(t, "OK", client.JSONMSet(ctx, a, "$", "7", c, "$", `"eight"`).Val())
		require.Equal(t, []any{"[7]", `["eight"]`, nil}, client.JSONMGet(ctx, "$", a, c, "none").Val())
		require.Equal(t, []any{"[7]", nil}, client.Do(ctx, "JSON.MGET", a, "none", "$").Val())
		require.Equal(t, "OK", client.Do(ctx, "json.mset", a, "$", 9, b, "$", []byte("10")).Val())
		pipe := client.Pipeline()
		got := pipe.JSONMGet(ctx, "$", a, b)
		_, err = pipe.Exec(ctx)
		require.NoError(t, err)
		require.Equal(t, []any{"[9]", "[10]"}, got.Val())

		for text, call := range map[string]func() error{
			"json.mget: no path": func() error { _, err := batch.JSONMGet(ctx, client, []string{a}, ""); return err },
			"json.mset: document 1 has no path": func() error {
				_, err := batch.JSONMSet(ctx, client, []batch.Document{{Key: "a", Path: "$", JSON: "1"}, {Key: "b", Path: "", JSON: "1"}})
				return err
			},
		} {
			require.ErrorContains(t, call(), text)
		}
	})
}
