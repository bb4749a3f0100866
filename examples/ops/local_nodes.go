package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// localNodes is an admin.Provisioner for processes on this machine. Each node has a directory named after its port.
// The nodes are daemons, so they outlive this program, and a later run finds them by their PID files.
type localNodes struct {
	dir, server, config string
}

const loopback = "127.0.0.1"

var errPortInUse = errors.New("the port is in use")

func (l *localNodes) path(port, name string) string { return filepath.Join(l.dir, "node-"+port, name) }

// Supply starts a node. It tries several ports, because a port may already be in use.
func (l *localNodes) Supply(ctx context.Context) (addr string, err error) {
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		return "", err
	}
	for range 5 {
		number := 8100 + 2*rand.N(900)
		port := strconv.Itoa(number)
		if err = l.start(ctx, port, strconv.Itoa(number+1)); err == nil {
			return net.JoinHostPort(loopback, port), nil
		}
		if !errors.Is(err, errPortInUse) && !errors.Is(err, fs.ErrExist) {
			break
		}
	}
	return "", fmt.Errorf("start %s: %w", l.server, err)
}

func (l *localNodes) start(ctx context.Context, port, busPort string) error {
	if err := os.Mkdir(l.path(port, ""), 0o700); err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, l.server, l.config, "--bind", loopback, "--port", port, "--cluster-port", busPort, "--cluster-enabled", "yes",
		"--dir", l.path(port, ""), "--daemonize", "yes", "--pidfile", "pid", "--logfile", "log").CombinedOutput()
	if err != nil {
		// Remove the directory only if it is empty. A log file in it may explain the failure, or may belong to a
		// daemon that is already running.
		_ = os.Remove(l.path(port, ""))
		return fmt.Errorf("%w: %s", cmp.Or(ctx.Err(), err), out)
	}
	var text []byte
	if err := await(ctx, func() bool {
		text, _ = os.ReadFile(l.path(port, "log"))
		return bytes.Contains(text, []byte("Ready to accept")) || bytes.Contains(text, []byte("already in use"))
	}); err != nil {
		return fmt.Errorf("see %s: %w", l.path(port, "log"), err)
	}
	if bytes.Contains(text, []byte("already in use")) {
		return errors.Join(fmt.Errorf("%w: %s", errPortInUse, port), os.RemoveAll(l.path(port, "")))
	}
	return nil
}

func (l *localNodes) Supplied(context.Context) (addrs []string, err error) {
	files, err := fs.Glob(os.DirFS(l.dir), "node-*/pid")
	for _, file := range files {
		addrs = append(addrs, net.JoinHostPort(loopback, strings.TrimPrefix(path.Dir(file), "node-")))
	}
	return addrs, err
}

func (l *localNodes) Release(ctx context.Context, addr string) error {
	_, port, _ := net.SplitHostPort(addr)
	text, err := os.ReadFile(l.path(port, "pid"))
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	if pid <= 1 {
		return cmp.Or(err, fmt.Errorf("%s has no process ID", l.path(port, "pid")))
	}
	process, err := os.FindProcess(pid)
	if err == nil {
		err = process.Signal(syscall.SIGTERM)
	}
	if err == nil { // the server deletes its PID file when it ends
		err = await(ctx, func() bool { _, err := os.Stat(l.path(port, "pid")); return err != nil })
	}
	if err != nil {
		return fmt.Errorf("stop %s: %w", addr, err)
	}
	// Retry the removal, because the exiting server may still be writing its log into the directory.
	return await(ctx, func() bool { return os.RemoveAll(l.path(port, "")) == nil })
}

func await(ctx context.Context, done func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for !done() && ctx.Err() == nil {
		time.Sleep(20 * time.Millisecond)
	}
	return ctx.Err()
}
