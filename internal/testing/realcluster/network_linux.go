package realcluster

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
)

// network is a new network namespace, linked to the current one. The link's "near" end is in the current namespace, and
// its "far" end is in the new one.
type network struct {
	spawn     *spawner // starts processes in the new namespace; its thread keeps the namespace alive
	near, far string   // IP addresses of the two ends of the link
	link      string   // name of the network interface in the namespace of this process
}

const farLink = "far"

// networks is the number of networks that were created so far. It is used to give each network
// its own names and addresses.
var networks atomic.Uint32

func newNetwork(ctx context.Context) (*network, error) {
	n := networks.Add(1)
	w := &network{
		spawn: newSpawner(),
		near:  fmt.Sprintf("10.99.%d.1", n%250),
		far:   fmt.Sprintf("10.99.%d.2", n%250),
		link:  fmt.Sprintf("near%d", n),
	}
	var thread int
	err := w.spawn.do(func() error {
		thread = syscall.Gettid()
		return os.NewSyscallError("unshare", syscall.Unshare(syscall.CLONE_NEWNET))
	})
	if err == nil {
		err = w.connect(ctx, fmt.Sprintf("/proc/%d/task/%d/ns/net", os.Getpid(), thread))
	}
	if err != nil {
		w.spawn.stop() // stopping the spawner also removes the link, if there is one
		return nil, err
	}
	return w, nil
}

// connect creates the link to the new namespace.
//
// It also adds a permanent ARP entry for the far end of the link. Without this entry, the kernel would notice that a
// cut link gives no ARP replies, and would stop sending. With the entry, packets are lost silently, as if a router had
// failed.
func (w *network) connect(ctx context.Context, namespace string) error {
	const mac = "02:00:00:00:00:02"
	for _, step := range []struct {
		inside  bool
		command string
	}{
		{false, "link add " + w.link + " type veth peer name " + farLink + " address " + mac + " netns " + namespace},
		{false, "addr add " + w.near + "/24 dev " + w.link},
		{false, "link set " + w.link + " up"},
		{false, "neigh replace " + w.far + " lladdr " + mac + " dev " + w.link + " nud permanent"},
		{true, "addr add " + w.far + "/24 dev " + farLink},
		{true, "link set lo up"},
		{true, "link set " + farLink + " up"},
	} {
		if err := w.ip(ctx, step.inside, step.command); err != nil {
			return err
		}
	}
	return nil
}

// ip runs the program "ip". If inside is true, the program runs in the new namespace.
func (w *network) ip(ctx context.Context, inside bool, args string) error {
	cmd := exec.CommandContext(ctx, "ip", strings.Fields(args)...)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	start := cmd.Start
	if inside {
		start = func() error { return w.spawn.start(cmd) }
	}
	err := start()
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return fmt.Errorf("ip %s: %w: %s", args, err, bytes.TrimSpace(out.Bytes()))
	}
	return nil
}

func (w *network) setLink(ctx context.Context, up bool) error {
	state := "down"
	if up {
		state = "up"
	}
	return w.ip(ctx, true, "link set "+farLink+" "+state)
}

// remove deletes the link, and ends the thread together with its namespace. All processes in the
// namespace must have ended.
func (w *network) remove() error {
	err := w.ip(context.Background(), false, "link del "+w.link)
	w.spawn.stop()
	return err
}
