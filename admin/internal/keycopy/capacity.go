package keycopy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/member"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/shared/rdb"
)

// A Capacity knows which values a cluster can hold. It is safe for concurrent use.
type Capacity struct {
	surveyor *survey.Surveyor
	servers  []string   // the products and versions of the nodes
	format   rdb.Format // the newest format that all nodes read; replicas receive the same RESTORE as their masters

	maxPayload     int64
	payloadSetting string

	mu      sync.Mutex
	answers map[string]bool // what the masters have said about a database or a type
}

// NewCapacity asks the nodes of c for their limits.
func NewCapacity(ctx context.Context, s *survey.Surveyor, c *survey.Cluster) (*Capacity, error) {
	target := &Capacity{surveyor: s, answers: map[string]bool{}}
	for i, n := range c.Up() {
		if i == 0 {
			target.format = n.Info.Format()
		}
		target.format = target.format.Common(n.Info.Format())
		if !slices.Contains(target.servers, n.Info.Server()) {
			target.servers = append(target.servers, n.Info.Server())
		}
	}
	masters := c.Serving()
	sizes, settings := make([]int64, len(masters)), make([]string, len(masters))
	if err := retry.Each(masters, func(i int, n *survey.Node) (err error) {
		sizes[i], settings[i], err = n.MaxPayload(ctx)
		return err
	}); err != nil {
		return nil, err
	}
	for i, size := range sizes {
		if i == 0 || size < target.maxPayload {
			target.maxPayload, target.payloadSetting = size, settings[i]
		}
	}
	return target, nil
}

// A fitting is a value in the form that the target gets.
type fitting struct {
	payload   []byte
	converted bool
	forgets   bool   // the conversion has dropped IDs that XADD IDMP remembers
	obstacle  string // why the target cannot hold the value; it completes the sentence "The key has ..."
}

// fit converts a value to an encoding that the target reads, or tells why there is none.
//
// The value is still written with one RESTORE. With ordinary commands, clients could see half of it, and an interrupted
// run would leave a key that looks complete.
func (c *Capacity) fit(ctx context.Context, db int, payload []byte) (f fitting, err error) {
	if obstacle, err := c.LacksDatabase(ctx, db); obstacle != "" {
		return fitting{obstacle: obstacle}, err
	}
	kind, opaque := rdb.Opaque(payload)
	f.payload = payload
	if !opaque {
		if f.payload, f.converted, err = rdb.Convert(payload, c.format); err != nil {
			return fitting{obstacle: err.Error()}, nil
		}
		f.forgets = f.converted && rdb.HasProducers(payload)
	}
	if int64(len(f.payload)) > c.maxPayload {
		return fitting{obstacle: fmt.Sprintf("more than %d bytes (raise %s)", c.maxPayload, c.payloadSetting)}, nil
	}
	if opaque {
		// RESTORE decodes a value whose expiry time has passed, but does not store it.
		if ok, err := c.accepts(ctx, kind, func(n *survey.Node) link.Cmd {
			return link.Cmd{"RESTORE", markerKey + ":{" + hashtag.ForSlot(n.Slots[0].First) + "}", 1, payload, "ABSTTL"}
		}); !ok {
			return fitting{obstacle: kind}, err
		}
	}
	return f, nil
}

// LacksDatabase returns "" if all masters have the database. Otherwise it names the database and what it needs.
func (c *Capacity) LacksDatabase(ctx context.Context, db int) (obstacle string, err error) {
	if db == 0 {
		return "", nil
	}
	obstacle = fmt.Sprintf("database %d (it needs Valkey 9 with cluster-databases)", db)
	if ok, err := c.accepts(ctx, obstacle, func(*survey.Node) link.Cmd { return link.Cmd{"SELECT", db} }); !ok {
		return obstacle, err
	}
	return "", nil
}

// accepts reports whether all masters accept a command. It asks them only once about each subject.
func (c *Capacity) accepts(ctx context.Context, subject string, question func(*survey.Node) link.Cmd) (bool, error) {
	c.mu.Lock()
	accepted, known := c.answers[subject]
	c.mu.Unlock()
	if known {
		return accepted, nil
	}
	err := c.surveyor.Until(ctx, func(cluster *survey.Cluster) error {
		accepted = true
		for _, n := range cluster.Serving() {
			conn, err := n.Within(c.surveyor.Patience).Connect(ctx) // SELECT must not change a connection of the pool
			if err != nil {
				return err
			}
			_, err = conn.Do(ctx, question(n)...)
			conn.Close()
			if link.Refused(err, "not allowed in cluster", "out of range", "payload version", "Bad data format") {
				accepted = false
			} else if err != nil && !link.Refused(err, "NOPERM") { // the user may have rights only for the keys that it copies
				return fmt.Errorf("ask %v about %s: %w", n, subject, err)
			}
		}
		return cluster.Covered()
	})
	if err != nil {
		return false, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answers[subject] = accepted
	return accepted, nil
}

// readsAll reports whether the target certainly reads all encodings that a server uses for the basic types.
func (c *Capacity) readsAll(source survey.Info) bool {
	format := source.Format()
	return slices.Equal(c.servers, []string{source.Server()}) || (source["redis_version"] != "" && format.Shared() && c.format.Reads(format))
}

// A Preview says what a copy would do with the keys of its source.
type Preview struct {
	Keys      int64 // keys that the target can hold
	Converted int64 // those of them that get another encoding
	Forgetful int64 // the converted streams that lose IDs of XADD IDMP
	Misfits   int64 // keys that the target cannot hold

	obstacles map[string]*misfits
}

// misfits are the keys with one obstacle.
type misfits struct {
	count int64
	names []string
}

// namedMisfits limits the keys that a message names for each obstacle.
const namedMisfits = 20

func (p *Preview) add(name string, f fitting) {
	if f.converted {
		p.Converted++
	}
	if f.forgets {
		p.Forgetful++
	}
	if f.obstacle == "" {
		p.Keys++
		return
	}
	if p.obstacles == nil {
		p.obstacles = map[string]*misfits{}
	}
	if p.obstacles[f.obstacle] == nil {
		p.obstacles[f.obstacle] = &misfits{}
	}
	m := p.obstacles[f.obstacle]
	p.Misfits, m.count = p.Misfits+1, m.count+1
	if m.count <= namedMisfits {
		m.names = append(m.names, fmt.Sprintf("%.100q", name))
	}
}

// DescribeMisfits names the keys that the target cannot hold, with the reasons.
func (p *Preview) DescribeMisfits() string {
	var texts []string
	for _, obstacle := range slices.Sorted(maps.Keys(p.obstacles)) {
		m := p.obstacles[obstacle]
		text := fmt.Sprintf("with %s: %s", obstacle, strings.Join(slices.Sorted(slices.Values(m.names)), ", "))
		if m.count > namedMisfits {
			text += fmt.Sprintf(" and %d more", m.count-namedMisfits)
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, "; ")
}

// Refusal returns the error for a copy with keys that the target cannot hold.
func (c *Capacity) Refusal(p *Preview) error {
	return retry.Finalf("%w: %s cannot hold %d keys; SkipUnsupported leaves them out: %s",
		member.ErrDataAtRisk, strings.Join(c.servers, " with "), p.Misfits, p.DescribeMisfits())
}
