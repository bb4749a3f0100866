package realcluster

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
)

// node is a member of the cluster, with a fixed address and directory. The process of a node
// may end, and a new one may be started for the same node.
type node struct {
	// The function New sets these fields. They do not change afterwards.
	host        string
	port        int
	reservation io.Closer // keeps other test clusters from using the port; see reservePort
	addr        string
	dir         string
	args        []string // arguments of the program

	mu      sync.Mutex
	proc    *process // latest process of the node; nil before the first start
	paused  bool
	cut     bool // the network of the node is cut
	retired bool // the cluster is closed, so no process may be started
}

var errNotRunning = errors.New("the node is not running")

// live reports whether the node should answer.
func (n *node) live() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.running() && !n.paused && !n.cut
}

// running reports whether the node has a process. The caller must hold n.mu.
func (n *node) running() bool { return n.proc != nil && !n.proc.hasEnded() }

func (n *node) start(s *spawner, binary string) (*process, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.retired {
		return nil, errClosed
	}
	if err := n.endProcess(); err != nil {
		return nil, err
	}
	p, err := startProcess(s, binary, n.dir, n.logPath(), n.args)
	if err != nil {
		return nil, err
	}
	n.proc = p
	return p, nil
}

func (n *node) kill() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.endProcess()
}

func (n *node) retire() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.retired = true
	return n.endProcess()
}

// endProcess kills the process, if there is one. The caller must hold n.mu.
func (n *node) endProcess() error {
	if n.proc == nil {
		return nil
	}
	n.paused = false
	return n.proc.kill()
}

func (n *node) pause() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.running() {
		return errNotRunning
	}
	if err := n.proc.stop(); err != nil {
		return err
	}
	n.paused = true
	return nil
}

func (n *node) resume() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.running() {
		return errNotRunning
	}
	if err := n.proc.cont(); err != nil {
		return err
	}
	n.paused = false
	return nil
}

// terminate sends SIGTERM and waits until the process has ended.
func (n *node) terminate(ctx context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.running() || n.paused {
		return errNotRunning
	}
	return n.proc.terminate(ctx)
}

func (n *node) setCut(cut bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut = cut
}

func (n *node) logPath() string { return filepath.Join(n.dir, "log") }

// logTail returns the last lines of the node's log. After a crash, it returns those up to the cause, without the long report.
func (n *node) logTail() string {
	const lines = 30
	log, err := os.ReadFile(n.logPath())
	if err != nil {
		return err.Error()
	}
	log, _, _ = bytes.Cut(log, []byte("------ STACK TRACE ------"))
	log = bytes.TrimSpace(log)
	start := len(log)
	for range lines {
		start = bytes.LastIndexByte(log[:start], '\n')
		if start < 0 {
			break
		}
	}
	return string(log[start+1:])
}
