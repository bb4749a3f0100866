package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/shared/rdb"
	"github.com/slotmesh/slotmesh/slotmap"
)

// The command "redis-cli --cluster backup" asks for the nodes, saves one master after the other, and then writes the
// list of nodes. So the list can be older than the files.
var cliFile = regexp.MustCompile(`^(redis|valkey)-node-`)

const cliNodesName = "nodes.json"

// A cliNode is an entry in the list of nodes.
type cliNode struct {
	Name, Host           string
	Port                 int
	Replicate            string
	Slots                [][]uint16 // each is [first, last] or [slot]
	Migrating, Importing map[string]string
}

// filesOfMasters returns the file and the slots of each master in a backup of redis-cli, and reasons to
// doubt that these files have all keys.
func filesOfMasters(dir string, files []Shard) (masters []Shard, doubts []string, err error) {
	var nodes []cliNode
	list := filepath.Join(dir, cliNodesName)
	text, err := readJSON(list)
	if err = cmp.Or(err, json.Unmarshal(text, &nodes)); err != nil {
		return nil, nil, fmt.Errorf("read %s: %w", cliNodesName, err)
	}
	listed := map[string]bool{}
	for _, n := range nodes {
		if len(n.Migrating)+len(n.Importing) > 0 { // keys may have moved to a master that was already saved
			return nil, nil, fmt.Errorf("slots were moving at node %.8s", n.Name)
		}
		// A node is listed again if a handshake with it was open.
		again := listed[n.Name]
		listed[n.Name] = true
		if n.Replicate != "" || again {
			continue
		}
		var ranges []slotmap.Range
		for _, r := range n.Slots {
			if len(r) != 1 && len(r) != 2 {
				return nil, nil, fmt.Errorf("read %s: %v is not a range of slots", cliNodesName, r)
			}
			ranges = append(ranges, slotmap.Range{First: r[0], Last: r[len(r)-1]})
		}
		switch own := n.files(files); {
		case len(own) > 1:
			return nil, nil, fmt.Errorf("master %.8s has several files, such as %s and %s", n.Name, filepath.Base(own[0].File), filepath.Base(own[1].File))
		case len(own) == 1:
			masters = append(masters, Shard{File: own[0].File, Slots: slotset.Format(ranges), list: list})
		case len(ranges) > 0:
			return nil, nil, fmt.Errorf("the file of master %.8s is missing", n.Name)
		default:
			doubts = append(doubts, fmt.Sprintf("the file of master %.8s is missing; it had no slots when the backup began", n.Name))
		}
	}
	for _, f := range files {
		if !slices.ContainsFunc(masters, func(s Shard) bool { return s.File == f.File }) {
			doubts = append(doubts, fmt.Sprintf("Restore skips the extra file %s: if it is from a later backup that failed, keys may be missing", f.File))
		}
	}
	return masters, doubts, checkSlots(masters, nil)
}

// files returns those of all files that can be the node's. Their names have its address too, so a later backup does
// not replace a file if the address has changed.
func (n cliNode) files(all []Shard) []Shard {
	named := func(part string) []Shard {
		return slices.DeleteFunc(slices.Clone(all), func(s Shard) bool { return !strings.Contains(filepath.Base(s.File), part) })
	}
	if exact := named(fmt.Sprintf("-node-%s-%d-%s", n.Host, n.Port, n.Name)); len(exact) > 0 {
		return exact
	}
	return named(n.Name)
}

// checkListed looks for a master's file that was written after the list of nodes, by a later backup that has failed.
// A copy changes the times of files, and the server's clock can be wrong. So even both times together are only a reason
// to doubt, unless the file itself shows that it has replaced another.
func (m *Manifest) checkListed(s Shard) error {
	if s.list == "" {
		return nil
	}
	list, errList := os.Stat(s.list)
	file, errFile := os.Stat(s.File)
	if err := cmp.Or(errList, errFile); err != nil || !file.ModTime().After(list.ModTime()) || !s.Written().After(list.ModTime()) {
		return err
	}
	doubt := fmt.Sprintf("%s is newer than %s, so a later backup seems to have failed, and keys may be missing", s.File, cliNodesName)
	if s.Overwritten {
		return fmt.Errorf("%w: %s: name the files to use them anyway", ErrInvalid, doubt)
	}
	m.Doubts = append(m.Doubts, doubt)
	return nil
}

// adoptStrays sets Shard.Adopted in files that have been scanned. If a slot has moved during the backup, a key outside
// the slots of its file can be the only copy. Among several such copies, the one that was saved last counts.
func (b Stored) adoptStrays(ctx context.Context) error {
	holders := map[keyDigest]int{}
	for i, s := range b.Shards {
		if s.StrayKeys == 0 {
			continue
		}
		served := slotTable(s.Slots)
		s.Slots = allSlots
		if err := s.scan(ctx, b.Dir, rdb.NoValues, func(key rdb.FileKey) error {
			if !served[hashtag.Slot(key.Name)] {
				holders[digest(key)] = i
			}
			return nil
		}); err != nil {
			return err
		}
	}
	if len(holders) == 0 {
		return nil
	}
	_, err := b.read(ctx, rdb.NoValues, func(key rdb.FileKey) error { delete(holders, digest(key)); return nil })
	for key, i := range holders {
		if b.Shards[i].Adopted == nil {
			b.Shards[i].Adopted = map[keyDigest]bool{}
		}
		b.Shards[i].Adopted[key] = true
	}
	return err
}
