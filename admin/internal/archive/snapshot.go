package archive

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// requestSnapshot asks n for a snapshot, as a replica does. It returns the RDB file, and stores its position in the
// replication stream in s.
func requestSnapshot(ctx context.Context, c *link.Conn, n *survey.Node, s *Shard) (io.Reader, error) {
	// With "rdb-only", the node sends only the snapshot and does not buffer later writes for this connection. The
	// snapshot also works without these REPLCONF options, so error replies to them are ignored.
	options := []link.Cmd{{"REPLCONF", "capa", "eof"}, {"REPLCONF", "rdb-only", 1}}
	if n.Info.IsValkey() { // without "REPLCONF version", Valkey sends an old RDB format, which lacks some data types
		options = append(options, link.Cmd{"REPLCONF", "version", n.Info["valkey_version"]})
	}
	if _, err := c.Exchange(ctx, options...); err != nil {
		return nil, err
	}
	if err := c.Send(link.Cmd{"PSYNC", "?", -1}); err != nil {
		return nil, err
	}
	for {
		raw, err := c.In.ReadSlice('\n')
		switch line := string(bytes.TrimSpace(raw)); {
		case err != nil:
			return nil, err
		case line == "": // the node sends empty lines while it prepares the snapshot
		case line[0] == '$':
			return frame(c.In, line[1:])
		default:
			if _, err := fmt.Sscanf(line, "+FULLRESYNC %s %d", &s.ReplicationID, &s.Offset); err != nil {
				return nil, fmt.Errorf("PSYNC: %.200s", line)
			}
		}
	}
}

// frame returns a reader that ends with the snapshot. The header has the length of the snapshot, or a mark that follows
// it. So the end is found without parsing the file, which may have types that are unknown here.
func frame(src *bufio.Reader, header string) (io.Reader, error) {
	const markSize = 40
	if mark, ok := strings.CutPrefix(header, "EOF:"); ok && len(mark) == markSize {
		return &markedReader{src, []byte(mark)}, nil
	}
	size, err := strconv.ParseInt(header, 10, 64)
	if err != nil || size < 0 {
		return nil, fmt.Errorf("PSYNC: %.60q is not the length of a snapshot", header)
	}
	return &sizedReader{io.LimitedReader{R: src, N: size}}, nil
}

// shareOf returns a function that estimates how much of a snapshot of n was read, given the bytes so far. A snapshot
// without a disk has no known length. But it is smaller than the data in memory, and a node that is still writing it tells
// once a second how many keys are done.
func shareOf(ctx context.Context, n *survey.Node, snapshot io.Reader) func(read int64) float64 {
	if sized, ok := snapshot.(*sizedReader); ok {
		size := max(1, sized.N)
		return func(int64) float64 { return 1 - float64(sized.N)/float64(size) }
	}
	share, asked := 0.0, time.Now()
	return func(read int64) float64 {
		if time.Since(asked) >= time.Second {
			reply, _ := n.Within(time.Second).Do(ctx, "INFO", "persistence") // without it, the estimate stands still
			info := survey.ParseInfo(reply.Text)
			share = max(share, min(1, info.Float("current_save_keys_processed")/max(1, info.Float("current_save_keys_total"))))
			asked = time.Now()
		}
		return max(share, min(1, float64(read)/max(1, n.Info.Float("used_memory_dataset"))))
	}
}

// A sizedReader is a LimitedReader that fails if its source ends early.
type sizedReader struct{ io.LimitedReader }

func (r *sizedReader) Read(p []byte) (int, error) {
	n, err := r.LimitedReader.Read(p)
	if err == io.EOF && r.N > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// A markedReader reads up to a mark.
type markedReader struct {
	src  *bufio.Reader
	mark []byte
}

func (r *markedReader) Read(p []byte) (int, error) {
	if _, err := r.src.Peek(len(r.mark)); err == io.EOF {
		return 0, io.ErrUnexpectedEOF
	} else if err != nil {
		return 0, err
	}
	data, _ := r.src.Peek(r.src.Buffered())
	end := bytes.Index(data, r.mark)
	if end == 0 {
		return 0, io.EOF
	} else if end < 0 {
		end = len(data) - len(r.mark) + 1 // the last bytes may be the beginning of the mark
	}
	return r.src.Discard(copy(p, data[:end]))
}
