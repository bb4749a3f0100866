//go:build integration

package difftest

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// exchange sends a command and returns its reply, together with any push messages that arrived before the reply.
func (p nodePair) exchange(c *conn, line string) (received string) {
	require.NoError(p.t, c.SetDeadline(time.Now().Add(replyTimeout)))
	_, err := c.Write(encodeRequest(strings.Fields(line)...))
	require.NoError(p.t, err)
	for {
		reply, err := c.receive()
		require.NoError(p.t, err, line)
		if received += string(reply); reply[0] != '>' {
			return received
		}
	}
}

// trackingSteps lists the commands that a client sends. Commands marked with ">" are sent by a second client.
const trackingSteps = `CLIENT TRACKINGINFO; CLIENT GETREDIR; GET {b}1; >SET {b}1 x; >SET {b}1 y; MGET {b}1 {b}2; >MSET {b}2 x {b}1 x;
	GET {b}1; SET {b}1 own; PING; CLIENT CACHING YES; CLIENT TRACKINGINFO; GET {b}1; GET {b}2; >DEL {b}1 {b}2;
	CLIENT CACHING NO; GET {b}1; GET {b}2; >MSET {b}1 x {b}2 x; CLIENT CACHING x;
	CLIENT CACHING YES; MULTI; PTTL {b}1; GET {b}2; SET {b}2 z; GET {b}3; EXEC; >RENAME {b}1 {b}3; PING;
	EVAL redis.call('get',KEYS[1]) 2 {b}1 {b}2; >SET {b}2 x; >EVAL redis.call('set',KEYS[1],1) 1 {b}1;
	GET {b}1; >SETNX {b}1 x; PING; >EXPIRE {b}1 1000; GET {b}1; >FLUSHALL; >SET {b}1 x; PING;
	CLIENT TRACKING ON OPTOUT; CLIENT TRACKING ON BCAST PREFIX {b}; CLIENT TRACKINGINFO;
	GET {b}1; CLIENT TRACKING OFF; >SET {b}1 x; CLIENT TRACKING ON; RESET; CLIENT TRACKINGINFO`

func TestInvalidationsArriveAsInRedis(t *testing.T) {
	embedded := startReset(t)
	writer := dialPair(t, embedded, "2")
	for _, options := range []string{
		"", "NOLOOP", "OPTIN", "OPTOUT", "BCAST", "BCAST NOLOOP", "BCAST PREFIX {b}2 PREFIX {b}1",
		"PREFIX a", "BCAST PREFIX a PREFIX ab", "BCAST OPTIN", "OPTIN OPTOUT", "REDIRECT 0", "REDIRECT x", "REDIRECT",
	} {
		p := dialPair(t, embedded, "3")
		for line := range strings.SplitSeq("CLIENT TRACKING ON "+options+";"+trackingSteps, ";") {
			if write, ok := strings.CutPrefix(strings.TrimSpace(line), ">"); ok {
				writer.sameCommands(write)
			} else {
				assert.Equal(t, p.exchange(p.real, line), p.exchange(p.embedded, line), "%s: %s", options, line)
			}
		}
	}
}
