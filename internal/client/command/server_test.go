//go:build integration

package command

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// realServer starts a redis-server and returns a client that is connected to it.
func realServer(t *testing.T) *redis.Client {
	server := realcluster.Start(t, realcluster.Config{Standalone: true})
	client := redis.NewClient(&redis.Options{
		Addr:                     server.Addrs()[0],
		Protocol:                 2,
		DisableIdentity:          true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
	t.Cleanup(func() { client.Close() })
	return client
}

// serverCommand is an entry of the reply to COMMAND.
type serverCommand struct {
	name              string
	arity             int
	flags             []string
	isSlow            bool // it is in the ACL category @slow
	first, last, step int  // positions of the keys; 0 if there are no keys or their positions vary
}

func (s *serverCommand) has(flag string) bool { return slices.Contains(s.flags, flag) }

// serverCommands returns the entries for all commands and subcommands of the server.
func serverCommands(t *testing.T, client *redis.Client) []serverCommand {
	reply, err := client.Do(t.Context(), "command").Slice()
	require.NoError(t, err)
	var all []serverCommand
	var add func(entries []any)
	add = func(entries []any) {
		for _, e := range entries {
			e := e.([]any)
			c := serverCommand{
				name:   strings.ToLower(e[0].(string)),
				arity:  int(e[1].(int64)),
				first:  int(e[3].(int64)),
				last:   int(e[4].(int64)),
				step:   int(e[5].(int64)),
				isSlow: slices.Contains(e[6].([]any), any("@slow")),
			}
			for _, f := range e[2].([]any) {
				c.flags = append(c.flags, f.(string))
			}
			all = append(all, c)
			add(e[9].([]any))
		}
	}
	add(reply)
	return all
}

// The table must match what COMMAND returns on a running server. The test skips properties that this package
// deliberately overrides.
func TestTableMatchesServer(t *testing.T) {
	known := 0
	for _, s := range serverCommands(t, realServer(t)) {
		c, ok := Lookup(s.name)
		if !ok {
			t.Logf("%s is not in the table", s.name)
			continue
		}
		known++
		fewest := max(c.Arity, -c.Arity)
		if slices.ContainsFunc(newer, func(n Info) bool { return n.Name == c.Name }) {
			require.LessOrEqual(t, fewest, max(s.arity, -s.arity), "%s: fewest arguments", c.Name)
		} else {
			require.Equal(t, max(s.arity, -s.arity), fewest, "%s: fewest arguments", c.Name)
		}
		require.Equal(t, s.has("write"), c.Flags&Write != 0, "%s: write", c.Name)
		if !listed(reads, c.Name) {
			require.Equal(t, s.has("readonly"), c.Flags&ReadOnly != 0, "%s: read only", c.Name)
		}
		if c.Name != "wait" && c.Name != "migrate" { // on some servers, WAIT and MIGRATE lack the flag "blocking"
			require.Equal(t, s.has("blocking"), c.Flags&Blocking != 0, "%s: blocking", c.Name)
		}
		if s.first > 0 && !s.has("movablekeys") {
			comparePositions(t, c, s, fewest)
		}
	}
	require.Greater(t, known, 300)
}

func TestEachSlowReadOfTheServerIsClassified(t *testing.T) {
	slow := 0
	for _, s := range serverCommands(t, realServer(t)) {
		if c, ok := Lookup(s.name); ok && s.isSlow && s.has("readonly") && c.Flags&Keyless == 0 {
			slow++
			require.True(t, c.Ranges || listed(boundedReads, c.Name), "add %s to otherRangeReads or boundedReads", c.Name)
		}
	}
	require.Greater(t, slow, 40)
}

// comparePositions compares c's key positions with those that the server reports, for several argument counts.
func comparePositions(t *testing.T, c *Info, s serverCommand, fewest int) {
	for n := fewest; n < fewest+7; n++ {
		last := s.last
		if last < 0 {
			last += n
		}
		if (last-s.first+1)%s.step != 0 {
			continue
		}
		var want []int
		for i := s.first; i <= last; i += s.step {
			want = append(want, i)
		}
		got, err := c.AppendKeys(nil, make([]any, n))
		require.NoError(t, err, "%s with %d arguments", c.Name, n)
		require.Equal(t, want, got, "%s with %d arguments", c.Name, n)
	}
}

// A server decides about a pause before it looks at the arguments, apart from their number.
func TestPausableReadsMatchServer(t *testing.T) {
	client := realServer(t)
	commands := serverCommands(t, client)
	require.NoError(t, client.Do(t.Context(), "client", "pause", 600_000, "write").Err())
	var calls sync.WaitGroup
	pausable := 0
	for _, s := range commands {
		c, ok := Lookup(s.name)
		if !ok || c.Flags&(ReadOnly|Shared) != ReadOnly|Shared {
			continue
		}
		args := fields(strings.ReplaceAll(s.name, "|", " "))
		for len(args) < max(s.arity, -s.arity) {
			args = append(args, "0")
		}
		if !c.Pausable {
			require.False(t, os.IsTimeout(client.Do(t.Context(), args...).Err()), "a pause of writes holds %s", s.name)
		} else if c.keyed() { // only Redis 6.2 holds SCRIPT EXISTS
			pausable++
			calls.Go(func() { client.Do(t.Context(), args...) })
		}
	}
	require.Eventually(t, func() bool {
		return strings.Contains(client.Info(t.Context(), "clients").Val(), fmt.Sprint("blocked_clients:", pausable))
	}, time.Minute, 10*time.Millisecond)
	require.NoError(t, client.Do(t.Context(), "client", "unpause").Err())
	calls.Wait()
}
