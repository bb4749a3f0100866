package refnode

import (
	"errors"
	"math"
	"strconv"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/engine"
	"github.com/slotmesh/slotmesh/internal/shared/decimal"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
	"github.com/slotmesh/slotmesh/internal/shared/rdb"
)

// transferHandlers are the commands that export and import values.
var transferHandlers = map[string]handler{
	"dump":           (*request).dump,
	"restore":        (*request).restore,
	"restore-asking": (*request).restore,
	"migrate":        (*request).migrate,
}

func (r *request) dump() {
	payload, err := r.node.dumpPayload(r.arg(1))
	switch {
	case errors.Is(err, engine.ErrNoKey):
		r.null()
	case err != nil:
		r.fail("ERR " + err.Error())
	default:
		r.bulk(string(payload))
	}
}

// dumpPayload returns the value of key in the format of DUMP.
func (n *Node) dumpPayload(key string) ([]byte, error) {
	v, err := n.keys.data.Snapshot(key)
	if err != nil {
		return nil, err
	}
	return rdb.AppendPayload(nil, v), nil
}

// restoring contains the options of RESTORE.
type restoring struct {
	ttl      int64 // time to live in ms, or a Unix time in ms if the field `absolute` is true
	replace  bool
	absolute bool

	idle, frequency int64 // the values of IDLETIME and FREQ; -1 if the option is not given
}

func (r *request) restore() {
	how, refusal := r.restoring()
	if refusal != "" {
		r.fail(refusal)
		return
	}
	key := r.arg(1)
	if r.node.keys.has(key) && !how.replace {
		r.fail("BUSYKEY Target key name already exists.")
		return
	}
	if how.ttl, refusal = r.restoreTTL(); refusal != "" {
		r.fail(refusal)
		return
	}
	v, err := rdb.ParseUpTo(r.args[3], r.node.cfg.Version.RDB())
	if errors.Is(err, rdb.ErrFormat) || (v.Deadlines != nil && !r.node.has(dialect.FieldExpiry)) {
		err = rdb.ErrFormat // as in Redis, the reply does not say which part is wrong
	}
	if err != nil {
		r.fail("ERR " + err.Error())
		return
	}
	r.restoreValue(key, v, how)
	r.ok()
}

// restoring parses the options of RESTORE. It checks them in the same order as Redis, because only the
// first error is reported.
func (r *request) restoring() (how restoring, refusal string) {
	how.idle, how.frequency = -1, -1
	for i := 4; i < len(r.args); i++ {
		more := i+1 < len(r.args)
		switch word := r.arg(i); {
		case equalsAny(word, "replace"):
			how.replace = true
		case equalsAny(word, "absttl"):
			how.absolute = true
		case equalsAny(word, "idletime") && more && how.frequency < 0, equalsAny(word, "freq") && more && how.idle < 0:
			i++
			n, ok := decimal.Parse(r.args[i])
			if !ok {
				return how, "ERR value is not an integer or out of range"
			}
			if n < 0 && equalsAny(word, "idletime") {
				return how, "ERR Invalid IDLETIME value, must be >= 0"
			}
			if (n < 0 || n > 255) && equalsAny(word, "freq") {
				return how, "ERR Invalid FREQ value, must be >= 0 and <= 255"
			}
			if equalsAny(word, "freq") {
				how.frequency = n
			} else {
				how.idle = n
			}
		default:
			return how, "ERR syntax error"
		}
	}
	return how, ""
}

// restoreTTL parses the TTL argument of RESTORE. As in Redis, the error for a key that already exists takes
// priority over the error for an invalid TTL.
func (r *request) restoreTTL() (ttl int64, refusal string) {
	ttl, ok := decimal.Parse(r.args[2])
	switch {
	case !ok:
		return 0, "ERR value is not an integer or out of range"
	case ttl < 0:
		return 0, "ERR Invalid TTL value, must be >= 0"
	}
	return ttl, ""
}

// deadline returns the time at which the key expires, or the zero Time if the key
// never expires.
func (how restoring) deadline(now time.Time) time.Time {
	switch {
	case how.ttl == 0:
		return time.Time{}
	case how.absolute:
		return time.UnixMilli(how.ttl)
	default:
		return time.UnixMilli(now.UnixMilli() + min(how.ttl, math.MaxInt64-now.UnixMilli()))
	}
}

// setValue replaces the value and the expiry time of key.
func (n *Node) setValue(key string, v rdb.Value, at time.Time) {
	n.keys.data.Install(key, v)
	n.keys.data.SetDeadline(key, at)
	n.keys.data.Usage(key).At = n.dataNow().UnixMilli()
	n.keys.noteChange(key)
}

// restoreCommand returns a command that recreates key on another node, with the same value and expiry time.
func (n *Node) restoreCommand(key string) [][]byte {
	payload, err := n.dumpPayload(key)
	if err != nil {
		return [][]byte{[]byte("del"), []byte(key)}
	}
	ttl := "0"
	if at, ok := n.keys.data.Deadline(key); ok {
		ttl = strconv.FormatInt(at.UnixMilli(), 10)
	}
	return [][]byte{[]byte("restore"), []byte(key), []byte(ttl), payload, []byte("replace"), []byte("absttl")}
}

func (r *request) restoreValue(key string, v rdb.Value, how restoring) {
	n, at := r.node, how.deadline(r.now)
	if !at.IsZero() && !at.After(r.now) {
		n.deleteKey(r.now, key) // the new value would expire immediately
		return
	}
	n.setValue(key, v, at)
	usage := n.keys.data.Usage(key)
	usage.At -= 1000 * min(max(how.idle, 0), math.MaxInt32)
	if how.frequency >= 0 {
		usage.SetFrequency(how.frequency)
	}
	n.notify(engine.NewKeyEvent, "new", key)
	n.notify(engine.GenericEvent, "restore", key)
	n.propagate(r.now, n.restoreCommand(key))
}

// deleteKey removes a key as DEL does.
func (n *Node) deleteKey(now time.Time, key string) {
	if n.keys.remove(key) {
		n.notify(engine.GenericEvent, "del", key)
		n.propagate(now, toBytes("del", key))
	}
}
