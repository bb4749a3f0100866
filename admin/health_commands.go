package admin

import (
	"cmp"
	"net"
	"strings"

	"github.com/slotmesh/slotmesh/admin/internal/advice"
	"github.com/slotmesh/slotmesh/admin/internal/slotset"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
	"github.com/slotmesh/slotmesh/internal/shared/shell"
)

// commands returns Finding.Commands.
func commands(c *survey.Cluster, f Finding) []string {
	var seeds []string
	for _, n := range c.Up() {
		if len(seeds) < 2 || f.Code == "new-address" { // a node with a new address can be found only as a seed
			seeds = append(seeds, n.Dialed())
		}
	}
	words := []string{"{cluster}", addrsFlag(seeds), "{backup}", "BACKUP", "{force}", "-force", "{takeover}", "-takeover"}
	if len(f.Slots) > 0 {
		words = append(words, "{slots}", slotset.Format(f.Slots))
	}
	if len(f.Nodes) == 1 {
		n := c.ByID[f.Nodes[0]]
		words = append(words, "{node}", shell.Word(cmp.Or(n.KnownAddr(), n.ID)))
		if host, port, err := net.SplitHostPort(n.Dialed()); err == nil {
			words = append(words, "{server}", "-h "+shell.Word(host)+" -p "+port)
		}
	}
	return advice.Commands(f.Remedy, strings.NewReplacer(words...))
}

// Commands returns the commands that an error or a warning of this package advises, in the form of [Finding.Commands]. It
// leaves out a forced failover, which can lose writes, and any command whose arguments the message lacks.
func (a *Admin) Commands(message string) []string {
	if len(a.opts.Addrs) == 0 {
		return nil
	}
	return advice.Commands(quoted.ReplaceAllString(message, `""`), strings.NewReplacer("{cluster}", addrsFlag(a.opts.Addrs), "{health}", "ops health"))
}

func addrsFlag(seeds []string) string { return "-addrs " + shell.Word(strings.Join(seeds, ",")) }
