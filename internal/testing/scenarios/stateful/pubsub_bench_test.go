package stateful_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// BenchmarkDelivery measures how many messages of 64 bytes reach the readers of one shard channel in a second, through
// PubSub.Channel. The subscribers of slotmesh and of go-redis take turns, and have the same publisher.
func BenchmarkDelivery(b *testing.B) {
	c := realcluster.Start(b, realcluster.Config{})
	connect := func(client redis.UniversalClient) redis.UniversalClient {
		b.Cleanup(func() { _ = client.Close() })
		return client
	}
	options := func() *redis.ClusterOptions { return &redis.ClusterOptions{Addrs: c.Addrs()} }
	publisher := connect(redis.NewClusterClient(options()))
	ours, peer := connect(slotmesh.NewClusterClient(options())), connect(redis.NewClusterClient(options()))
	for _, size := range []struct{ subscribers, messages int }{{1, 20_000}, {1000, 200}} {
		b.Run(fmt.Sprint("subscribers=", size.subscribers), func(b *testing.B) {
			feeds := [...]*feed{newFeed(b, ours, "{feed}1", size.subscribers), newFeed(b, peer, "{feed}2", size.subscribers)}
			for b.Loop() {
				for _, f := range feeds {
					f.deliver(b, publisher, size.messages)
				}
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(feeds[0].rate(), "slotmesh-msgs/s")
			b.ReportMetric(feeds[1].rate(), "goredis-msgs/s")
			b.ReportMetric(feeds[0].rate()/feeds[1].rate(), "slotmesh/goredis")
		})
	}
}

// A feed is a shard channel with its readers.
type feed struct {
	channel   string
	readers   []<-chan *redis.Message
	delivered int
	took      time.Duration
}

func newFeed(b *testing.B, client redis.UniversalClient, channel string, subscribers int) *feed {
	f := &feed{channel: channel}
	for range subscribers {
		ps := client.SSubscribe(b.Context(), channel)
		b.Cleanup(func() { _ = ps.Close() })
		_, err := ps.Receive(b.Context())
		require.NoError(b, err)
		f.readers = append(f.readers, ps.Channel())
	}
	return f
}

// deliver publishes n messages in pipelines of 100, and waits until each reader has them all.
func (f *feed) deliver(b *testing.B, publisher redis.UniversalClient, n int) {
	start, payload := time.Now(), strings.Repeat("x", 64)
	var readers sync.WaitGroup
	for _, messages := range f.readers {
		readers.Go(func() {
			for range n {
				<-messages
			}
		})
	}
	p := publisher.Pipeline()
	for range n / 100 {
		for range 100 {
			p.SPublish(b.Context(), f.channel, payload)
		}
		_, err := p.Exec(b.Context())
		require.NoError(b, err)
	}
	readers.Wait()
	f.delivered += n * len(f.readers)
	f.took += time.Since(start)
}

func (f *feed) rate() float64 { return float64(f.delivered) / f.took.Seconds() }
