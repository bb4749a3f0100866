package move

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/admin/internal/compare"
	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/sample"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/hashtag"
)

// sendDuplicates moves a batch of keys, some of which already exist on the target.
func (p *pair) sendDuplicates(ctx context.Context, keys []sample.Key) error {
	for one := range slices.Chunk(keys, 1) {
		err := p.migrate(ctx, one)
		if link.Refused(err, "BUSYKEY") {
			err = p.resolve(ctx, one[0])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// resolve handles a key that exists on both the source and the target. It keeps the copy on the slot's owner, because
// clients see that copy.
func (p *pair) resolve(ctx context.Context, key sample.Key) error {
	owner, other := p.from, p.to
	if p.returning {
		owner, other = other, owner
	}
	if p.returning || !p.history.isEarlierCopy(key) {
		if err := p.preserve(ctx, key, owner, other); err != nil {
			return err
		}
	}
	if p.returning {
		_, err := asking(ctx, other, key.DB).Do("UNLINK", key.Name)
		return err
	}
	return p.migrate(ctx, []sample.Key{key}, "REPLACE")
}

// preserve makes sure that no value is lost when a duplicate key is deleted from the node `other`.
//
// If the duplicate differs from the owner's copy, preserve returns ErrConflict. With SetAsideConflicts, it saves the
// duplicate under a new name instead.
func (p *pair) preserve(ctx context.Context, key sample.Key, owner, other *survey.Node) error {
	equal, err := compare.Equal([]string{key.Name}, asking(ctx, owner, key.DB), asking(ctx, other, key.DB), 0)
	if err != nil || equal[0] {
		return err
	}
	if !p.SetAsideConflicts {
		return retry.Finalf("%w: clients see %v at %v, and %v has a hidden copy: run Fix with SetAsideConflicts to keep both",
			ErrConflict, key, owner, other)
	}
	return p.setAside(ctx, key, other)
}

const asidePrefix = "slotmesh:conflict:"

// renameStrays renames stray keys on the source, but does not move them. The caller finds the renamed keys when it
// next lists the keys of the slot, and moves them then.
func (p *pair) renameStrays(ctx context.Context, keys []sample.Key) (err error) {
	for _, key := range keys {
		if err == nil && !strings.HasPrefix(key.Name, asidePrefix) {
			if err = p.setAside(ctx, key, p.from); err == nil {
				_, err = asking(ctx, p.from, key.DB).Do("UNLINK", key.Name)
			}
		}
	}
	return err
}

// setAside saves a duplicate key under a new name in the same slot. The duplicate is on the node `other`, where
// clients cannot see it.
func (p *pair) setAside(ctx context.Context, key sample.Key, other *survey.Node) error {
	dump, err := asking(ctx, other, key.DB).Do("DUMP", key.Name)
	if err != nil || dump.Text == "" {
		return err
	}
	// The name contains a hash of the value. A second run therefore reuses the name for the same value, and never
	// overwrites a different value.
	name := fmt.Sprintf(asidePrefix+"{%s}:%.8x:%s", hashtag.ForSlot(key.Slot), sha256.Sum256([]byte(dump.Text)), key.Name)
	if _, err := asking(ctx, other, key.DB).Do("RESTORE", name, 0, dump.Text); err != nil && !link.Refused(err, "BUSYKEY") {
		return err
	}
	p.Report(Event{Key: name, Note: fmt.Sprintf("the hidden copy of %v is now %.250q", key, name)})
	return nil
}

// asking returns a function that sends ASKING before each command to n. With ASKING, n also accepts commands for a slot
// that it is still importing.
func asking(ctx context.Context, n *survey.Node, db int) compare.Reader {
	return func(cmds ...link.Cmd) ([]link.Reply, error) {
		var asked []link.Cmd
		for _, cmd := range cmds {
			asked = append(asked, link.Cmd{"ASKING"}, cmd)
		}
		replies, err := n.In(db).All(ctx, asked...)
		if err != nil {
			return nil, err
		}
		for i := range cmds {
			replies[i] = replies[2*i+1]
		}
		return replies[:len(cmds)], nil
	}
}
