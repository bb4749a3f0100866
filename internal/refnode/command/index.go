package command

import (
	"sync"

	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

// maxName is an upper limit for the length of a command name. The longest name is
// "cluster|count-failure-reports" with 29 bytes.
const maxName = 32

// mayReplicate lists the commands that are not writes but can still affect replicas. PFCOUNT is included because it
// caches its result in the key.
var mayReplicate = []string{"eval", "evalsha", "fcall", "pfcount", "publish", "spublish"}

// A Table has the commands of one version of the server.
type Table struct {
	version     dialect.Version
	specs       []Spec
	commands    map[string]*Spec
	subcommands map[string]*Spec // by full name, such as "cluster|slots"
}

// tables caches the results of the function For. It maps a dialect.Version to its *Table.
var tables sync.Map

// For returns the command table of a server version. The first call for a version builds the table, which takes less
// than a millisecond.
func For(v dialect.Version) *Table {
	t, ok := tables.Load(v)
	if !ok {
		t, _ = tables.LoadOrStore(v, newTable(v, specsOf(v)))
	}
	return t.(*Table)
}

// Default returns the table of Redis 7.0.
var Default = sync.OnceValue(func() *Table { return For(dialect.Imitated()[0]) })

// newTable builds a Table from specs, and fills in the properties that the COMMAND reply does not include.
func newTable(v dialect.Version, specs []Spec) *Table {
	t := &Table{version: v, specs: specs, commands: map[string]*Spec{}, subcommands: map[string]*Spec{}}
	for i := range specs {
		s := &specs[i]
		s.keyFinder = keyFinderOf(s)
		t.commands[s.Name] = s
		for j := range s.Subcommands {
			t.subcommands[s.Subcommands[j].Name] = &s.Subcommands[j]
		}
	}
	for _, name := range mayReplicate {
		if s := t.commands[name]; s != nil { // a Sentinel lacks most of them
			s.Flags |= MayReplicate
		}
	}
	return t
}
