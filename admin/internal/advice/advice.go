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
	"slices"
	"strings"
)

// A Node is a node that a text names.
type Node = fmt.Stringer

// Keep precedes a step with the way to keep the data of running nodes. Without nodes, it returns the step alone.
func Keep[N Node](nodes []N, step string) string {
	if len(nodes) == 0 {
		return step
	}
	return keep(nodes) + "; then " + step
}

// keep returns "" if there are no nodes.
//
// A replica without a link to its master refuses "redis-cli --rdb", so it needs SAVE. That overwrites its RDB file,
// which can have keys that the replica has lost since. Hence the two copies.
func keep[N Node](nodes []N) string {
	const (
		steps = "send it SAVE, and copy them again to a second place (go on only if SAVE has succeeded)"
		named = 5 // after a restart of a whole cluster, there can be hundreds
	)
	var names []string
	for _, n := range nodes[:min(len(nodes), named)] {
		names = append(names, n.String())
	}
	switch {
	case len(nodes) == 0:
		return ""
	case len(nodes) == 1:
		return fmt.Sprintf("copy the data files of %s, %s", names[0], steps)
	case len(nodes) > named:
		names = append(names, fmt.Sprintf("the %d other nodes in that state", len(nodes)-named))
	}
	return fmt.Sprintf("at each of %s: copy the data files, %s", strings.Join(names, " and "), steps)
}

// numbered joins the steps that are not empty.
func numbered(steps ...string) string {
	steps = slices.DeleteFunc(steps, func(step string) bool { return step == "" })
	for i, step := range steps {
		steps[i] = fmt.Sprintf("(%d) %s", i+1, step)
	}
	return strings.Join(steps, "; ")
}

// Recover says how a copy becomes keys of the cluster again. The server needs a duplicate, because it overwrites its
// files. Import from the replica itself would read its master.
const Recover = "if keys are missing afterwards, start a server without cluster mode on a duplicate of each copy " +
	"(with --appendonly yes only for append-only files), and run Import from it"

// oneSide is the reason for most copies.
const oneSide = "because a full sync keeps only the master's keys"
