package refnode

import (
	"math"

	"github.com/slotmesh/slotmesh/internal/refnode/engine"
	"github.com/slotmesh/slotmesh/internal/shared/decimal"
)

const (
	noSuchDatabase = "ERR DB index is out of range"
	sameObject     = "ERR source and destination objects are the same"
)

// int32Arg parses argument i. If it is invalid, int32Arg replies with an error.
func (r *request) int32Arg(i int) (value int, ok bool) {
	n, ok := decimal.Parse(r.args[i])
	switch {
	case !ok:
		r.fail("ERR value is not an integer or out of range")
	case n < math.MinInt32 || n > math.MaxInt32:
		r.fail("ERR value is out of range, value must between -2147483648 and 2147483647")
		ok = false
	}
	return int(n), ok
}

func (n *Node) hasDatabase(id int) bool { return id >= 0 && id < n.settings.count("databases") }

// databaseArg parses argument i as the number of a database. If there is no such database, it replies with an error.
func (r *request) databaseArg(i int) (id int, ok bool) {
	if id, ok = r.int32Arg(i); ok && !r.node.hasDatabase(id) {
		r.fail(noSuchDatabase)
		return 0, false
	}
	return id, ok
}

func (r *request) selectDatabase() {
	if id, ok := r.databaseArg(1); ok {
		r.session.db = id
		r.ok()
	}
}

// move runs MOVE key db.
func (r *request) move() {
	n, key := r.node, r.arg(1)
	id, ok := r.databaseArg(2)
	switch {
	case !ok:
	case id == n.keys.id:
		r.fail(sameObject)
	case r.copyToDatabase(id, key, false):
		n.keys.remove(key)
		n.notify(engine.GenericEvent, "move_from", key)
		n.inDatabase(id, func() { n.notify(engine.GenericEvent, "move_to", key) })
	}
}

// copyKey runs COPY source destination [DB db] [REPLACE].
func (r *request) copyKey() {
	n, id, replace, ok := r.node, r.node.keys.id, false, true
	for i := 3; i < len(r.args) && ok; i++ {
		switch {
		case equalsAny(r.arg(i), "replace"):
			replace = true
		case equalsAny(r.arg(i), "db") && i+1 < len(r.args):
			i++
			id, ok = r.databaseArg(i)
		default:
			r.fail("ERR syntax error")
			return
		}
	}
	switch target := r.arg(2); {
	case !ok:
	case id == n.keys.id && target == r.arg(1):
		r.fail(sameObject)
	case r.copyToDatabase(id, target, replace):
		n.inDatabase(id, func() { n.notify(engine.GenericEvent, "copy_to", target) })
	}
}

// copyToDatabase copies the key in argument 1 to the key `target` of a database. It replies with the number of copied
// keys, and sends the request to the replicas.
func (r *request) copyToDatabase(id int, target string, replace bool) (copied bool) {
	n, from := r.node, r.node.keys
	n.inDatabase(id, func() {
		if n.keys.deadlines.byKey[target] != nil {
			n.keys.expireAll(r.now)
		}
		if copied = from.has(r.arg(1)) && (replace || !n.keys.has(target)); copied {
			from.data.CopyTo(n.keys.data, r.arg(1), target)
			n.keys.noteChange(target)
			n.notify(engine.NewKeyEvent, "new", target)
		}
	})
	if !copied {
		r.int(0)
		return false
	}
	n.propagate(r.now, r.args)
	r.int(1)
	return true
}

// swapDatabases runs SWAPDB.
func (r *request) swapDatabases() {
	n := r.node
	var ids [2]int
	for i, which := range []string{"first", "second"} {
		id, ok := decimal.Parse(r.args[1+i])
		ids[i] = int(id)
		if !ok || id != int64(int32(id)) {
			r.fail("ERR invalid " + which + " DB index")
			return
		}
	}
	if !n.hasDatabase(ids[0]) || !n.hasDatabase(ids[1]) {
		r.fail(noSuchDatabase)
		return
	}
	if ids[0] != ids[1] {
		n.database(ids[0]).swap(n.database(ids[1]))
	}
	for key := range n.blocked.byKey {
		n.blocked.keyChanged(key)
	}
	n.propagate(r.now, r.args)
	r.ok()
}
