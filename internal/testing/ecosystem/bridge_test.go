package ecosystem

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/alexedwards/scs/goredisstore"
	"github.com/alexedwards/scs/redisstore"
	"github.com/boj/redistore"
	"github.com/chenyahui/gin-cache/persist"
	redisv8 "github.com/go-redis/redis/v8"
	redigo "github.com/gomodule/redigo/redis"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

// These libraries know only one server, and take only a concrete client. Each function returns the work of one request,
// which stores a value under a new key and reads it back.
var oneServerLibraries = []struct {
	name     string
	protocol int
	open     func(t *testing.T, o *redis.Options) (work func(n int) error)
}{
	{"scs-goredisstore", 3, openSCSWithGoRedis},
	{"scs-redisstore", 2, openSCSWithRedigo},
	{"redistore", 2, openRedistore},
	{"gin-cache", 2, openGinCache},
}

// No call fails while each master is replaced.
func TestLibrariesForOneServerOutlastFailovers(t *testing.T) {
	for name, start := range map[string]func(*testing.T) *cluster{"embedded": startEmbedded, "real": startReal} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := start(t)
			for _, library := range oneServerLibraries {
				t.Run(library.name, func(t *testing.T) {
					client := slotmesh.NewWith(&redis.ClusterOptions{
						Addrs: c.Addrs(), Protocol: library.protocol, DialTimeout: timeout, ReadTimeout: timeout,
					}, func(o *slotmesh.Options) { o.Retry.MaxWait = timeout })
					defer client.Close()
					work := library.open(t, client.RedisOptions())
					callDuring(t, work, c.replaceMaster("a"), c.replaceMaster("b"), c.replaceMaster("c"))
					require.Positive(t, client.Stats().Moved, "no call has met a failover")
				})
			}
		})
	}
}

// go-redis v8 repeats a command after most timeouts.
func TestGoRedisV8RepeatsNoWrite(t *testing.T) {
	c := clustertest.Start(t, clustertest.Config{})
	client := c.Client(t, func(o *slotmesh.Options) { o.Protocol = 2 })
	o := client.RedisOptions()
	rdb := redisv8.NewClient(&redisv8.Options{Addr: o.Addr, Dialer: o.Dialer, ReadTimeout: time.Second, MaxRetries: 20})
	defer rdb.Close()
	c.Fault(clustertest.Fault{Match: clustertest.Selector{Command: "incr"}, Kind: clustertest.DropReply})
	require.Error(t, rdb.Incr(t.Context(), "n").Err())
	clustertest.WaitFor(t, "the one increment", func() bool { return client.Get(t.Context(), "n").Val() == "1" })
}

func redigoPool(t *testing.T, o *redis.Options) *redigo.Pool {
	pool := &redigo.Pool{MaxIdle: callers, Dial: func() (redigo.Conn, error) {
		return redigo.Dial("tcp", o.Addr, redigo.DialContextFunc(o.Dialer))
	}}
	t.Cleanup(func() { _ = pool.Close() })
	return pool
}

// readBack returns err, or an error if a request has not read the value that it has stored.
func readBack(got any, want string, err error) error {
	if err == nil && got != want {
		return fmt.Errorf("read %q instead of %q", got, want)
	}
	return err
}

func openSCSWithGoRedis(t *testing.T, o *redis.Options) func(n int) error {
	rdb := redis.NewClient(o)
	t.Cleanup(func() { _ = rdb.Close() })
	store := goredisstore.New(rdb)
	return func(n int) error {
		token := fmt.Sprint("go-redis-", n)
		stored := store.CommitCtx(t.Context(), token, []byte(token), time.Now().Add(time.Hour))
		got, _, err := store.FindCtx(t.Context(), token)
		return readBack(string(got), token, errors.Join(stored, err, store.DeleteCtx(t.Context(), token)))
	}
}

// This store writes with a transaction.
func openSCSWithRedigo(t *testing.T, o *redis.Options) func(n int) error {
	store := redisstore.New(redigoPool(t, o))
	return func(n int) error {
		token := fmt.Sprint("redigo-", n)
		stored := store.Commit(token, []byte(token), time.Now().Add(time.Hour))
		got, _, err := store.Find(token)
		return readBack(string(got), token, errors.Join(stored, err, store.Delete(token)))
	}
}

func openRedistore(t *testing.T, o *redis.Options) func(n int) error {
	store, err := redistore.NewRediStoreWithPool(redigoPool(t, o), []byte("the key of the cookies"))
	require.NoError(t, err)
	return func(n int) error {
		user, request, response := fmt.Sprint("user ", n), httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
		session, err := store.New(request, "session")
		if err != nil {
			return err
		}
		session.Values["user"] = user
		if err := store.Save(request, response, session); err != nil {
			return err
		}
		request.AddCookie(response.Result().Cookies()[0])
		session, err = store.New(request, "session")
		return readBack(session.Values["user"], user, err)
	}
}

func openGinCache(t *testing.T, o *redis.Options) func(n int) error {
	rdb := redisv8.NewClient(&redisv8.Options{Addr: o.Addr, Dialer: o.Dialer, ReadTimeout: -1})
	t.Cleanup(func() { _ = rdb.Close() })
	store := persist.NewRedisStore(rdb)
	return func(n int) error {
		path, page := fmt.Sprint("/page/", n), ""
		err := errors.Join(store.Set(path, path, time.Hour), store.Get(path, &page), store.Delete(path))
		return readBack(page, path, err)
	}
}
