package advice

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file is about keeping copies, and about getting keys back from them.

const manual = Docs + "operating/admin.md"

// A Copy is a node in the list of a health check.
type Copy struct {
	Node         Node
	Running      bool          // otherwise it may still be running: even a refused connection can come from a firewall
	MayHang      bool          // it has neither replied nor refused the connection
	Loading      bool          // it refuses SAVE, and has nothing but its files
	Serves       bool          // it may be serving clients as a master
	Replaced     bool          // it is a master whose slots may have gone to its replica
	MasterUptime time.Duration // 0 unless it is a replica whose master answers
	Files        string        // "" if the node does not tell their paths
}

func (c Copy) String() string {
	state := "may be running"
	if c.Running {
		state = "is running"
	}
	if c.MasterUptime > 0 {
		state += fmt.Sprintf(", and its master started %v ago", c.MasterUptime)
	}
	switch {
	case c.Loading:
		state += ", but is loading its files, so it needs no SAVE"
	case c.Serves:
		// SAVE can block a master until the cluster replaces it. The other nodes need SAVE: a full sync ends a BGSAVE, and
		// after a BGSAVE that has failed, a replica exits at its next write.
		state += ", and may serve clients, so use BGSAVE instead"
	}
	return fmt.Sprintf("%v %s: %s", c.Node, state, cmp.Or(c.Files, "by default dump.rdb, appendonlydir"))
}

// List says how to keep the copies, in several lines. It leaves out the precautions that none of these nodes needs.
// Without copies, it returns "".
//
// A replica without a link to its master refuses "redis-cli --rdb", so it needs SAVE. That overwrites its RDB file,
// which can have keys that the replica has lost since. Hence the two copies.
func List(copies []Copy) string {
	if len(copies) == 0 {
		return ""
	}
	lines := []string{"first keep a copy of these nodes, before a full sync replaces their data:"}
	for _, c := range copies {
		lines = append(lines, c.String())
	}
	if slices.ContainsFunc(copies, func(c Copy) bool { return c.Replaced }) {
		lines = append(lines, "a replaced master can take its slots back, so first take these steps at its successor too, with BGSAVE")
	}
	if slices.ContainsFunc(copies, func(c Copy) bool { return c.Replaced || c.Serves }) {
		lines = append(lines, "wait for the end of each BGSAVE")
	}
	if slices.ContainsFunc(copies, func(c Copy) bool { return c.MayHang }) {
		lines = append(lines, "if a node hangs even on its own host, block its traffic to the other nodes until after step (3), and try to wake it")
	}
	// With a login or TLS, redis-cli sends the command only after the node has woken, and by then the sync is ahead.
	if slices.ContainsFunc(copies, func(c Copy) bool { return c.MayHang && !c.Serves && c.MasterUptime > 0 }) {
		lines = append(lines, "if it needs no password or TLS, and its master has restarted, send it SHUTDOWN SAVE while it still hangs, to forestall a sync that has begun")
	}
	return strings.Join(append(lines, listSteps), "\n  ")
}

const listSteps = `(1) copy its files to a new directory
  (2) if it is running, send it SAVE on its own host
  (3) after SAVE, copy its files again, elsewhere
  if SAVE fails, remove the cause (` + manual + `#keep-a-copy-first); if that stays impossible, go on, risking its keys
  if data is missing in the end, take the copies with the newest data first (those after SAVE), until none is missing: ` +
	serveCopy + `, and run Import from it (` + manual + "#get-lost-keys-back)"

// The server needs a duplicate, because it overwrites its files. Import from the replica itself would read its master.
const serveCopy = "start a server without cluster mode on a duplicate (--appendonly yes for append-only files)"

// keepListed points to List. An error uses it too: the list also has the nodes of other shards, which the start of one
// host can empty as well.
const keepListed = "keep the copies that Health lists"

// NeedsList reports whether a text has a step that can destroy the copy of a node on the List.
func NeedsList(text string) bool { return strings.Contains(text, keepListed) }

// AfterCopies numbers steps that can destroy the copy of a node on the List, and puts the copies first.
func AfterCopies(steps ...string) string { return numbered(append([]string{keepListed}, steps...)...) }

// Keep precedes a step with the way to keep the data of running replicas that need not be on the List. Without nodes, it
// returns the step alone.
func Keep[N Node](nodes []N, step string) string {
	const (
		steps = "send it SAVE, and copy them again to a second place (if SAVE fails, see " + manual + "#keep-a-copy-first)"
		named = 5
	)
	var names []string
	for _, n := range nodes[:min(len(nodes), named)] {
		names = append(names, n.String())
	}
	switch {
	case len(nodes) == 0:
		return step
	case len(nodes) == 1:
		return fmt.Sprintf("copy the data files of %s, %s; then %s", names[0], steps, step)
	case len(nodes) > named:
		names = append(names, fmt.Sprintf("the %d other nodes in that state", len(nodes)-named))
	}
	return fmt.Sprintf("at each of %s: copy the data files, %s; then %s", strings.Join(names, " and "), steps, step)
}

// Recover follows Keep, and says how a copy becomes keys of the cluster again.
const Recover = "if keys are missing afterwards, take the copies newest first, until none is missing: " + serveCopy + ", and run Import from it"
