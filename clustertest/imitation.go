package clustertest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

// Managed is a set of ways in which managed services differ from a plain cluster.
type Managed uint

const (
	// NoAdmin makes administrative commands fail with NOPERM for all users. These are CONFIG, DEBUG, MONITOR, SHUTDOWN,
	// MODULE, and the commands that save data or change users. They also fail when sent with Cluster.Do. The other
	// methods of Cluster are not affected.
	NoAdmin Managed = 1 << iota

	// OneEndpoint imitates a service behind a proxy: a single master serves all slots. Commands with keys in several
	// slots still fail. Config.Masters must be 0 or 1.
	OneEndpoint

	// PortZero is like OneEndpoint, but CLUSTER SLOTS reports 0 as the node's port. A client must ignore this port,
	// and keep using the port that it first connected to.
	PortZero
)

const (
	defaultUser  = "default"
	noAdminRules = "-config -debug -monitor -shutdown -module -save -bgsave -bgrewriteaof -acl|setuser -acl|deluser -acl|load -acl|save"
)

// checkImitation validates the fields of Config that select the imitated server, such as Version and Managed. It also
// sets their defaults.
func (cfg *Config) checkImitation() error {
	oneMaster := cfg.Managed&(OneEndpoint|PortZero) != 0
	_, setsDefault := cfg.Users[defaultUser]
	_, setsPassword := cfg.Parameters["requirepass"]
	switch {
	case setsDefault || setsPassword:
		return errors.New(`clustertest: the nodes need the user "default" themselves: protect it with Config.Password`)
	case cfg.Managed&^(NoAdmin|OneEndpoint|PortZero) != 0:
		return fmt.Errorf("clustertest: Managed is %d: combine NoAdmin, OneEndpoint and PortZero", cfg.Managed)
	case cfg.Managed&NoAdmin != 0 && slices.ContainsFunc(slices.Collect(maps.Values(cfg.Users)), hasSelector):
		return errors.New("clustertest: a selector could allow what NoAdmin forbids: write the rules of Users without parentheses")
	case oneMaster && cfg.Masters > 1:
		return fmt.Errorf("clustertest: %d masters: OneEndpoint and PortZero need 1", cfg.Masters)
	case cfg.Managed&PortZero != 0 && cfg.Replicas > 0:
		return errors.New("clustertest: with PortZero no client can find a replica: set Replicas to 0")
	case oneMaster:
		cfg.Masters = cmp.Or(cfg.Masters, 1)
	}
	cfg.Users, cfg.Parameters, cfg.Seed = maps.Clone(cfg.Users), maps.Clone(cfg.Parameters), cmp.Or(cfg.Seed, rand.Uint64())
	cfg.Commands = maps.Clone(cfg.Commands)
	_, err := parseVersion(cfg.Version)
	return err
}

func hasSelector(rules string) bool {
	return slices.ContainsFunc(strings.Fields(rules), func(rule string) bool { return rule[0] == '(' })
}

func parseVersion(name string) (dialect.Version, error) {
	var names []string
	for _, v := range dialect.Imitated() {
		if name == "" || name == v.Name() {
			return v, nil
		}
		names = append(names, v.Name())
	}
	return dialect.Version{}, fmt.Errorf("clustertest: Version is %q: choose one of %s", name, strings.Join(names, ", "))
}

// personality returns the settings of the node with the given index, such as its server version and its ACL users.
func (cfg Config) personality(index int) refnode.Personality {
	version, _ := parseVersion(cfg.Version) // checkImitation has already validated the version
	users := map[string][]string{defaultUser: nil}
	for name, rules := range cfg.Users {
		users[name] = strings.Fields(rules)
	}
	if cfg.Managed&NoAdmin != 0 {
		for name := range users {
			users[name] = append(users[name], strings.Fields(noAdminRules)...)
		}
	}
	commands := map[string]refnode.CustomCommand{}
	for name, c := range cfg.Commands {
		commands[name] = refnode.CustomCommand(c)
	}
	seed := rand.NewPCG(cfg.Seed, uint64(index)).Uint64()
	return refnode.Personality{Version: version, Users: users, Commands: commands, ZeroPorts: cfg.Managed&PortZero != 0, Seed: seed}
}

// parameters returns the CONFIG parameters of a node: the given defaults, overridden by Config.Parameters.
func (cfg Config) parameters(defaults map[string]string) map[string]string {
	all := maps.Collect(maps.All(defaults))
	maps.Copy(all, cfg.Parameters)
	return all
}
