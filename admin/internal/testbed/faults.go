package testbed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/internal/shared/sleep"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// Info returns the INFO of a node.
func (b *Bed) Info(addr string) survey.Info { return survey.ParseInfo(fmt.Sprint(b.Do(addr, "INFO"))) }

// Epoch returns the config epoch that the observer knows for the node at addr.
func (b *Bed) Epoch(observer, addr string) uint64 {
	view, _, err := survey.ParseView(fmt.Sprint(b.Do(observer, "CLUSTER", "NODES")))
	require.NoError(b, err)
	entry := view[b.ID(addr)]
	require.NotNil(b, entry, "%s does not know %s", observer, addr)
	return entry.Epoch
}

// Path returns the path of a file in the directory of a real server.
func (b *Bed) Path(addr, name string) string {
	dir, err := b.Server(addr).(*realcluster.Cluster).Dir(addr)
	require.NoError(b, err)
	return filepath.Join(dir, name)
}

// EmptyReplica deletes the keys of a replica. Its link and its offset show nothing of that.
func (b *Bed) EmptyReplica(addr string) {
	b.AwaitReplicas()
	b.Do(addr, "CONFIG", "SET", "replica-read-only", "no")
	b.Do(addr, "FLUSHALL")
	b.Do(addr, "CONFIG", "SET", "replica-read-only", "yes")
}

// FailSaves makes a real server refuse writes, as after a BGSAVE to a full disk.
func (b *Bed) FailSaves(addr string) (mend func()) {
	save := func(status string) {
		b.Await(func() error {
			if b.Info(addr)["rdb_last_bgsave_status"] == status {
				return nil
			}
			_, err := b.Server(addr).Do(b.Context(), addr, "BGSAVE")
			return errors.Join(err, errors.New("the status of the last save is not "+status))
		})
	}
	file := b.Path(addr, "dump.rdb")
	require.NoError(b, errors.Join(os.RemoveAll(file), os.Mkdir(file, 0o700)))
	b.Do(addr, "CONFIG", "SET", "save", "86400 1")
	save("err")
	return func() {
		require.NoError(b, os.Remove(file))
		save("ok")
		b.Do(addr, "CONFIG", "SET", "save", "")
	}
}

// RestartEmpty kills a real server, and starts it without its RDB and append-only files.
func (b *Bed) RestartEmpty(addr string) error {
	err := b.Server(addr).Kill(addr)
	for _, name := range []string{"dump.rdb", "appendonlydir", "appendonly.aof"} {
		err = errors.Join(err, os.RemoveAll(b.Path(addr, name)))
	}
	return errors.Join(err, b.Server(addr).Restart(b.Context(), addr))
}

// turnover has commands that create and remove keys.
var turnover = []string{
	"SET KEY v PX 30", "SET KEY v PX 300", "SET KEY v", "GETDEL KEY", "PEXPIRE KEY 1",
	"RPUSH KEY-list v", "LPOP KEY-list 5", "PEXPIRE KEY-list 20", "HSET KEY-hash f v", "HDEL KEY-hash f",
	"HPEXPIRE KEY-hash 20 FIELDS 1 f", "SADD KEY-set v", "SPOP KEY-set", "RENAME KEY KEY-renamed", "GETDEL KEY-renamed",
}

// Turnover creates, deletes and expires keys in the first slots, with a pause after every 20 commands. It ends with the test,
// or when `stop` is called. It ignores errors.
func (b *Bed) Turnover(slots int, pause time.Duration) (stop func()) {
	client := b.Client()
	ctx, cancel := context.WithCancel(b.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for sleep.For(ctx, pause) == nil {
			pipe := client.Pipeline()
			for range 20 {
				var cmd []any
				key := Key(rand.N(slots), -1-rand.N(5))
				for word := range strings.FieldsSeq(strings.ReplaceAll(turnover[rand.N(len(turnover))], "KEY", key)) {
					cmd = append(cmd, word)
				}
				pipe.Do(ctx, cmd...)
			}
			_, _ = pipe.Exec(ctx)
		}
	})
	stop = func() { cancel(); running.Wait() }
	b.Cleanup(stop)
	return stop
}

// StartAt starts a killed real server with its files and its ports at another IP address, until the test ends.
func (b *Bed) StartAt(addr, ip string) {
	program, err := realcluster.Find()
	require.NoError(b, err)
	cmd := exec.CommandContext(b.Context(), cmp.Or(b.Shape.Server, program), "redis.conf", "--bind", ip, "--bind-source-addr", ip)
	cmd.Dir = b.Path(addr, "")
	require.NoError(b, cmd.Start())
	b.Cleanup(func() { _ = cmd.Wait() })
}
