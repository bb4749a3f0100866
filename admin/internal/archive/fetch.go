package archive

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/internal/rdb"
)

// A Fetcher copies the data of shards into a directory, as a replica would.
type Fetcher struct {
	Surveyor *survey.Surveyor
	Dir      string
	Pace     retry.Pace // rate limit in bytes per second
	Received func(bytes int64)
}

// CheckStill returns an error if any slot is being migrated, because a backup could then miss keys. For example, a key
// could move from shard B to shard A after A was saved, but before B is saved.
func CheckStill(c *survey.Cluster) error {
	if open := c.Open(); len(open) > 0 {
		return retry.Finalf("the move of %s is not finished: wait for it, or run Fix", slotset.Describe(open))
	}
	if busy := c.Where((*survey.Node).Busy); len(busy) > 0 {
		return fmt.Errorf("%v are moving slots: wait for them", busy)
	}
	return c.Covered()
}

// Source chooses the node from which to back up the given master's shard. Each attempt uses the next node: first
// the replicas, then the master itself.
func Source(c *survey.Cluster, master *survey.Node, attempt int) *survey.Node {
	nodes := append(c.SyncedReplicas(master), master)
	return nodes[attempt%len(nodes)]
}

// fetchAttempts limits the attempts to back up one shard, because every snapshot makes the server fork.
const fetchAttempts = 4

// Fetch saves the data of the shard that serves the given slots. It fails if one of these slots moves to another shard
// before the file is complete.
func (f *Fetcher) Fetch(ctx context.Context, name string, slots []uint16) (s Shard, err error) {
	for attempt := range fetchAttempts {
		var c *survey.Cluster
		if c, err = f.look(ctx, slots); err != nil {
			return s, err
		}
		master := c.Owner[slots[0]]
		source := Source(c, master, attempt)
		s = Shard{
			File: name, Slots: slotset.Format(slotset.Ranges(slots)),
			Server: source.Info.Server(), MasterID: master.ID, SourceID: source.ID, Epoch: master.Epoch,
		}
		if source != master {
			if err = source.AwaitOffset(ctx, master, source.Timeout); err != nil {
				continue
			}
		}
		if err = f.download(ctx, source, &s); err == nil {
			err = f.confirm(ctx, c.ShardOf(master), master, slots, &s)
		}
		if err == nil || retry.IsFinal(err) {
			break
		}
	}
	return s, cmp.Or(ctx.Err(), err)
}

var errSlotsMoved = retry.Finalf("another tool has moved slots during the backup: run Backup again")

func (f *Fetcher) look(ctx context.Context, slots []uint16) (c *survey.Cluster, err error) {
	err = f.Surveyor.Until(ctx, func(now *survey.Cluster) error { c = now; return CheckStill(c) })
	if err == nil && !slices.Equal(c.SlotsOf(c.Owner[slots[0]]), slots) {
		return nil, errSlotsMoved
	}
	return c, err
}

// confirm checks that the shard owned the slots during the whole transfer of the snapshot. It also verifies the saved
// file.
func (f *Fetcher) confirm(ctx context.Context, shard survey.Shard, master *survey.Node, slots []uint16, s *Shard) error {
	c, err := f.look(ctx, slots)
	switch {
	case err != nil:
		return err
	case !slices.Contains(shard, c.Owner[slots[0]].ID):
		return errSlotsMoved
	case s.Offset < master.Info.Offset():
		return fmt.Errorf("node %.8s has sent a snapshot from before the backup", s.SourceID)
	}
	_, err = s.scan(ctx, f.Dir, func(rdb.FileKey) error { return nil })
	return err
}

func (f *Fetcher) download(ctx context.Context, n *survey.Node, s *Shard) error {
	c, err := n.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, c.Close)()
	c.Timeout = max(c.Timeout, f.Surveyor.Patience)
	if err = requestSnapshot(ctx, c, n, s); err == nil {
		err = f.store(ctx, c.In, filepath.Join(f.Dir, s.File))
	}
	if _, local := errors.AsType[*fs.PathError](err); local || errors.Is(err, errors.ErrUnsupported) {
		err = retry.Finalf("%w", err)
	}
	if err != nil {
		return fmt.Errorf("snapshot of %v: %w", n, err)
	}
	return nil
}

// requestSnapshot asks n for a snapshot, and reads from c up to the first byte of the RDB file.
func requestSnapshot(ctx context.Context, c *link.Conn, n *survey.Node, s *Shard) error {
	// With "rdb-only", the node sends only the snapshot and does not buffer later writes for this connection. The
	// snapshot also works without these REPLCONF options, so error replies to them are ignored.
	options := []link.Cmd{{"REPLCONF", "capa", "eof"}, {"REPLCONF", "rdb-only", 1}}
	if n.Info.IsValkey() { // without "REPLCONF version", Valkey sends an old RDB format, which lacks some data types
		options = append(options, link.Cmd{"REPLCONF", "version", n.Info["valkey_version"]})
	}
	if _, err := c.Exchange(ctx, options...); err != nil {
		return err
	}
	if err := c.Send(link.Cmd{"PSYNC", "?", -1}); err != nil {
		return err
	}
	for {
		raw, err := c.In.ReadSlice('\n')
		switch line := string(bytes.TrimSpace(raw)); {
		case err != nil:
			return err
		case line == "": // the node sends empty lines while it prepares the snapshot
		case line[0] == '$':
			return nil
		default:
			if _, err := fmt.Sscanf(line, "+FULLRESYNC %s %d", &s.ReplicationID, &s.Offset); err != nil {
				return fmt.Errorf("PSYNC: %.200s", line)
			}
		}
	}
}

// store saves the RDB file that src delivers. It parses the data to find where the RDB file ends, and truncates
// any extra bytes from the saved copy.
func (f *Fetcher) store(ctx context.Context, src io.Reader, name string) (err error) {
	file, err := create(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	in := &meter{src: src, each: func(piece []byte) error {
		f.Received(int64(len(piece)))
		_, err := file.Write(piece)
		return cmp.Or(err, f.Pace.Wait(ctx, len(piece)))
	}}
	buffered := bufio.NewReaderSize(in, 256<<10)
	for reader := rdb.NewFileReader(buffered); err == nil; {
		_, err = reader.Next()
	}
	if err != io.EOF {
		return err
	}
	return errors.Join(file.Truncate(in.total-int64(buffered.Buffered())), file.Sync())
}
