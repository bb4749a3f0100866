package admin

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/advice"
	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// checkWrites reports the masters that refuse writes, and the nodes that will do so for lack of memory or disk. It writes nothing.
func (e *examination) checkWrites(ctx context.Context, paused []*survey.Node) {
	for _, n := range paused {
		e.add(Critical, "paused", fmt.Sprintf("master %v has paused all writes", n), nil, n)
		e.setRemedy("if a failover, a shutdown or a maintenance is running, wait for its end; otherwise send it CLIENT UNPAUSE")
	}
	var unknown []*survey.Node
	for _, n := range e.cluster.Up() {
		serves := n.IsMaster() && len(n.Slots) > 0
		if serves && !e.checkMinReplicas(ctx, n) {
			unknown = append(unknown, n)
		}
		switch {
		case serves && n.Info.OutOfMemory():
			e.refusesWrites("memory", n, "it has reached maxmemory, and can evict no key")
		case n.IsMaster() && n.Info.FreeMemory() == 0 && !n.Info.CanEvict():
			e.warn("memory", n, "uses more than 90 %% of its maxmemory, and will refuse writes at 100 %%")
		}
		switch {
		case serves && n.CheckDisk(ctx) != nil:
			e.refusesWrites("persistence", n, "it could not write its data to disk")
			e.setRemedy(e.adviseDisk(ctx, n))
		case n.Info.SaveFailed():
			e.warn("persistence", n, "could not write its data to disk")
			e.setRemedy(e.adviseDisk(ctx, n))
		}
	}
	if len(unknown) > 0 {
		e.unchecked = append(e.unchecked, fmt.Sprintf("whether the replicas of %s are enough for min-replicas-to-write, because that needs +acl|list +config|get", some(unknown)))
	}
}

// adviseDisk says what to do about a node that could not save.
func (e *examination) adviseDisk(ctx context.Context, n *survey.Node) string {
	leave := advice.LeaveReplica
	if replicas := e.cluster.SyncedReplicas(n); len(replicas) > 0 {
		leave = advice.LeaveMaster(replicas[0])
	} else if n.IsMaster() {
		leave = advice.LeaveMaster(nil)
	}
	if e.isAdministrator(n) && n.LacksDirectory(ctx) {
		return advice.DirectoryGone + leave
	}
	return advice.CheckDisk + leave
}

func (e *examination) refusesWrites(code string, n *survey.Node, reason string) {
	e.add(Critical, code, fmt.Sprintf("master %v refuses writes, because %s", n, reason), nil, n)
}

// checkMinReplicas returns false if it cannot tell whether the master n has enough replicas.
func (e *examination) checkMinReplicas(ctx context.Context, n *survey.Node) (known bool) {
	need, known := n.Info.LeastReplicasToWrite()
	if !known && e.isAdministrator(n) { // for a monitor's user, each refusal would appear in ACL LOG
		need, known = n.ReplicasToWrite(ctx)
	}
	good := n.Info.GoodReplicas()
	if good >= need {
		return known
	}
	e.refusesWrites("min-replicas", n, fmt.Sprintf("%d replicas in sync are too few for min-replicas-to-write", good))
	e.setRemedy("repair its replicas, or " + addReplica + ", or lower min-replicas-to-write " + advice.Lasting)
	return true
}

// findPauses returns the masters that have paused all writes.
func (e *examination) findPauses(ctx context.Context) (found []*survey.Node) {
	masters := e.cluster.Serving()
	paused := make([]bool, len(masters))
	user, _, _ := e.admin.opts.CredentialsProviderContext(ctx) // after an error, the probe fails too
	_ = retry.Each(masters, func(i int, n *survey.Node) error {
		// Only Valkey 8.1 and later show a pause in INFO.
		paused[i] = n.Info["paused_reason"] == "client_pause" || (e.users[n].MayPublish(user, probeChannel) && holdsWrites(ctx, n, min(e.admin.opts.Timeout, compareTime/2)))
		return nil
	})
	for i, n := range masters {
		if paused[i] {
			found = append(found, n)
		}
	}
	return found
}

const probeChannel = "slotmesh:admin:probe"

// holdsWrites reports whether n lets a command wait that a pause of writes affects, while it answers others. The command is
// harmless, and is only queued. A node that stalls once does not pass for paused, because the command must wait twice.
func holdsWrites(ctx context.Context, n *survey.Node, wait time.Duration) bool {
	for range 2 {
		c, err := n.Within(wait).Connect(ctx)
		if err != nil {
			return false
		}
		_, err = c.Exchange(ctx, link.Cmd{"MULTI"}, link.Cmd{"PUBLISH", probeChannel, ""})
		c.Close()
		if !errors.Is(err, os.ErrDeadlineExceeded) || n.Within(wait).Run(ctx, "INFO", "clients") != nil {
			return false
		}
	}
	return true
}
