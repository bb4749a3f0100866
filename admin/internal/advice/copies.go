package advice

import (
	"fmt"
	"strings"
	"time"
)

// This file is about keeping copies, and about getting keys back from them.

const manual = Docs + "operating/admin.md"

// A Copy is a node in the list of a health check.
type Copy struct {
	Node         Node
	Answers      bool          // otherwise it may still be running: even a refused connection can come from a firewall
	Loading      bool          // it refuses SAVE, and has nothing but its files
	Serves       bool          // it may be serving clients as a master
	MasterUptime time.Duration // 0 unless it is a replica whose master answers
	Files        string        // "" if the node does not tell their paths
}

func (c Copy) String() string {
	state, files := "may be running", "its RDB and append-only files, by default dump.rdb and appendonlydir"
	if c.Answers || c.Loading {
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
		state += ", and may be serving clients, so send it BGSAVE instead of SAVE, and wait for its end"
	}
	if c.Files != "" {
		files = c.Files
	}
	return fmt.Sprintf("%v %s: %s", c.Node, state, files)
}

// List is the beginning of a health check, in several lines. Without copies, it returns "".
//
// A replica without a link to its master refuses "redis-cli --rdb", so it needs SAVE. That overwrites its RDB file,
// which can have keys that the replica has lost since. Hence the two copies.
func List(copies []Copy) string {
	if len(copies) == 0 {
		return ""
	}
	var nodes strings.Builder
	for _, c := range copies {
		fmt.Fprintf(&nodes, "  %v\n", c)
	}
	return "first keep a copy of these nodes, because a full sync can replace their keys and files at any moment:\n" + nodes.String() + listSteps
}

const listSteps = `at each of them, before any remedy:
  (1) copy its files to a new directory
  (2) if it is running, send it SAVE on its own host
  (3) after SAVE, copy its files again, to another new directory
  if SAVE fails, remove the cause, and repeat it: make room on the disk, wait for a running save, or log in as an administrator; for a master, you can use redis-cli --rdb FILE instead
  if SAVE gets MASTERDOWN, send CONFIG SET replica-serve-stale-data yes, repeat SAVE, and set that back to no
  if it is a master that was replaced, first take these steps at its successor too, with BGSAVE, and wait for its end: the old master can take its slots back when it returns
  if a node hangs, first block its traffic to the other nodes, so that it begins no full sync when it wakes (one that has begun can still replace its keys: if its master has restarted, send it SHUTDOWN SAVE while it still hangs); then try to wake it, and lift the block after step (3)
  if a step stays impossible, as for a node that never wakes, go on: the remedies can then lose the keys that only this node has
if data is missing after the remedies, take the copies with the newest data first (those after SAVE), until none is missing:
  (1) ` + serveCopy + `
  (2) run Import from that server; it overwrites no key, so for outdated values see ` + manual + "#get-lost-keys-back"

// The server needs a duplicate, because it overwrites its files. Import from the replica itself would read its master.
const serveCopy = "start a server without cluster mode on a duplicate of the copy (with --appendonly yes only for append-only files)"

// keepListed points to List. An error uses it too: the list also has the nodes of other shards, which the start of one
// host can empty as well.
const keepListed = "keep the copies that Health lists"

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
