package testbed

import (
	"bytes"
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// A Release is a server program, with the fields of INFO that tell its version.
type Release struct {
	Path string
	survey.Info
}

var printedVersion = regexp.MustCompile(`^(\w+) server v=(\S+)`)

// Matrix returns the servers of SLOTMESH_MATRIX, which has their paths, separated by colons.
func Matrix(t *testing.T) (releases []Release) {
	for _, path := range filepath.SplitList(os.Getenv("SLOTMESH_MATRIX")) {
		out, err := exec.CommandContext(t.Context(), path, "--version").Output()
		require.NoError(t, err, path)
		if match := printedVersion.FindStringSubmatch(string(out)); match != nil {
			releases = append(releases, Release{path, survey.Info{strings.ToLower(match[1]) + "_version": match[2]}})
		}
	}
	return releases
}

// Predecessor returns the newest release from which one can upgrade to `server`, and which cannot read its values.
func Predecessor(releases []Release, server survey.Info) (found Release, ok bool) {
	for _, r := range releases {
		if server.Format().Reads(r.Format()) && !r.Format().Reads(server.Format()) && (!ok || found.OlderThan(r.Info)) {
			found, ok = r, true
		}
	}
	return found, ok
}

// Misinformed returns an Admin that reads the text `fake` wherever a node sends `truth`. The fake is padded with blanks to
// the same length, so both should end with a line of INFO.
func (b *Bed) Misinformed(truth, fake string) *admin.Admin {
	require.LessOrEqual(b, len(fake), len(truth))
	fake += strings.Repeat(" ", len(truth)-len(fake))
	o := b.Options
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := b.Options.Dialer(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &rewrittenConn{Conn: c, old: []byte(truth), new: []byte(fake)}, nil
	}
	return b.NewAdmin(o)
}

type rewrittenConn struct {
	net.Conn
	old, new, unread []byte
}

func (c *rewrittenConn) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		for !bytes.HasSuffix(c.unread, []byte("\n")) { // whole lines, so that no match is split
			n, err := c.Conn.Read(p)
			if c.unread = append(c.unread, p[:n]...); err != nil {
				return 0, err
			}
		}
		c.unread = bytes.ReplaceAll(c.unread, c.old, c.new)
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}
