package routing

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A script may write data and then return an error that resembles TRYAGAIN or BUSY. The router must not retry it,
// because the script would write twice.
func TestScriptErrorThatResemblesARefusalIsTheReply(t *testing.T) {
	for _, text := range []string{
		"TRYAGAIN maybe", "TRYAGAIN", "BUSY my own", "READONLY mine", "CLUSTERDOWN oh", "LOADING...", "LOADING soon",
		"MOVED 1 ?:7001", "MOVED 1 10.0.0.2:7000", "MOVED 1 :7000", "ASK 1 10.0.0.2:7000", "ASK 1 ?:7000", "MOVED x", "OOM no", "NOPERM no", "EXECABORT no",
	} {
		t.Run(text, func(t *testing.T) {
			cluster := newCluster(t, 2)
			r := cluster.router(t)
			cluster.nodes[1].replyAlways(errorReply(text))
			cmd := newCmd("eval", "return 1", 1, cluster.key(1))
			err := r.Process(t.Context(), cmd)
			require.Len(t, cluster.nodes[1].requests(), 1, "repeated after: %v", err)
			require.Empty(t, cluster.nodes[0].requests())
			require.EqualError(t, err, text)
			require.False(t, SafeToRetry(err))
		})
	}
}

// The router retries a script if the error shows that the script did not run. Two kinds of errors show this:
//   - a refusal that has exactly the text that the server itself uses
//   - a redirection for the script's own slot
func TestScriptIsRetriedAfterExactRefusal(t *testing.T) {
	cluster := newCluster(t, 2)
	r := cluster.router(t)
	cluster.nodes[0].replyNext(errorReply(tryAgain), errorReply(clusterDown), errorReply(loading), movedTo(cluster.slot(0), cluster.nodes[1]))
	require.NoError(t, r.Process(t.Context(), newCmd("eval", "return 1", 1, cluster.key(0))))
	require.Len(t, cluster.nodes[0].requests(), 4)
	require.Len(t, cluster.nodes[1].requests(), 1)
}

func TestScriptErrorIsNotSafeToRetry(t *testing.T) {
	cluster := newCluster(t, 1)
	r := cluster.router(t)
	cluster.nodes[0].handle(func(c receivedCommand) string {
		switch c.name {
		case "exec":
			return "*2\r\n:1\r\n" + errorReply(tryAgain)
		case "eval":
			if c.args[1] == "alone" {
				return errorReply(readOnly)
			}
		}
		return defaultReply
	})
	err := r.ProcessPipeline(t.Context(), txPipeline(incr(cluster.key(0)), newCmd("eval", "x", 1, cluster.key(0))))
	require.ErrorContains(t, err, "TRYAGAIN")
	require.True(t, isReply(err))
	require.False(t, SafeToRetry(err))
	err = r.Process(t.Context(), newCmd("eval", "alone", 1, cluster.key(0)))
	require.ErrorContains(t, err, "READONLY")
	require.True(t, isReply(err))
	require.False(t, SafeToRetry(err))
}
