package routing

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/hashtag"
)

func TestTemporaryRefusalIsRetried(t *testing.T) {
	for _, text := range []string{tryAgain, clusterDown, loading, masterDown, readOnly, busy, maxClients} {
		t.Run(strings.Fields(text)[0], func(t *testing.T) {
			cluster := newCluster(t, 1)
			var retried []Retry
			opts := cluster.options()
			opts.Trace = &Trace{Retry: func(r Retry) { retried = append(retried, r) }}
			r := newRouter(t, opts)
			cluster.nodes[0].replyNext(errorReply(text), errorReply(text), errorReply(text))
			cmd := incr(cluster.key(0))
			require.NoError(t, r.Process(t.Context(), cmd))
			require.EqualValues(t, 1, cmd.Val())
			require.Len(t, cluster.nodes[0].requests(), 4)
			require.Len(t, retried, 3)
			for _, r := range retried {
				require.Positive(t, r.Pause)
			}
		})
	}
}

func TestLastingRefusalIsReturnedAsTheServerSentIt(t *testing.T) {
	for _, text := range []string{tryAgain, clusterDown, loading, masterDown, readOnly, busy} {
		cluster := newCluster(t, 1)
		r := cluster.router(t)
		cluster.nodes[0].replyAlways(errorReply(text))
		cmd := incr(cluster.key(0))
		err := r.Process(t.Context(), cmd)
		require.EqualError(t, err, text)
		require.Implements(t, (*redis.Error)(nil), err)
		require.Equal(t, err, cmd.Err())
		require.True(t, SafeToRetry(err))
		require.Len(t, cluster.nodes[0].requests(), 5, "the first attempt and four retries")
	}
}

func TestRefusalThatDoubtsTheSlotMapCausesARefresh(t *testing.T) {
	for text, want := range map[string]bool{readOnly: true, clusterDown: true, masterDown: true, tryAgain: false, busy: false} {
		cluster := newCluster(t, 1)
		refreshed := make(chan struct{}, 100)
		opts := cluster.options()
		opts.Trace = &Trace{Refresh: func(Refresh) { refreshed <- struct{}{} }}
		r := newRouter(t, opts)
		<-refreshed // wait for the refresh that New has caused
		cluster.nodes[0].replyNext(errorReply(text))
		require.NoError(t, r.Process(t.Context(), incr(cluster.key(0))))
		if want {
			<-refreshed
			continue
		}
		require.Equal(t, 1, cluster.nodes[0].slotMapQueries(), text)
	}
}

func TestCommandsRefusedTogetherAreRetriedTogether(t *testing.T) {
	cluster := newCluster(t, 1)
	opts := cluster.options()
	opts.Policy = defaultClientPolicy
	r := newRouter(t, opts)
	refused := 0
	cluster.nodes[0].handle(func(receivedCommand) string {
		if refused++; refused <= 200 {
			return errorReply("CLUSTERDOWN The cluster is down")
		}
		return defaultReply
	})
	cmds := make([]redis.Cmder, 100)
	for i := range cmds {
		cmds[i] = get(hashtag.ForSlot(uint16(i)))
	}
	require.NoError(t, r.ProcessPipeline(t.Context(), cmds))
	require.EqualValues(t, 3, r.Stats().Exchanges)
}

func TestUncoveredSlotIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newInMemoryCluster(t, 2)
		cluster.setSlotMapReply("*1\r\n*3\r\n:0\r\n:8191\r\n*3\r\n" + bulk("10.0.0.1") + ":7000\r\n" + bulk(cluster.nodes[0].id))
		opts := cluster.options()
		opts.Policy.MaxRetries, opts.Policy.MaxBackoff = 8, 64*time.Millisecond // retry long enough for the router to ask two nodes for the slot map
		r := newRouter(t, opts)
		err := r.Process(t.Context(), incr(cluster.key(1)))
		require.ErrorIs(t, err, ErrUncovered)
		e := requireOutcome(t, NotExecuted, err)
		require.EqualValues(t, cluster.slot(1), e.Slot)
		require.Zero(t, e.Attempts)
		require.True(t, SafeToRetry(err))
		require.NoError(t, r.Process(t.Context(), incr(cluster.key(0))))

		cluster.handleSlotMapQueries(nil)
		require.NoError(t, r.Process(t.Context(), incr(cluster.key(1))), "after the slot map names a master")
	})
}
