// Package advice has the text of all advice that can destroy a copy of the data: the start or restart of a node, a full
// sync, a promotion, a reset, an overwrite, and the deletion of files.
//
// Each text first says how to keep the copy that its next step can destroy. No diagnosis covers all states, so the texts
// do that even where the copy seems to be worthless. A wrong diagnosis then costs time, and no data.
//
// A text has its steps in their order, with semicolons between them, and its reason in one clause. It names methods and
// options of package admin, which admin.ForOperators translates. docs/operating/admin.md gives the same advice.
package advice

import (
	"fmt"
	"strings"
)

// A Node is a node that a text names.
type Node = fmt.Stringer

// Keep precedes a step with the way to keep the data of running replicas. Without replicas, it returns the step alone.
//
// A replica without a link to its master refuses "redis-cli --rdb", so it needs SAVE. That overwrites its RDB file,
// which can have keys that the replica has lost since. Hence the two copies.
func Keep[N Node](replicas []N, step string) string {
	names := make([]string, len(replicas))
	for i, n := range replicas {
		names[i] = "replica " + n.String()
	}
	switch len(replicas) {
	case 0:
		return step
	case 1:
		return keep(names[0], step)
	}
	return keep("each of "+strings.Join(names, " and "), step)
}

// KeepUnlinked is like Keep, for all replicas that Health reports as not connected. They can be hundreds.
func KeepUnlinked(step string) string {
	return keep("each replica that is not connected to its master", step)
}

func keep(replica, step string) string {
	return fmt.Sprintf("copy the data files of %s, send it SAVE, and copy them again; then %s", replica, step)
}

// Recover says how a copy becomes keys of the cluster again. The server needs a copy of its own, because it overwrites its
// files. Import from the replica itself would read its master.
const Recover = "to get lost keys back, start a server without cluster mode on a further copy (with --appendonly yes to read append-only files), " +
	"and run Import from it"

// oneSide is the reason for most copies.
const oneSide = "because a full sync keeps only the master's keys"
