package archive

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/shared/rdb"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A meter counts the bytes that pass through it, and calls a function for each chunk.
type meter struct {
	src   io.Reader
	each  func(piece []byte) error
	total int64
}

func (m *meter) Read(p []byte) (int, error) {
	n, err := m.src.Read(p)
	m.total += int64(n)
	if failure := m.each(p[:n]); failure != nil {
		return 0, failure
	}
	return n, err
}

func ignoreKey(rdb.FileKey) error { return nil }

// Verify checks all files of the backup. It returns what it has found in each of them.
func (b Stored) Verify(ctx context.Context) (found []Shard, err error) {
	return b.read(ctx, rdb.NoValues, ignoreKey)
}

// VerifyAgain is Verify for a backup that Verify or Each has accepted. A file with the same SHA-256 checksum would pass all
// checks again, so it need not be parsed.
func (b Stored) VerifyAgain(ctx context.Context) error {
	files, ctx := errgroup.WithContext(ctx)
	files.SetLimit(filesAtOnce)
	for _, s := range b.Shards {
		files.Go(func() error {
			file, err := os.Open(filepath.Join(b.Dir, s.File))
			if err != nil {
				return fmt.Errorf("%w: %w", ErrInvalid, err)
			}
			defer file.Close()
			hash := sha256.New()
			_, err = io.Copy(hash, &meter{src: file, each: func([]byte) error { return ctx.Err() }})
			if err == nil && hex.EncodeToString(hash.Sum(nil)) != s.SHA256 {
				err = errChanged
			}
			if err != nil {
				return cmp.Or(ctx.Err(), s.invalid(b.Dir, err))
			}
			return nil
		})
	}
	return files.Wait()
}

var errChanged = errors.New("its SHA-256 checksum is wrong")

// Each reads the files, checks them against the manifest, and calls `visit` for every key that is in the slots of its
// file, or adopted. It returns what it has found in each file.
//
// A checksum can be verified only at the end of its file. So `visit` may receive keys from a damaged file before the
// error is returned. It receives the keys of several files in turn, on the caller's goroutine.
func (b Stored) Each(ctx context.Context, visit func(rdb.FileKey) error) (found []Shard, err error) {
	return b.read(ctx, rdb.Everything, visit)
}

// EachName is like Each, but the keys have no payloads.
func (b Stored) EachName(ctx context.Context, visit func(rdb.FileKey) error) (found []Shard, err error) {
	return b.read(ctx, rdb.NoValues, visit)
}

// Only returns the part of the backup that is for the given slots.
func (b Stored) Only(slots []slotmap.Range) Stored {
	m := *b.Manifest
	m.only = slotset.Ranges(slotset.Expand(slots))
	wanted := slotTable(slotset.Format(m.only))
	unwanted := func(slot uint16) bool { return !wanted[slot] }
	foreign := func(slots string) bool { return len(slices.DeleteFunc(expand(slots), unwanted)) == 0 }
	m.Shards = slices.DeleteFunc(slices.Clone(m.Shards), func(s Shard) bool { return s.Adopted == nil && foreign(s.Slots) })
	m.Lacks = slices.DeleteFunc(slices.Clone(m.Lacks), func(l Lack) bool { return foreign(l.Slots) })
	m.EmptySlots = unlikelyGaps(slices.DeleteFunc(slices.Clone(m.EmptySlots), unwanted), m.occupied)
	return Stored{b.Dir, &m}
}

// Slots returns the slots to which Only has limited the backup, or nil.
func (m *Manifest) Slots() []slotmap.Range { return m.only }

func (b Stored) read(ctx context.Context, parts rdb.Parts, visit func(rdb.FileKey) error) ([]Shard, error) {
	for _, s := range b.Shards {
		if stat, err := os.Stat(filepath.Join(b.Dir, s.File)); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		} else if stat.Size() != s.Bytes {
			return nil, s.invalid(b.Dir, fmt.Errorf("it has %d bytes instead of %d", stat.Size(), s.Bytes))
		}
	}
	found, wanted := slices.Clone(b.Shards), slotTable(slotset.Format(b.only))
	err := merge(ctx, len(found), visit, func(ctx context.Context, i int, out *feed) error {
		s, now := found[i], &found[i]
		err := now.scanInTurn(ctx, b.Dir, parts, out.awaitTurn, func(key rdb.FileKey) error {
			if b.only != nil && !wanted[hashtag.Slot(key.Name)] {
				return nil
			}
			return out.add(key)
		})
		switch {
		case err != nil:
			return err
		case now.SHA256 != s.SHA256:
			return s.invalid(b.Dir, errChanged)
		case now.Keys != s.Keys && now.Unread == "" && s.Unread == "": // another release may know more types, or fewer
			return s.invalid(b.Dir, fmt.Errorf("it has %d keys instead of %d", now.Keys, s.Keys))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for i := range b.Shards {
		b.Shards[i].sound = true
	}
	return found, nil
}

func (s Shard) invalid(dir string, reason error) error {
	return retry.Finalf("%w: %s: %w", ErrInvalid, filepath.Join(dir, s.File), reason)
}

// scan reads the shard's file, and sets s.Contents.
func (s *Shard) scan(ctx context.Context, dir string, parts rdb.Parts, visit func(rdb.FileKey) error) error {
	return s.scanInTurn(ctx, dir, parts, func() {}, visit)
}

// scanInTurn is like scan, and calls awaitTurn before it holds a large value.
func (s *Shard) scanInTurn(ctx context.Context, dir string, parts rdb.Parts, awaitTurn func(), visit func(rdb.FileKey) error) error {
	file, err := os.Open(filepath.Join(dir, s.File))
	if err != nil {
		return err
	}
	defer file.Close()
	damaged := func(reason error) error { return cmp.Or(ctx.Err(), s.invalid(dir, reason)) }
	hash := sha256.New()
	in := &meter{src: io.TeeReader(file, hash), each: func([]byte) error { return ctx.Err() }}
	src, err := decompressed(in)
	if err != nil {
		return damaged(err)
	}
	soundSum := ""
	reader, served := rdb.NewFileReader(src), slotTable(s.Slots)
	if s.sound && s.SHA256 != "" { // the same SHA-256 checksum proves that the one of RDB is still right
		soundSum = s.SHA256
		reader.SkipChecksum()
	}
	s.Contents = Contents{}
	reader.Keep(parts)
	var damage error
	reader.BeforeLarge(func() error {
		if !s.sound {
			probe := *s
			damage = probe.scan(ctx, dir, rdb.Nothing, ignoreKey)
			s.sound = damage == nil
		}
		awaitTurn()
		return damage
	})
	occupied := make([]bool, hashtag.Slots)
	key, err := reader.Next()
	for ; err == nil; key, err = reader.Next() {
		if s.count(key, served, occupied) {
			if err := visit(key); err != nil {
				return err
			}
		}
	}
	if errors.Is(err, errors.ErrUnsupported) {
		s.Unread, err = err.Error(), reader.SkipRest()
	}
	if err != io.EOF {
		return cmp.Or(damage, damaged(err))
	}
	if cliFile.MatchString(filepath.Base(s.File)) {
		// redis-cli does not shorten a file that it overwrites, so the end of an older snapshot can follow.
		rest, err := io.Copy(io.Discard, src)
		if err != nil {
			return damaged(err)
		}
		s.Overwritten = rest > 0
	} else if _, err := src.ReadByte(); err != io.EOF {
		return damaged(cmp.Or(err, errors.New("more data follows the snapshot, as in an append-only file, or after redis-cli --rdb has overwritten a longer file")))
	}
	s.Bytes, s.SHA256 = in.total, hex.EncodeToString(hash.Sum(nil))
	if soundSum != "" && s.SHA256 != soundSum {
		return damaged(errChanged)
	}
	s.ModuleData, s.Libraries, s.Aux = reader.ModuleData, reader.Libraries, reader.Aux
	s.sound = true
	return nil
}

// count adds a key to the counters, and reports whether it is in the slots of the file, or adopted.
func (s *Shard) count(key rdb.FileKey, served, occupied []bool) bool {
	slot := hashtag.Slot(key.Name)
	switch {
	case !served[slot] && !s.Adopted[digest(key)]:
		s.StrayKeys++
		return false
	case key.DB != 0:
		s.OtherDBKeys++
	default:
		s.Keys++
	}
	if !occupied[slot] {
		occupied[slot] = true
		s.occupied++
	}
	if !slices.Contains(s.Databases, key.DB) {
		s.Databases = append(s.Databases, key.DB)
	}
	return true
}

// decompressed returns the contents of a file that may be compressed with gzip.
func decompressed(file io.Reader) (*bufio.Reader, error) {
	const bufferSize, gzipMagic = 64 << 10, "\x1f\x8b"
	src := bufio.NewReaderSize(file, bufferSize)
	if magic, _ := src.Peek(len(gzipMagic)); string(magic) != gzipMagic {
		return src, nil
	}
	unzipped, err := gzip.NewReader(src)
	return bufio.NewReaderSize(unzipped, bufferSize), err
}

// expand returns the slots of a text that has been validated.
func expand(slots string) []uint16 {
	ranges, _ := slotset.Parse(slots)
	return slotset.Expand(ranges)
}

// slotTable is like expand, but tells for each slot whether the text has it.
func slotTable(slots string) []bool {
	table := make([]bool, hashtag.Slots)
	for _, slot := range expand(slots) {
		table[slot] = true
	}
	return table
}
