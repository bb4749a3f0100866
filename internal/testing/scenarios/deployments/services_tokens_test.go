//go:build integration

package deployments_test

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/scenarios/harness"
)

// signToken returns a password that contains the time of its expiry. The default user accepts any password.
func signToken(life time.Duration) string {
	return fmt.Sprint("expires:", time.Now().Add(life).UnixNano())
}

var tokenExpiry = regexp.MustCompile(`expires:(\d+)`)

// An expiringConn is closed when the last token that it has carried expires, as on Azure.
type expiringConn struct {
	net.Conn
	expiry *time.Timer
}

func (c *expiringConn) Write(p []byte) (int, error) {
	if found := tokenExpiry.FindSubmatch(p); found != nil {
		at, _ := strconv.ParseInt(string(found[1]), 10, 64)
		c.expiry.Reset(time.Until(time.Unix(0, at)))
	}
	return c.Conn.Write(p)
}

func expireWithTokens(o *slotmesh.Options) {
	dial := o.Dialer
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &expiringConn{nc, time.AfterFunc(time.Minute, func() { _ = nc.Close() })}, nil
	}
}

// subscribeToAllKinds returns a function that requires a message of each kind to arrive, without a sign of a gap.
func subscribeToAllKinds(c *harness.Cluster, client *slotmesh.Client) (requireMessages func()) {
	ctx := c.Context()
	sub := client.Subscribe(ctx, "news")
	c.T.Cleanup(func() { _ = sub.Close() })
	require.NoError(c.T, sub.SSubscribe(ctx, "orders"))
	events := sub.ChannelWithSubscriptions()
	<-events
	<-events
	return func() {
		c.T.Helper()
		require.NoError(c.T, c.Client.Publish(context.Background(), "news", 1).Err())
		require.IsType(c.T, new(redis.Message), <-events)
		require.NoError(c.T, c.Client.SPublish(context.Background(), "orders", 1).Err())
		require.IsType(c.T, new(redis.Message), <-events)
	}
}

func TestSubscriberRenewsAStreamedToken(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		const life = 3 * time.Second
		provider := &streamingProvider{current: auth.NewBasicCredentials("default", signToken(life))}
		client := c.Connect(expireWithTokens, func(o *slotmesh.Options) { o.StreamingCredentialsProvider = provider })
		requireMessages := subscribeToAllKinds(c, client)
		for range 10 {
			time.Sleep(life / 2)
			provider.change("default", signToken(life))
			requireMessages()
		}
		require.Zero(c.T, client.Stats().PubSub.Resubscribed)
	})
}

// A load of the slot map postpones the next periodic one. Whenever it comes, a token with two minutes left is renewed in time.
func TestConnectionsOutliveTheTokensOfAProvider(t *testing.T) {
	for _, extraLoad := range []time.Duration{29 * time.Second, 59 * time.Second} {
		harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
			ctx, network := context.Background(), c.NewNetwork()
			client := c.Connect(network.Use, expireWithTokens, func(o *slotmesh.Options) {
				o.RefreshInterval = 0
				o.CredentialsProvider = func() (string, string) { return "default", signToken(2 * time.Minute) }
			})
			requireMessages := subscribeToAllKinds(c, client)
			require.NoError(c.T, client.Incr(ctx, "n").Err())
			time.Sleep(extraLoad)
			require.NoError(c.T, client.DBSize(ctx).Err()) // loads the slot map
			synctest.Wait()                                // if the renewal held the idle connection, DBSIZE has started a dial
			dials := network.Dials(c.Addrs()[0])
			time.Sleep(4 * time.Minute)
			requireMessages()
			require.NoError(c.T, client.Incr(ctx, "n").Err())
			require.Equal(c.T, dials, network.Dials(c.Addrs()[0]))
		})
	}
}

func TestSubscriberKeepsItsLoginIfItCannotRenewIt(t *testing.T) {
	for _, protocol := range []int{2, 3} {
		harness.Config{Masters: 1}.Embedded(t, func(c *harness.Cluster) {
			provider := &streamingProvider{current: auth.NewBasicCredentials("default", "first")}
			client := c.Connect(func(o *slotmesh.Options) { o.StreamingCredentialsProvider, o.Protocol = provider, protocol })
			requireMessages := subscribeToAllKinds(c, client)
			subscribersOf := func(user string) int {
				synctest.Wait()
				list := fmt.Sprint(c.MustDo(c.Addrs()[0], "client", "list", "type", "pubsub"))
				return len(regexp.MustCompile("user="+user).FindAllString(list, -1))
			}
			provider.change("late", "second")
			require.Equal(c.T, 1, subscribersOf("default"))
			requireMessages()

			c.MustDo(c.Addrs()[0], "acl", "setuser", "late", "on", ">second", "~*", "&*", "+@all")
			provider.change("late", "second")
			require.Equal(c.T, protocol == 3, subscribersOf("late") == 1, "RESP2 allows no AUTH after SUBSCRIBE")
			requireMessages()

			logins := c.CountRequests(clustertest.Selector{Command: "auth"})
			provider.change("late", "second")
			synctest.Wait()
			require.Zero(c.T, logins.Hits(), "the credentials are the same")
		})
	}
}

func TestLoadsOfTheSlotMapInAnOutageCauseNoLogins(t *testing.T) {
	harness.Embedded(t, func(c *harness.Cluster) {
		client, events := c.Watch(func(o *slotmesh.Options) {
			o.CredentialsProvider = func() (string, string) { return "default", signToken(time.Hour) }
		})
		c.RequireWorks(client)
		logins := c.CountRequests(clustertest.Selector{Command: "auth"})
		require.NoError(c.T, c.Kill(c.Masters()[2]))
		for end := time.Now().Add(15 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
			require.Error(c.T, client.Incr(c.Within(time.Second), harness.KeyOn(2, "n")).Err())
		}
		require.Greater(c.T, len(events.Of(harness.Refreshed)), 3)
		require.Zero(c.T, logins.Hits())
	})
}

// These are the words of Google's manual for Memorystore.
const (
	loginQuota = "ERR (ERR_IAM_EXHAUSTED) Memorystore IAM authentication backend quota exceeded."
	loginError = "ERR (ERR_IAM_OTHER) Memorystore IAM authentication backend error."
)

// lazyClient returns a client that has not connected yet, and logs in with a token.
func lazyClient(c *harness.Cluster, protocol int, token string) *slotmesh.Client {
	client := slotmesh.NewClusterClient(&redis.ClusterOptions{
		Addrs: c.Addrs(), Dialer: c.Dialer, Protocol: protocol, CredentialsProvider: func() (string, string) { return "default", token },
	})
	c.T.Cleanup(func() { _ = client.Close() })
	return client
}

func TestCallsWaitWhileLoginsCannotBeChecked(t *testing.T) {
	for protocol, login := range map[int]string{2: "auth", 3: "hello"} {
		for _, refusal := range []string{
			loginQuota, loginError,
			"ERR IAM Authentication service is not available.", "ERR Exceeded limit of IAM Authentication requests", "ERR service is not available",
		} {
			harness.Config{Masters: 1, Password: password}.Embedded(t, func(c *harness.Cluster) {
				t, ctx := c.T, c.Context()
				whileRefused := func(call func()) {
					c.MustDo(c.Addrs()[0], "client", "kill", "type", "normal")
					synctest.Wait()
					refusals := c.AnswerAll(clustertest.Selector{Command: login}, refusal)
					time.AfterFunc(time.Second, refusals.Remove)
					call()
					require.Greater(t, refusals.Hits(), 1)
				}
				var client *slotmesh.Client
				whileRefused(func() {
					client = lazyClient(c, protocol, password)
					require.NoError(t, client.ZAdd(ctx, "z", redis.Z{Score: 1.5, Member: "m"}).Err())
				})
				whileRefused(func() {
					score, err := client.Do(ctx, "zscore", "z", "m").Result()
					require.NoError(t, err)
					require.Equal(t, map[int]any{2: "1.5", 3: 1.5}[protocol], score, "the protocol stays")
				})
				whileRefused(func() { require.NoError(t, client.Eval(ctx, "return 1", []string{"z"}).Err()) })
				whileRefused(func() { require.NoError(t, client.Watch(ctx, func(*redis.Tx) error { return nil }, "z")) })
				whileRefused(func() {
					sub := client.Subscribe(ctx, "news")
					defer sub.Close()
					require.IsType(t, new(redis.Subscription), <-sub.ChannelWithSubscriptions())
				})
			})
		}
	}
}

func TestLoginThatIsNeverCheckedEndsTheCallWithItsReason(t *testing.T) {
	harness.Config{Masters: 1, Password: password}.Embedded(t, func(c *harness.Cluster) {
		logins := c.AnswerAll(clustertest.Selector{Command: "hello"}, loginQuota)
		err := lazyClient(c, 3, password).Incr(context.Background(), "n").Err()
		require.ErrorContains(c.T, err, "ERR_IAM_EXHAUSTED")
		require.Equal(c.T, slotmesh.NotExecuted, slotmesh.OutcomeOf(err))
		require.Less(c.T, logins.Hits(), 40, "the attempts have a backoff")
	})
}

func TestRefusedTokenNamesTheProvider(t *testing.T) {
	harness.Config{Masters: 1, Password: password}.Embedded(t, func(c *harness.Cluster) {
		for _, token := range []string{"expired-token", ""} {
			err := lazyClient(c, 3, token).Ping(c.Context()).Err()
			require.ErrorContains(c.T, err, "credentials provider")
			require.NotContains(c.T, err.Error(), "Options.Password")
			require.NotContains(c.T, err.Error(), "expired-token")
		}
	})
}
