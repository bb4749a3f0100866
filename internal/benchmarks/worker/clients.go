package worker

import (
	"context"
	"fmt"
	"strings"

	"github.com/slotmesh/slotmesh/internal/benchmarks/clients"
)

// Client is one of the compared client libraries, with a fixed set of options.
type Client struct {
	Name string
	// Peer is true if the client comes from another project than slotmesh.
	Peer bool
	// Runs reports whether this client takes part in the given workload.
	Runs func(Cell) bool

	open func(ctx context.Context, config clients.Config) (runner, error)
}

// Names of clients that the reports treat in a special way.
const (
	// Slotmesh is slotmesh as it is in the git working tree.
	Slotmesh = "slotmesh"
	// Released is the last release of slotmesh. Its worker must be built from the released commit, or it would measure
	// the current code.
	Released = "released"
	// Floor is a baseline, not a real client. It shows the best results that these servers and this network allow.
	Floor = "floor"
)

// Clients are all clients, in the order in which reports list them.
var Clients = []Client{
	{Name: Slotmesh, Runs: always, open: runnerOf(clients.Slotmesh)},
	{Name: Released, Runs: always, open: runnerOf(clients.Slotmesh)},
	{Name: "rueidis", Peer: true, Runs: suitsRueidis, open: runnerOf(clients.Rueidis)},
	{Name: "rueidis-multi", Peer: true, Runs: Cell.IsBatch, open: runnerOf(clients.RueidisMulti)},
	{Name: "rueidis-20us", Peer: true, Runs: hasCallsToCombine, open: runnerOf(clients.RueidisDelayed)},
	{Name: "goredis", Peer: true, Runs: always, open: runnerOf(clients.GoRedis)},
	{Name: "goredis-half", Peer: true, Runs: hasCallsToCombine, open: runnerOf(clients.GoRedisHalfDuplex)},
	{Name: "goredis-full", Peer: true, Runs: hasCallsToCombine, open: runnerOf(clients.GoRedisFullDuplex)},
	{Name: Floor, Runs: suitsFloor, open: openFloor},
}

func always(Cell) bool { return true }

// suitsRueidis reports whether rueidis should run the benchmark case c. It returns false for transactions and huge
// pipelines, because in those cases slotmesh is compared only with go-redis.
func suitsRueidis(c Cell) bool { return c.Command != "tx" && !(c.IsPipeline() && c.IsHuge()) }

// hasCallsToCombine reports whether the workload c has concurrent calls that a client could send together to save
// work.
func hasCallsToCombine(c Cell) bool { return c.Callers > 1 && !c.IsPipeline() }

func suitsFloor(c Cell) bool {
	return (c.IsGetOrSet() || c.IsBatch()) && c.Size < megabyte && c.Network == "" && !c.OpenLoop
}

// runnerOf returns a function that creates a runner. That function connects a client, and then checks that the client
// writes and reads values correctly.
func runnerOf(connect func(context.Context, clients.Config) (clients.Client, error)) func(context.Context, clients.Config) (runner, error) {
	return func(ctx context.Context, config clients.Config) (runner, error) {
		client, err := connect(ctx, config)
		if err != nil {
			return nil, err
		}
		if err := verify(ctx, client); err != nil {
			client.Close()
			return nil, fmt.Errorf("verify: %w", err)
		}
		return &clientRunner{client: client}, nil
	}
}

// ClientNames returns the names of all clients.
func ClientNames() []string {
	names := make([]string, len(Clients))
	for i, c := range Clients {
		names[i] = c.Name
	}
	return names
}

// ClientNamed returns the client with the given name. If there is none, the error lists all names.
func ClientNamed(name string) (Client, error) {
	for _, c := range Clients {
		if c.Name == name {
			return c, nil
		}
	}
	return Client{}, fmt.Errorf("no client %q, there are %s", name, strings.Join(ClientNames(), ", "))
}
