package archive

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/rdb"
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

// Verify checks all files of the backup.
func (m *Manifest) Verify(ctx context.Context, dir string) error {
	for _, s := range m.Shards {
		if _, err := s.Each(ctx, dir, func(rdb.FileKey) error { return nil }); err != nil {
			return err
		}
	}
	return nil
}

// Each reads the shard's file and calls `visit` for every key in the shard's slots. It returns the function libraries
// in the file.
//
// The checksum can be verified only at the end of the file. So `visit` may receive keys from a damaged file before the
// error is returned.
func (s Shard) Each(ctx context.Context, dir string, visit func(rdb.FileKey) error) (libraries []string, err error) {
	if stat, err := os.Stat(filepath.Join(dir, s.File)); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	} else if stat.Size() != s.Bytes {
		return nil, s.invalid(dir, fmt.Errorf("it has %d bytes instead of %d", stat.Size(), s.Bytes))
	}
	found := Shard{File: s.File, Slots: s.Slots}
	switch libraries, err = found.scan(ctx, dir, visit); {
	case err != nil:
		return nil, err
	case found.SHA256 != s.SHA256:
		return nil, s.invalid(dir, errors.New("its SHA-256 checksum is wrong"))
	case found.Keys != s.Keys:
		return nil, s.invalid(dir, fmt.Errorf("it has %d keys instead of %d", found.Keys, s.Keys))
	}
	return libraries, nil
}

func (s Shard) invalid(dir string, reason error) error {
	return retry.Finalf("%w: %s: %w", ErrInvalid, filepath.Join(dir, s.File), reason)
}

// scan reads the shard's file. It stores the file's size, checksum and key counts in s.
func (s *Shard) scan(ctx context.Context, dir string, visit func(rdb.FileKey) error) (libraries []string, err error) {
	file, err := os.Open(filepath.Join(dir, s.File))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	hash := sha256.New()
	in := &meter{src: io.TeeReader(file, hash), each: func([]byte) error { return ctx.Err() }}
	reader, served := rdb.NewFileReader(bufio.NewReaderSize(in, 64<<10)), s.served()
	for {
		switch key, err := reader.Next(); {
		case err == io.EOF:
			s.Bytes, s.SHA256, s.ModuleData = in.total, hex.EncodeToString(hash.Sum(nil)), reader.ModuleData
			return reader.Libraries, nil
		case err != nil:
			return nil, cmp.Or(ctx.Err(), s.invalid(dir, err))
		case !served[hashtag.Slot(key.Name)]:
			s.StrayKeys++
		case key.DB != 0:
			s.OtherDBKeys++
		default:
			s.Keys++
			if err := visit(key); err != nil {
				return nil, err
			}
		}
	}
}

func (s *Shard) served() []bool {
	served := make([]bool, hashtag.Slots)
	ranges, _ := slotset.Parse(s.Slots) // cannot fail: Manifest.check has validated s.Slots
	for _, slot := range slotset.Expand(ranges) {
		served[slot] = true
	}
	return served
}
