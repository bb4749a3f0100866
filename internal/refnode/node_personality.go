package refnode

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

// Personality holds the options that change how a node appears to its clients.
type Personality struct {
	// Version is the server that the node imitates: one of [dialect.Imitated]. Defaults to Redis 7.0.
	Version dialect.Version

	// Users defines the users that exist from the start. It maps each user name to rules in the format of ACL SETUSER.
	Users map[string][]string

	// Commands adds or replaces commands, by name. A Sentinel ignores it.
	Commands map[string]CustomCommand

	// ZeroPorts makes CLUSTER SLOTS report the port 0.
	ZeroPorts bool

	// Seed determines the node ID and the random choices of the node. The default is a random seed.
	Seed uint64
}

// These IDs give each purpose its own stream of random numbers. All streams come from the same Seed, but taking
// numbers from one stream does not affect the others.
const (
	idSequence = iota + 1
	engineSequence
	jitterSequence
	tickSequence
)

func (p Personality) withDefaults() Personality {
	p.Version, p.Seed = cmp.Or(p.Version, dialect.Imitated()[0]), cmp.Or(p.Seed, rand.Uint64())
	return p
}

func (p Personality) random(sequence uint64) *rand.Rand {
	return rand.New(rand.NewPCG(p.Seed, sequence))
}

func (p Personality) nodeID() string {
	r := p.random(idSequence)
	return fmt.Sprintf("%016x%016x%08x", r.Uint64(), r.Uint64(), r.Uint32())
}

// applyPersonality applies the Personality options to a new node.
func (n *Node) applyPersonality() error {
	p := n.cfg.Personality
	n.keys.data.Version, n.keys.data.Random, n.shaper.random = p.Version, p.random(engineSequence), p.random(jitterSequence)
	n.commands, n.dialect = command.For(p.Version), dialect.Nearest(p.Version)
	if n.cfg.Sentinel != nil {
		n.commands = command.ForSentinel(p.Version)
	} else if err := n.addCustomCommands(); err != nil {
		return err
	}
	n.scripts.Version, n.libraries.Version = p.Version, p.Version
	n.users.UseCommands(n.commands)
	s := n.view.Settings()
	s.ZeroPorts = p.ZeroPorts
	n.view.SetSettings(s)
	for name, rules := range p.Users {
		if name == "" || strings.ContainsAny(name, " \x00") {
			return fmt.Errorf("user %q: a name must be one word", name)
		}
		if err := n.users.Set(name, rules); err != nil { // leave err out of the message: it quotes the rule, which may be a mistyped password
			return fmt.Errorf("user %q: ACL SETUSER refuses the rules; valid ones look like: on >password ~key:* +@read", name)
		}
	}
	return nil
}

// has reports whether the version that the node imitates has a feature.
func (n *Node) has(f dialect.Feature) bool { return n.cfg.Version.Has(f) }

// infoVersion writes the version fields of INFO. Besides its own version, Valkey reports the Redis version
// from which it was forked.
func (n *Node) infoVersion(i *info) {
	v := n.cfg.Version
	if v.Kind == dialect.KindRedis {
		i.add("redis_version", v.Number())
		infoBuild(i)
		i.add("redis_mode", n.mode())
		return
	}
	i.add("redis_version", v.AsRedis().Number())
	i.add("server_name", "valkey")
	i.add("valkey_version", v.Number())
	infoBuild(i)
	i.add("server_mode", n.mode())
}

// infoBuild adds the build fields of INFO. They are all zero, because the node was not built from the source of Redis.
func infoBuild(i *info) {
	i.add("redis_git_sha1", "00000000")
	i.zeros("redis_git_dirty", "redis_build_id")
}
