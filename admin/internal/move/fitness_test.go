package move

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

func TestObjectionsToAnAtomicMigration(t *testing.T) {
	const (
		redis  = "redis_version:8.10.1\n"
		valkey = "valkey_version:9.1.0\nmodule:name=lua,ver=1,options=[handle-repl-async-load|handle-atomic-slot-migration]\n"
		search = "module:name=search,ver=1,usedby=[],options=[handle-io-errors]\n"
	)
	node := func(info string) *survey.Node {
		return &survey.Node{Entry: &survey.Entry{ID: "id"}, Addr: "addr", Info: survey.ParseInfo(info)}
	}
	for _, c := range []struct{ source, replica, want string }{
		{redis, redis, ""},
		{redis + search, redis + search, ""},
		{"redis_version:8.8.0", redis, ""},
		{redis, "redis_version:8.8.2", "addr (id) runs the older Redis 8.8.2"},
		{redis + search, redis, `addr (id) lacks the module "search"`},
		{valkey, valkey, ""},
		{search + valkey, search + valkey, `the module "search" of addr (id) forbids atomic migrations`},
		{valkey, search + valkey, `the module "search" of addr (id) forbids atomic migrations`},
	} {
		assert.Equal(t, c.want, objection(node(c.source), []*survey.Node{node(c.source), node(c.replica)}), c)
	}
}
