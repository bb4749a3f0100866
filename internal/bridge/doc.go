// Package bridge makes a cluster look like one server to any Redis client in the same process. It is the server's
// side of slotmesh.Client.RedisOptions and RedisClusterOptions, and never listens on a network.
//
// A [Conn] parses the requests that a client writes. Its session keeps what a server keeps for a connection: the
// protocol, MULTI and WATCH. A [Backend] runs all other commands.
//
// The client at the other end is called the outer client. It may have retries of its own, so failure.go chooses for each
// error a form after which it repeats no write.
//
// A Conn closes with an error after a malformed request, an argument above 512 MiB or a request above 1 GiB. It also closes at an
// ordinary command once it has subscribed, even if it has unsubscribed since. The pool of redigo sends ECHO on such a connection,
// and then replaces it.
package bridge

import (
	"context"
	"net"

	"github.com/redis/go-redis/v9"
)

// A Backend runs commands on the cluster. Its errors are those of package routing.
type Backend interface {
	Process(ctx context.Context, cmd redis.Cmder) error

	// ProcessPipeline runs a pipeline, or a transaction that begins with MULTI and ends with EXEC.
	ProcessPipeline(ctx context.Context, cmds []redis.Cmder) error

	// Watch lends fn a connection to the master of the keys. If fn fails, Watch may call it again with another connection.
	Watch(ctx context.Context, keys []string, fn func(send redis.ProcessPipelineHook) error) error

	// HasSeveralMasters waits for the first slot map. It is true if there is none.
	HasSeveralMasters(ctx context.Context) bool

	// PingNodes fails unless each master answers, and with `replicas` each replica too.
	PingNodes(ctx context.Context, replicas bool) error

	// DialPubSub returns a connection that accepts the commands of pub/sub.
	DialPubSub() (net.Conn, error)
}
