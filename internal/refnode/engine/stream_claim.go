package engine

import (
	"math"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/cstring"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
	"github.com/slotmesh/slotmesh/internal/shared/stream"
)

// A claim is one XCLAIM or XAUTOCLAIM.
type claim struct {
	stream *stream.Stream
	group  *stream.Group

	minIdle, deliveredAt int64
	deliveries           int64 // the value of the option RETRYCOUNT; negative if the option is not given
	force, onlyIDs       bool
	lastID               stream.ID

	claimed []stream.Entry
	deleted []stream.ID // entries that were pending, but are no longer in the stream
}

// claimNumber parses argument i as an integer. `what` is the name of the argument in the error message.
func (c *cmd) claimNumber(i int, what string) (int64, error) {
	return c.intFrom(i, math.MinInt64, replyError("ERR Invalid "+what+" argument for "+strings.ToUpper(c.name)))
}

func (c *cmd) xclaim() (err error) {
	k := claim{deliveredAt: c.now, deliveries: -1}
	if k.stream, k.group, err = c.streamAndGroup(); err != nil {
		return err
	}
	ids, _ := parseIDs(c.args[5:]) // ignore the error: the first argument that is not an ID starts the options
	if err := k.parseOptions(c, 5+len(ids)); err != nil {
		return err
	}
	if k.deliveredAt < 0 || k.deliveredAt > c.now {
		k.deliveredAt = c.now
	}
	if k.group.LastID.Before(k.lastID) {
		k.group.LastID = k.lastID
		c.replicatePosition(c.args[1], k.group)
	}
	k.begin(c)
	for _, id := range ids {
		k.try(c, id)
	}
	return k.reply(c)
}

func (k *claim) parseOptions(c *cmd, i int) (err error) {
	k.minIdle, err = c.claimNumber(4, "min-idle-time")
	for ; i < len(c.args) && err == nil; i++ {
		switch word, more := strings.ToUpper(c.args[i]), c.argsAfter(i) > 0; {
		case word == "FORCE":
			k.force = true
		case word == "JUSTID":
			k.onlyIDs = true
		case (word == "IDLE" || word == "TIME") && more:
			i++
			k.deliveredAt, err = c.claimNumber(i, word+" option")
			if word == "IDLE" {
				k.deliveredAt = c.now - k.deliveredAt
			}
		case word == "RETRYCOUNT" && more:
			i++
			k.deliveries, err = c.claimNumber(i, word+" option")
		case word == "LASTID" && more:
			i++
			k.lastID, err = parseID(c.args[i], 0)
		default:
			err = replyError("ERR Unrecognized XCLAIM option '" + cstring.Of(c.args[i]) + "'")
		}
	}
	return err
}

func (k *claim) begin(c *cmd) {
	if c.has(dialect.ActiveConsumers) {
		c.join(c.args[1], k.group, c.args[3])
	}
}

// try transfers a stream entry to the consumer named in argument 3, if the command's options allow it.
func (k *claim) try(c *cmd, id stream.ID) {
	e, old := k.stream.Find(id), k.group.FindPending(id)
	switch {
	case e == nil && old != nil:
		k.group.Acknowledge(id)
		k.deleted = append(k.deleted, id)
		c.replicate("xack", c.args[1], k.group.Name, id.String())
		return
	case e == nil, old == nil && !k.force, old != nil && c.since(old.DeliveredAt) < k.minIdle:
		return
	case old == nil:
		old = &stream.Pending{Deliveries: 1}
	}
	deliveries := k.deliveries
	if deliveries < 0 {
		deliveries = old.Deliveries + choose[int64](k.onlyIDs, 0, 1)
	}
	c.assign(c.args[1], k.group, stream.Pending{ID: id, Consumer: c.args[3], DeliveredAt: k.deliveredAt, Deliveries: deliveries})
	k.claimed = append(k.claimed, *e)
}

func (k *claim) reply(c *cmd) error {
	if k.onlyIDs {
		return replyEach(c, k.claimed, func(e stream.Entry) { c.id(e.ID) })
	}
	return replyEach(c, k.claimed, c.replyEntry)
}

func (k *claim) parseAutoOptions(c *cmd) (from stream.ID, count int64, err error) {
	const errCount, maxCount = replyError("ERR COUNT must be > 0"), math.MaxInt64 / 16
	if k.minIdle, err = c.claimNumber(4, "min-idle-time"); err == nil {
		from, err = parseStart(c.args[5])
	}
	count = 100
	for i := 6; i < len(c.args) && err == nil; i++ {
		switch {
		case c.argIs(i, "justid"):
			k.onlyIDs = true
		case c.argIs(i, "count") && c.argsAfter(i) > 0:
			i++
			if count, err = c.intFrom(i, 1, errCount); count > maxCount {
				err = errCount
			}
		default:
			err = errSyntax
		}
	}
	return from, count, err
}

func (c *cmd) xautoclaim() error {
	const attemptsPerEntry = 10
	k := claim{deliveredAt: c.now, deliveries: -1}
	from, count, err := k.parseAutoOptions(c)
	if err != nil {
		return err
	}
	if k.stream, k.group, err = c.streamAndGroup(); err != nil {
		return err
	}
	k.begin(c)
	var cursor stream.ID
	for i, p := range slices.Clone(firstOf(k.group.PendingFrom(from), attemptsPerEntry*count+1)) {
		if int64(i) == attemptsPerEntry*count || int64(len(k.claimed)+len(k.deleted)) == count {
			cursor = p.ID
			break
		}
		k.try(c, p.ID)
	}
	c.array(3)
	c.id(cursor)
	_ = k.reply(c)
	return replyEach(c, k.deleted, c.id)
}
